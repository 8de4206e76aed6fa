package main

import (
	"errors"
	"net/http"

	"github.com/hashicorp/raft"
)

// anyConfiguration lets a membership change apply whatever the index of the latest one is.
const anyConfiguration = 0

// adminAPI serves the status of a node, membership changes and maintenance.
type adminAPI struct {
	node          *raft.Raft
	relay         relay
	isReplicating func(raft.ServerID) bool
}

func (a adminAPI) register(mux *http.ServeMux) {
	mux.HandleFunc("GET /status", a.status)
	mux.HandleFunc("GET /members", a.members)
	mux.HandleFunc("PUT /members/{id}/{address}", a.handler(a.addMember))
	mux.HandleFunc("DELETE /members/{id}", a.handler(a.removeMember))
	mux.HandleFunc("PUT /leader/{id}/{address}", a.handler(a.transferLeadership))
	mux.HandleFunc("POST /snapshot", a.handler(a.snapshot))
}

func (a adminAPI) status(w http.ResponseWriter, _ *http.Request) {
	state, term := a.stateAndTerm()
	respond(w, http.StatusOK, object{"state": state.String(), "term": term, "applied": a.node.AppliedIndex()})
}

// stateAndTerm returns a pair that held at one moment. Otherwise a leader that steps down between the two
// calls would claim the term of its successor.
func (a adminAPI) stateAndTerm() (raft.RaftState, uint64) {
	for {
		term := a.node.CurrentTerm()
		state := a.node.State()
		if a.node.CurrentTerm() == term {
			return state, term
		}
	}
}

// members is linearizable. The list of a single node can be stale, or have a change that is never committed.
func (a adminAPI) members(w http.ResponseWriter, r *http.Request) {
	servers, err := a.committedMembers()

	leader, _ := a.node.LeaderWithID()
	if errors.Is(err, raft.ErrNotLeader) && leader != "" && !r.URL.Query().Has("relayed") {
		err = a.relay.send(leader, http.MethodGet, "/members?relayed", nil, &servers)
	}

	if err != nil {
		respondError(w, a.node, err)
		return
	}
	respond(w, http.StatusOK, servers)
}

func (a adminAPI) committedMembers() ([]raft.Server, error) {
	state, term := a.stateAndTerm()
	if state != raft.Leader {
		return nil, raft.ErrNotLeader
	}

	// A later entry of the same term commits this configuration too.
	latest := a.node.GetConfiguration()
	if err := errors.Join(latest.Error(), a.node.Barrier(enqueueTimeout).Error()); err != nil {
		return nil, err
	}
	if a.node.CurrentTerm() != term {
		return nil, raft.ErrLeadershipLost
	}
	return latest.Configuration().Servers, nil
}

// handler serves an action that has no result.
func (a adminAPI) handler(action func(*http.Request) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if err := action(r); err != nil {
			respondError(w, a.node, err)
			return
		}
		w.WriteHeader(http.StatusNoContent)
	}
}

func (a adminAPI) addMember(r *http.Request) error {
	member := memberOf(r)
	return a.node.AddVoter(member.ID, member.Address, anyConfiguration, enqueueTimeout).Error()
}

func (a adminAPI) removeMember(r *http.Request) error {
	return a.node.RemoveServer(memberOf(r).ID, anyConfiguration, enqueueTimeout).Error()
}

func (a adminAPI) transferLeadership(r *http.Request) error {
	member := memberOf(r)

	// Repeated transfers to a member whose replication is stalled can block for ever, and this node would then
	// refuse all requests whenever it leads.
	if a.node.State() == raft.Leader && !a.isReplicating(member.ID) {
		return errors.New("that member is not receiving the log; try again")
	}
	return a.node.LeadershipTransferToServer(member.ID, member.Address).Error()
}

func (a adminAPI) snapshot(*http.Request) error {
	if err := a.node.Snapshot().Error(); !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return err
	}
	return nil
}

func memberOf(r *http.Request) raft.Server {
	id := raft.ServerID(r.PathValue("id"))
	address := raft.ServerAddress(r.PathValue("address"))
	return raft.Server{ID: id, Address: address}
}

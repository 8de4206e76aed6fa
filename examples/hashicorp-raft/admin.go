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
	node *raft.Raft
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

func (a adminAPI) members(w http.ResponseWriter, _ *http.Request) {
	future := a.node.GetConfiguration()
	if err := future.Error(); err != nil {
		respondError(w, a.node, err)
		return
	}
	respond(w, http.StatusOK, future.Configuration().Servers)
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

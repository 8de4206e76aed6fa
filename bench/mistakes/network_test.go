package main

import (
	"errors"
	"io"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

var errLost = errors.New("the message was lost")

// rules say which messages are lost. An order to take over the leadership always arrives.
type rules struct {
	candidate     string // the only node whose vote requests arrive, so that random timeouts decide nothing
	isolated      string
	losesReplies  bool // to AppendEntries
	losesEntries  bool // heartbeats still arrive
	cutsSnapshots bool // only the first half arrives
}

// lossyTransport is the transport of one node.
type lossyTransport struct {
	*raft.InmemTransport
	id    string
	rules *atomic.Pointer[rules]
}

func (t lossyTransport) reaches(peer raft.ServerID) bool {
	isolated := t.rules.Load().isolated
	return isolated != t.id && isolated != string(peer)
}

func (t lossyTransport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

func (t lossyTransport) AppendEntries(
	peer raft.ServerID, at raft.ServerAddress, request *raft.AppendEntriesRequest, reply *raft.AppendEntriesResponse,
) error {
	rules := t.rules.Load()
	if !t.reaches(peer) || (rules.losesEntries && len(request.Entries) > 0) {
		return errLost
	}

	err := t.InmemTransport.AppendEntries(peer, at, request, reply)
	if rules.losesReplies {
		return errLost
	}
	return err
}

func (t lossyTransport) RequestPreVote(
	peer raft.ServerID, at raft.ServerAddress, request *raft.RequestPreVoteRequest, reply *raft.RequestPreVoteResponse,
) error {
	if !t.reaches(peer) || t.rules.Load().candidate != t.id {
		return errLost
	}
	return t.InmemTransport.RequestPreVote(peer, at, request, reply)
}

func (t lossyTransport) RequestVote(
	peer raft.ServerID, at raft.ServerAddress, request *raft.RequestVoteRequest, reply *raft.RequestVoteResponse,
) error {
	if !t.reaches(peer) || t.rules.Load().candidate != t.id {
		return errLost
	}
	return t.InmemTransport.RequestVote(peer, at, request, reply)
}

func (t lossyTransport) InstallSnapshot(
	peer raft.ServerID, at raft.ServerAddress, request *raft.InstallSnapshotRequest, reply *raft.InstallSnapshotResponse,
	data io.Reader,
) error {
	if !t.reaches(peer) {
		return errLost
	}
	if t.rules.Load().cutsSnapshots {
		data = io.LimitReader(data, request.Size/2)
	}
	return t.InmemTransport.InstallSnapshot(peer, at, request, reply, data)
}

package main

import (
	"errors"
	"io"
	"sync"

	"github.com/hashicorp/raft"
)

var errSnapshotPending = errors.New("a snapshot is being sent already")

// snapshotLimiter sends a peer no further snapshot until it has replied to the previous one of the same term.
// The correct server does not use it.
type snapshotLimiter struct {
	peerTransport
	isReachable sync.Map // bool by raft.ServerID
	pendingTerm sync.Map // uint64 by raft.ServerID
}

func (l *snapshotLimiter) AppendEntries(
	peer raft.ServerID, at raft.ServerAddress, request *raft.AppendEntriesRequest, reply *raft.AppendEntriesResponse,
) error {
	err := l.peerTransport.AppendEntries(peer, at, request, reply)
	l.isReachable.Store(peer, err == nil)
	return err
}

func (l *snapshotLimiter) InstallSnapshot(
	peer raft.ServerID, at raft.ServerAddress, request *raft.InstallSnapshotRequest, reply *raft.InstallSnapshotResponse,
	data io.Reader,
) error {
	if term, _ := l.pendingTerm.Load(peer); term == request.Term {
		return errSnapshotPending
	}

	// Raft also tries peers that are down or cut off, where no transfer begins.
	if isReachable, _ := l.isReachable.Load(peer); isReachable == true {
		l.pendingTerm.Store(peer, request.Term)
	}

	err := l.peerTransport.InstallSnapshot(peer, at, request, reply, data)
	if err == nil {
		l.pendingTerm.Delete(peer)
	}
	return err
}

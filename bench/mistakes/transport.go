package main

import (
	"cmp"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	transportTimeout   = time.Second
	connectionsPerPeer = 3

	// replicationGap is longer than the pauses of an idle leader (100 ms), and shorter than a failed transfer.
	replicationGap = 150 * time.Millisecond
)

// peerTransport includes the optional methods that Raft looks for, so that a wrapper keeps them.
type peerTransport interface {
	raft.Transport
	raft.WithPreVote
	raft.WithClose
}

// tcpTransport helps to avoid two races of the library, which would count as detected mistakes.
type tcpTransport struct {
	*raft.NetworkTransport
	replicatedAt sync.Map // time.Time by raft.ServerID
}

func listen(opts options) (*tcpTransport, error) {
	advertised, err := net.ResolveTCPAddr("tcp", cmp.Or(opts.advertised, opts.raftAddress))
	if err != nil {
		return nil, err
	}

	// Without pipelining, all entries pass through AppendEntries, and in larger batches.
	config := raft.NetworkTransportConfig{MaxPool: connectionsPerPeer, MaxRPCsInFlight: 1, Timeout: transportTimeout}
	transport, err := raft.NewTCPTransportWithConfig(opts.raftAddress, advertised, &config)
	return &tcpTransport{NetworkTransport: transport}, err
}

// SetHeartbeatHandler leaves heartbeats to the main loop of Raft. On another goroutine they would change the
// term while that loop appends entries.
func (*tcpTransport) SetHeartbeatHandler(func(raft.RPC)) {}

func (t *tcpTransport) AppendEntries(
	peer raft.ServerID, at raft.ServerAddress, request *raft.AppendEntriesRequest, reply *raft.AppendEntriesResponse,
) error {
	err := t.NetworkTransport.AppendEntries(peer, at, request, reply)

	// Heartbeats name no previous entry, and go on while the replication backs off.
	if err == nil && reply.Success && request.PrevLogEntry > 0 {
		t.replicatedAt.Store(peer, time.Now())
	}
	return err
}

func (t *tcpTransport) isReplicating(peer raft.ServerID) bool {
	last, exists := t.replicatedAt.Load(peer)
	return exists && time.Since(last.(time.Time)) < replicationGap
}

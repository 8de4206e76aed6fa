package main

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/hashicorp/raft"
)

const (
	electionTimeout    = 500 * time.Millisecond
	transportTimeout   = 2 * time.Second
	connectionsPerPeer = 3
)

// startNode starts Raft with what is in the data directory.
func startNode(opts options, state raft.FSM) (*raft.Raft, error) {
	disk, err := openStorage(opts.dataDir)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", opts.dataDir, err)
	}

	transport, err := listen(opts)
	if err != nil {
		return nil, fmt.Errorf("listen for other nodes: %w", err)
	}

	node, err := raft.NewRaft(raftConfig(opts.id), state, disk.log, disk.vote, disk.snapshots, transport)
	if err != nil {
		return nil, fmt.Errorf("start Raft: %w", err)
	}

	if opts.bootstrap {
		self := raft.Server{ID: raft.ServerID(opts.id), Address: transport.LocalAddr()}
		err := node.BootstrapCluster(raft.Configuration{Servers: []raft.Server{self}}).Error()

		// A node with data belongs to a cluster already.
		if err != nil && !errors.Is(err, raft.ErrCantBootstrap) {
			return nil, fmt.Errorf("create the cluster: %w", err)
		}
	}
	return node, nil
}

func listen(opts options) (raft.Transport, error) {
	advertised, err := net.ResolveTCPAddr("tcp", cmp.Or(opts.advertised, opts.raftAddress))
	if err != nil {
		return nil, err
	}
	return raft.NewTCPTransport(opts.raftAddress, advertised, connectionsPerPeer, transportTimeout, os.Stderr)
}

func raftConfig(id string) *raft.Config {
	config := raft.DefaultConfig()
	config.LocalID = raft.ServerID(id)
	config.LogLevel = "INFO"

	config.HeartbeatTimeout = electionTimeout
	config.ElectionTimeout = electionTimeout
	config.LeaderLeaseTimeout = electionTimeout

	// With the defaults, a test of a minute would never write, send or restore a snapshot.
	config.SnapshotInterval = 2 * time.Second
	config.SnapshotThreshold = 512
	config.TrailingLogs = 256

	// A removed leader becomes a follower, so that it can be added again.
	config.ShutdownOnRemove = false
	return config
}

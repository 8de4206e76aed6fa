package main

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/raft"
)

const (
	electionTimeout = 250 * time.Millisecond
	seedNode        = "n1"

	// With the defaults, a test of a minute would never write, send or restore a snapshot.
	snapshotInterval = time.Second
	snapshotEntries  = 64
	trailingEntries  = 64
)

// environment is what tests replace.
type environment struct {
	disk      disk
	transport peerTransport
	relay     relay
	logOutput io.Writer
}

// startNode starts Raft with what is on the disk.
func startNode(opts options, env environment) (*store, error) {
	m := opts.mistake
	entries := openLogStore(env.disk, m)
	vote := openVoteStore(env.disk, m)
	snapshots, err := openSnapshotStore(env.disk, m)
	if err != nil {
		return nil, err
	}

	if m == oldLogAfterSnapshot && snapshots.latest != nil {
		entries.moveTo(snapshots.latest.Meta.Index)
	}
	if m == awaitsLostReply {
		env.transport = &snapshotLimiter{peerTransport: env.transport}
	}

	if m == recoversAtStart {
		// GetConfiguration changes its Config so that no node starts with it.
		config := raftConfig(opts.id, env.logOutput)
		members, err := raft.GetConfiguration(config, newFSM(m), entries, vote, snapshots, env.transport)
		if err == nil && len(members.Servers) > 0 {
			err = raft.RecoverCluster(config, newFSM(m), entries, vote, snapshots, env.transport, members)
		}
		if err != nil {
			return nil, fmt.Errorf("set the members: %w", err)
		}
	}

	state := newFSM(m)
	node, err := raft.NewRaft(raftConfig(opts.id, env.logOutput), state, entries, vote, snapshots, env.transport)
	if err != nil {
		return nil, fmt.Errorf("start Raft: %w", err)
	}

	if opts.bootstrap || (m == seedBootstraps && opts.id == seedNode) {
		self := raft.Server{ID: raft.ServerID(opts.id), Address: env.transport.LocalAddr()}
		err := node.BootstrapCluster(raft.Configuration{Servers: []raft.Server{self}}).Error()

		// A node with data belongs to a cluster already.
		if err != nil && !errors.Is(err, raft.ErrCantBootstrap) {
			return nil, fmt.Errorf("create the cluster: %w", err)
		}
	}
	return &store{mistake: m, node: node, state: state, relay: env.relay}, nil
}

func raftConfig(id string, logOutput io.Writer) *raft.Config {
	config := raft.DefaultConfig()
	config.LocalID = raft.ServerID(id)
	config.LogLevel = "INFO"
	config.LogOutput = logOutput

	config.HeartbeatTimeout = electionTimeout
	config.ElectionTimeout = electionTimeout
	config.LeaderLeaseTimeout = electionTimeout

	config.SnapshotInterval = snapshotInterval
	config.SnapshotThreshold = snapshotEntries
	config.TrailingLogs = trailingEntries

	// A removed leader becomes a follower, so that it can be added again.
	config.ShutdownOnRemove = false
	return config
}

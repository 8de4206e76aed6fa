package main

import (
	"encoding/json"
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// enqueueTimeout limits the wait until Raft takes a request, but not the wait for its commit.
	enqueueTimeout = 500 * time.Millisecond
	// requestLifetime is the time after which a write that has not reached the log is dropped.
	requestLifetime  = 3 * time.Second
	leaderPollPeriod = 20 * time.Millisecond
	// maxPendingWrites limits the memory of writes that wait for their commit.
	maxPendingWrites = 70
)

var errBusy = errors.New("too many writes are pending")

// store has the operations of clients.
type store struct {
	mistake mistake
	node    *raft.Raft
	state   *fsm
	relay   relay

	barrierTerm   atomic.Uint64 // the term in which the last successful barrier began
	pendingWrites atomic.Int64
}

// read returns the value of a key; nil if it is absent.
func (s *store) read(key string) (*string, error) {
	if err := s.awaitCurrentState(); err != nil {
		return nil, err
	}
	return s.state.get(key), nil
}

func (s *store) awaitCurrentState() error {
	if s.mistake == readsBeforeReplay {
		return s.node.VerifyLeader().Error()
	}

	term := s.node.CurrentTerm()
	if s.mistake == readsUnverified && s.node.State() == raft.Leader && s.barrierTerm.Load() == term {
		return nil
	}

	// A leader may have been replaced without knowing it, and a new one may not have applied its log yet.
	// A barrier excludes both: a majority commits it, and it is applied after all earlier entries.
	if err := s.node.Barrier(enqueueTimeout).Error(); err != nil {
		return err
	}
	s.barrierTerm.Store(term)
	return nil
}

// write returns the previous value, once the command is committed and applied.
func (s *store) write(cmd command) (*string, error) {
	if s.mistake == comparesBeforeLog && s.node.State() == raft.Leader {
		if previous := s.state.get(cmd.Key); !cmd.matches(previous) {
			return previous, nil
		}
	}

	p := proposal{cmd, rand.Uint64(), time.Now().Add(requestLifetime).UnixMilli()}
	previous, err := s.propose(p)

	// The entry is in the log, and the next leader may commit it.
	if errors.Is(err, raft.ErrLeadershipLost) {
		switch s.mistake {
		case skipsOwnEntry:
			s.state.abandon(p.ID)
		case unknownAsRefused:
			return nil, raft.ErrNotLeader
		case retriesUnknown:
			return s.retryAtNextLeader(p)
		}
	}
	return previous, err
}

func (s *store) propose(p proposal) (*string, error) {
	entry, err := json.Marshal(p)
	if err != nil {
		return nil, err
	}

	if s.pendingWrites.Add(1) > maxPendingWrites {
		s.pendingWrites.Add(-1)
		return nil, errBusy
	}

	future := s.node.Apply(entry, enqueueTimeout)
	err = future.Error()
	if s.mistake != leaksSlots || !errors.Is(err, raft.ErrLeadershipLost) {
		s.pendingWrites.Add(-1)
	}
	if err != nil {
		return nil, err
	}

	applied := future.Response().(result)
	return applied.previous, applied.err
}

func (s *store) retryAtNextLeader(p proposal) (*string, error) {
	for time.Now().UnixMilli() < p.DeadlineMs {
		time.Sleep(leaderPollPeriod)
		if leader, _ := s.node.LeaderWithID(); leader != "" {
			return s.relay.write(leader, p.command)
		}
	}
	return nil, raft.ErrLeadershipLost
}

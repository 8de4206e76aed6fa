package main

import (
	"encoding/json"
	"time"

	"github.com/hashicorp/raft"
)

// enqueueTimeout limits the wait until Raft takes a request, but not the wait for its commit.
const enqueueTimeout = 500 * time.Millisecond

// store has the linearizable operations.
type store struct {
	node  *raft.Raft
	state *fsm
}

// read returns the value of a key; nil if it is absent.
func (s store) read(key string) (*string, error) {
	// A leader may have been replaced without knowing it, and a new one may not have applied its log yet.
	// A barrier excludes both: a majority commits it, and it is applied after all earlier entries.
	if err := s.node.Barrier(enqueueTimeout).Error(); err != nil {
		return nil, err
	}
	return s.state.get(key), nil
}

// write returns the previous value, once the command is committed and applied.
func (s store) write(cmd command) (*string, error) {
	entry, err := json.Marshal(cmd)
	if err != nil {
		return nil, err
	}

	future := s.node.Apply(entry, enqueueTimeout)
	if err := future.Error(); err != nil {
		return nil, err
	}
	return future.Response().(*string), nil
}

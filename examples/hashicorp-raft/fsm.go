package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"sync"

	"github.com/hashicorp/raft"
)

// command is an entry of the log: a write, or with Expected a compare-and-set.
type command struct {
	Key      string  `json:"key"`
	Value    string  `json:"value"`
	Expected *string `json:"expected,omitempty"`
}

// fsm is the replicated state machine. After a restart, Raft rebuilds it from a snapshot and the log.
type fsm struct {
	mutex  sync.RWMutex
	values map[string]string
}

func newFSM() *fsm {
	return &fsm{values: map[string]string{}}
}

// get returns the value in this replica, which may be stale; nil if the key is absent.
func (f *fsm) get(key string) *string {
	f.mutex.RLock()
	defer f.mutex.RUnlock()

	if value, exists := f.values[key]; exists {
		return &value
	}
	return nil
}

// Apply executes a committed command, and returns the previous value as a *string.
func (f *fsm) Apply(entry *raft.Log) any {
	var cmd command
	if err := json.Unmarshal(entry.Data, &cmd); err != nil {
		// A replica that skipped the entry would differ from the others.
		panic(fmt.Sprintf("log entry %d is damaged: %v", entry.Index, err))
	}

	// Raft calls Apply and Restore one at a time, so nothing changes between comparing and writing.
	previous := f.get(cmd.Key)
	if cmd.Expected != nil && (previous == nil || *previous != *cmd.Expected) {
		return previous
	}

	f.mutex.Lock()
	defer f.mutex.Unlock()

	f.values[cmd.Key] = cmd.Value
	return previous
}

// Snapshot copies the state, because Raft applies further commands while it persists the snapshot.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	f.mutex.RLock()
	defer f.mutex.RUnlock()

	return snapshot(maps.Clone(f.values)), nil
}

// Restore replaces the whole state with that of a snapshot.
func (f *fsm) Restore(source io.ReadCloser) error {
	values := map[string]string{}
	if err := json.NewDecoder(source).Decode(&values); err != nil {
		return err
	}

	f.mutex.Lock()
	defer f.mutex.Unlock()

	f.values = values
	return nil
}

type snapshot map[string]string

func (s snapshot) Persist(sink raft.SnapshotSink) error {
	if err := json.NewEncoder(sink).Encode(s); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

func (snapshot) Release() {}

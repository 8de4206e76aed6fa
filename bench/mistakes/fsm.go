package main

import (
	"encoding/json"
	"errors"
	"io"
	"maps"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

var errExpired = errors.New("the request has expired")

// command is a write, or without Value a delete. Expected and Create make it conditional.
type command struct {
	Key      string  `json:"key"`
	Value    *string `json:"value"`
	Expected *string `json:"expected,omitempty"`
	Create   bool    `json:"create,omitempty"`
}

func (c command) matches(previous *string) bool {
	if previous == nil {
		return c.Expected == nil
	}
	return !c.Create && (c.Expected == nil || *c.Expected == *previous)
}

// proposal is an entry of the log.
type proposal struct {
	command
	ID         uint64 `json:"id"`
	DeadlineMs int64  `json:"deadline"` // since 1970
}

type result struct {
	previous *string
	err      error
}

// fsm is the replicated state machine. After a restart, Raft rebuilds it from a snapshot and the log.
type fsm struct {
	mistake mistake

	mutex     sync.Mutex
	values    map[string]*string
	cache     map[string]*string // the results of reads
	abandoned map[uint64]bool    // by proposal ID
}

func newFSM(m mistake) *fsm {
	return &fsm{mistake: m, values: map[string]*string{}, cache: map[string]*string{}, abandoned: map[uint64]bool{}}
}

// get returns the value in this replica, which may be stale; nil if the key is absent.
func (f *fsm) get(key string) *string {
	f.mutex.Lock()
	defer f.mutex.Unlock()

	if _, isCached := f.cache[key]; !isCached {
		f.cache[key] = f.values[key]
	}
	return f.cache[key]
}

// abandon makes this replica skip a proposal.
func (f *fsm) abandon(id uint64) {
	f.mutex.Lock()
	defer f.mutex.Unlock()

	f.abandoned[id] = true
}

// Apply executes a committed proposal, and returns a result.
func (f *fsm) Apply(entry *raft.Log) any {
	var p proposal
	exitOn(json.Unmarshal(entry.Data, &p))

	// The time of the leader is in the entry, so all replicas decide alike.
	now := entry.AppendedAt
	if f.mistake == clockInApply {
		now = time.Now()
	}
	if now.UnixMilli() > p.DeadlineMs {
		return result{err: errExpired}
	}

	f.mutex.Lock()
	defer f.mutex.Unlock()

	previous := f.values[p.Key]
	if f.abandoned[p.ID] || !p.matches(previous) {
		return result{previous: previous}
	}

	delete(f.cache, p.Key)
	if p.Value == nil {
		delete(f.values, p.Key)
	} else {
		f.values[p.Key] = p.Value
	}
	return result{previous: previous}
}

// Snapshot copies the state, because Raft applies further commands while it persists the snapshot.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	f.mutex.Lock()
	defer f.mutex.Unlock()

	return snapshot{f.mistake, maps.Clone(f.values)}, nil
}

// Restore replaces the whole state with that of a snapshot.
func (f *fsm) Restore(source io.ReadCloser) error {
	values, err := readSnapshot(source, f.mistake)
	if err != nil {
		return err
	}

	f.mutex.Lock()
	defer f.mutex.Unlock()

	if f.mistake != restoreMerges {
		clear(f.values)
	}
	if f.mistake != restoreKeepsCache {
		clear(f.cache)
	}
	maps.Copy(f.values, values)
	return nil
}

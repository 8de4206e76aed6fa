package main

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"github.com/hashicorp/raft"
)

// logStore is a raft.LogStore with one record for each batch of entries.
type logStore struct {
	mistake mistake

	mutex   sync.Mutex
	journal *journal[[]raft.Log]
	entries []raft.Log          // sorted by index; a received snapshot leaves a gap
	cache   map[uint64]raft.Log // the entries that were read
}

func openLogStore(d disk, m mistake) *logStore {
	journal, batches := openJournal[[]raft.Log](d, "log", m)
	return &logStore{mistake: m, journal: journal, entries: slices.Concat(batches...), cache: map[uint64]raft.Log{}}
}

func (s *logStore) FirstIndex() (uint64, error) {
	s.mutex.Lock()
	defer s.mutex.Unlock()

	if len(s.entries) == 0 {
		return 0, nil
	}
	return s.entries[0].Index, nil
}

func (s *logStore) LastIndex() (uint64, error) {
	s.mutex.Lock()
	defer s.mutex.Unlock()

	if len(s.entries) == 0 {
		return 0, nil
	}
	return s.entries[len(s.entries)-1].Index, nil
}

func (s *logStore) GetLog(index uint64, entry *raft.Log) error {
	s.mutex.Lock()
	defer s.mutex.Unlock()

	if _, isCached := s.cache[index]; !isCached {
		position, exists := s.search(index)
		if !exists {
			return raft.ErrLogNotFound
		}
		s.cache[index] = s.entries[position]
	}

	*entry = s.cache[index]
	return nil
}

func (s *logStore) StoreLog(entry *raft.Log) error {
	return s.StoreLogs([]*raft.Log{entry})
}

// StoreLogs only appends: Raft deletes conflicting entries first.
func (s *logStore) StoreLogs(entries []*raft.Log) error {
	s.mutex.Lock()
	defer s.mutex.Unlock()

	start := len(s.entries)
	for _, entry := range entries {
		s.entries = append(s.entries, *entry)
	}

	s.journal.append(s.entries[start:])
	s.journal.sync()
	return nil
}

// DeleteRange removes a prefix after a snapshot, or a suffix that conflicts with the log of the leader.
func (s *logStore) DeleteRange(first, last uint64) error {
	s.mutex.Lock()
	defer s.mutex.Unlock()

	start, _ := s.search(first)
	end, _ := s.search(last + 1)
	s.entries = slices.Delete(s.entries, start, end)
	if s.mistake != truncatesInMemory || start == 0 {
		s.journal.reset(s.entries)
	}

	if s.mistake == staleEntryCache && start > 0 {
		return nil
	}
	maps.DeleteFunc(s.cache, func(index uint64, _ raft.Log) bool { return first <= index && index <= last })
	return nil
}

// moveTo renumbers a log that ends before a snapshot, so that it begins at the snapshot. Call it before Raft starts.
func (s *logStore) moveTo(snapshotIndex uint64) {
	if len(s.entries) == 0 || s.entries[len(s.entries)-1].Index >= snapshotIndex {
		return
	}

	for position := range s.entries {
		s.entries[position].Index = snapshotIndex + uint64(position)
	}
	s.journal.reset(s.entries)
}

func (s *logStore) search(index uint64) (position int, exists bool) {
	return slices.BinarySearchFunc(s.entries, index, func(entry raft.Log, index uint64) int {
		return cmp.Compare(entry.Index, index)
	})
}

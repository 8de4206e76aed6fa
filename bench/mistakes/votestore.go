package main

import (
	"encoding/binary"
	"sync"
)

// voteTermKey is what Raft sets immediately before the candidate of a vote.
const voteTermKey = "LastVoteTerm"

// voteStore is a raft.StableStore for term and vote. Each record has all values.
type voteStore struct {
	mistake mistake

	mutex   sync.Mutex
	journal *journal[map[string][]byte]
	values  map[string][]byte
}

func openVoteStore(d disk, m mistake) *voteStore {
	journal, records := openJournal[map[string][]byte](d, "vote", m)

	values := map[string][]byte{}
	if len(records) > 0 {
		values = records[len(records)-1]
	}
	if m == forgetsVote {
		delete(values, voteTermKey)
	}
	return &voteStore{mistake: m, journal: journal, values: values}
}

func (s *voteStore) Set(key, value []byte) error {
	s.mutex.Lock()
	defer s.mutex.Unlock()

	s.values[string(key)] = value

	// A vote is one record. A crash between two would leave a vote for the previous candidate in the new term.
	if string(key) == voteTermKey {
		return nil
	}

	s.journal.append(s.values)
	if s.mistake != voteNotSynced {
		s.journal.sync()
	}
	return nil
}

func (s *voteStore) Get(key []byte) ([]byte, error) {
	s.mutex.Lock()
	defer s.mutex.Unlock()

	return s.values[string(key)], nil
}

func (s *voteStore) SetUint64(key []byte, value uint64) error {
	return s.Set(key, binary.BigEndian.AppendUint64(nil, value))
}

func (s *voteStore) GetUint64(key []byte) (uint64, error) {
	value, err := s.Get(key)
	if value == nil {
		return 0, err
	}
	return binary.BigEndian.Uint64(value), nil
}

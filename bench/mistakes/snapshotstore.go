package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/hashicorp/raft"
)

const snapshotFile = "snapshot"

var errSuperseded = errors.New("there is a later snapshot")

// snapshotStore is a raft.SnapshotStore that keeps only the latest snapshot.
type snapshotStore struct {
	mistake mistake
	disk    disk

	mutex  sync.Mutex
	latest *storedSnapshot // nil before the first one
}

type storedSnapshot struct {
	Meta  raft.SnapshotMeta
	State []byte
}

func openSnapshotStore(d disk, m mistake) (*snapshotStore, error) {
	s := &snapshotStore{mistake: m, disk: d}
	if data, exists := d.read(snapshotFile); exists && !decodeRecord(data, &s.latest) {
		return nil, errors.New("the snapshot is damaged")
	}
	return s, nil
}

func (s *snapshotStore) List() ([]*raft.SnapshotMeta, error) {
	s.mutex.Lock()
	defer s.mutex.Unlock()

	if s.latest == nil {
		return nil, nil
	}
	return []*raft.SnapshotMeta{&s.latest.Meta}, nil
}

func (s *snapshotStore) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.mutex.Lock()
	defer s.mutex.Unlock()

	if s.latest.Meta.ID != id {
		return nil, nil, errSuperseded
	}
	return &s.latest.Meta, io.NopCloser(bytes.NewReader(s.latest.State)), nil
}

func (s *snapshotStore) Create(
	version raft.SnapshotVersion, index, term uint64, members raft.Configuration, membersIndex uint64, _ raft.Transport,
) (raft.SnapshotSink, error) {
	meta := raft.SnapshotMeta{
		Version:            version,
		ID:                 fmt.Sprintf("%d-%d", term, index),
		Index:              index,
		Term:               term,
		Configuration:      members,
		ConfigurationIndex: membersIndex,
	}
	return &snapshotSink{store: s, meta: meta}, nil
}

func (s *snapshotStore) save(next *storedSnapshot, isLocal bool) error {
	s.mutex.Lock()
	defer s.mutex.Unlock()

	// A node can receive a snapshot while it writes one of its own.
	if s.latest != nil && next.Meta.Index < s.latest.Meta.Index {
		return errSuperseded
	}

	switch {
	case s.mistake == snapshotInPlace && s.latest != nil:
		writeFile(s.disk, snapshotFile, encodeRecord(next))
	case s.mistake == receivedNotSynced && !isLocal:
		replaceFileUnsynced(s.disk, snapshotFile, encodeRecord(next))
	default:
		replaceFile(s.disk, snapshotFile, encodeRecord(next))
	}
	s.latest = next
	return nil
}

// snapshotSink collects a snapshot in memory, and saves it when it is closed.
type snapshotSink struct {
	bytes.Buffer
	store   *snapshotStore
	meta    raft.SnapshotMeta
	isLocal bool // false if it comes from the leader
}

func (s *snapshotSink) ID() string { return s.meta.ID }

func (s *snapshotSink) Cancel() error { return nil }

func (s *snapshotSink) Close() error {
	s.meta.Size = int64(s.Len())
	return s.store.save(&storedSnapshot{s.meta, s.Bytes()}, s.isLocal)
}

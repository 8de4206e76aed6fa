package main

import (
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
)

const retainedSnapshots = 2

// storage is what must survive a power failure. Each store syncs a change before it returns.
type storage struct {
	log       raft.LogStore
	vote      raft.StableStore // also holds the term
	snapshots raft.SnapshotStore
}

func openStorage(dir string) (storage, error) {
	db, err := raftboltdb.NewBoltStore(filepath.Join(dir, "raft.db"))
	if err != nil {
		return storage{}, err
	}

	snapshots, err := raft.NewFileSnapshotStore(dir, retainedSnapshots, os.Stderr)
	if err != nil {
		return storage{}, err
	}

	// Syncing a new file does not make its name durable.
	if err := syncDirectory(dir); err != nil {
		return storage{}, err
	}
	return storage{log: db, vote: db, snapshots: snapshots}, nil
}

func syncDirectory(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	defer dir.Close()

	return dir.Sync()
}

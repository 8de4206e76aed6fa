package main

import (
	"errors"
	"io"
	"log"
	"os"
	"path/filepath"
)

// disk is the data directory. Tests replace it with one whose power they can cut.
type disk interface {
	// read returns the contents of a file, and whether it exists.
	read(name string) ([]byte, bool)
	// open creates a file if necessary. The mode is os.O_APPEND or os.O_TRUNC.
	open(name string, mode int) file
	// rename is durable when it returns.
	rename(from, to string)
}

type file interface {
	io.WriteCloser
	Sync() error
}

// exitOn ends the process at a storage error: after a failed write or fsync, the contents of a file are unknown.
func exitOn(err error) {
	if err != nil {
		log.Fatalf("storage failed: %v", err)
	}
}

func writeFile(d disk, name string, data []byte) {
	f := d.open(name, os.O_TRUNC)
	_, err := f.Write(data)
	exitOn(errors.Join(err, f.Sync(), f.Close()))
}

// replaceFile leaves either the old or the new contents after a crash.
func replaceFile(d disk, name string, data []byte) {
	writeFile(d, name+".tmp", data)
	d.rename(name+".tmp", name)
}

// replaceFileUnsynced is atomic after a kill, but not after a power failure.
func replaceFileUnsynced(d disk, name string, data []byte) {
	f := d.open(name+".tmp", os.O_TRUNC)
	_, err := f.Write(data)
	exitOn(errors.Join(err, f.Close()))
	d.rename(name+".tmp", name)
}

type directory struct {
	handle *os.File
}

func openDirectory(path string) directory {
	handle, err := os.Open(path)
	exitOn(err)

	// The previous process may have been killed between a rename and its fsync.
	exitOn(handle.Sync())
	return directory{handle}
}

func (d directory) path(name string) string {
	return filepath.Join(d.handle.Name(), name)
}

func (d directory) read(name string) ([]byte, bool) {
	data, err := os.ReadFile(d.path(name))
	if errors.Is(err, os.ErrNotExist) {
		return nil, false
	}
	exitOn(err)
	return data, true
}

func (d directory) open(name string, mode int) file {
	f, err := os.OpenFile(d.path(name), os.O_WRONLY|os.O_CREATE|mode, 0o644)
	exitOn(err)
	return f
}

func (d directory) rename(from, to string) {
	exitOn(os.Rename(d.path(from), d.path(to)))
	exitOn(d.handle.Sync())
}

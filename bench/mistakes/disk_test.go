package main

import (
	"os"
	"slices"
	"sync"
)

// memoryDisk is a disk that knows which bytes are synced. Names are always durable.
type memoryDisk struct {
	mutex    sync.Mutex
	files    map[string]*memoryFile
	midWrite *memoryDisk // what a crash in the middle of the latest write would have left
}

type memoryFile struct {
	disk        *memoryDisk
	data        []byte
	syncedBytes int
}

func newMemoryDisk() *memoryDisk {
	return &memoryDisk{files: map[string]*memoryFile{}}
}

func (d *memoryDisk) read(name string) ([]byte, bool) {
	d.mutex.Lock()
	defer d.mutex.Unlock()

	if f, exists := d.files[name]; exists {
		return slices.Clone(f.data), true
	}
	return nil, false
}

func (d *memoryDisk) open(name string, mode int) file {
	d.mutex.Lock()
	defer d.mutex.Unlock()

	if d.files[name] == nil || mode == os.O_TRUNC {
		d.files[name] = &memoryFile{disk: d}
	}
	return d.files[name]
}

func (d *memoryDisk) rename(from, to string) {
	d.mutex.Lock()
	defer d.mutex.Unlock()

	d.files[to] = d.files[from]
	delete(d.files, from)
}

// losePower is for the disk of a stopped node.
func (d *memoryDisk) losePower() {
	for _, f := range d.files {
		f.data = f.data[:f.syncedBytes]
	}
}

func (f *memoryFile) Write(data []byte) (int, error) {
	f.disk.mutex.Lock()
	defer f.disk.mutex.Unlock()

	half := len(data) / 2
	f.data = append(f.data, data[:half]...)

	image := newMemoryDisk()
	for name, original := range f.disk.files {
		image.files[name] = &memoryFile{image, slices.Clone(original.data), original.syncedBytes}
	}
	f.disk.midWrite = image

	f.data = append(f.data, data[half:]...)
	return len(data), nil
}

func (f *memoryFile) Sync() error {
	f.disk.mutex.Lock()
	defer f.disk.mutex.Unlock()

	f.syncedBytes = len(f.data)
	return nil
}

func (f *memoryFile) Close() error { return nil }

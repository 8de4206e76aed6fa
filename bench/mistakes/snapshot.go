package main

import (
	"bytes"
	"encoding/json"
	"io"
	"maps"
	"slices"

	"github.com/hashicorp/raft"
)

const (
	keysPerPage = 1000
	chunkBytes  = 64 << 10
)

// snapshot is a copy of the state. It is stored as one JSON object for each page of keys.
type snapshot struct {
	mistake mistake
	values  map[string]*string
}

// Persist leaves it to Raft to close or cancel the sink.
func (s snapshot) Persist(sink raft.SnapshotSink) error {
	if own, ok := sink.(*snapshotSink); ok {
		own.isLocal = true
	}

	encoder := json.NewEncoder(sink)
	for keys := range slices.Chunk(slices.Sorted(maps.Keys(s.values)), keysPerPage) {
		if err := encoder.Encode(s.page(keys)); err != nil {
			return err
		}
	}
	return nil
}

func (s snapshot) page(keys []string) map[string]*string {
	page := make(map[string]*string, len(keys))
	for _, key := range keys {
		value := s.values[key]
		if s.mistake == omitsEmptyValues && *value == "" {
			continue
		}
		if s.mistake == keyLengthInByte {
			key = key[:uint8(len(key))]
		}
		page[key] = value
	}
	return page
}

func (snapshot) Release() {}

func readSnapshot(source io.Reader, m mistake) (map[string]*string, error) {
	data, err := io.ReadAll(source)
	if err != nil {
		return nil, err
	}

	if m == decodesEachChunk {
		var text []byte
		for chunk := range slices.Chunk(data, chunkBytes) {
			text = append(text, bytes.ToValidUTF8(chunk, []byte("\uFFFD"))...)
		}
		data = text
	}

	values := map[string]*string{}
	for page := range bytes.Lines(data) {
		if err := json.Unmarshal(page, &values); err != nil {
			return nil, err
		}
		if m == firstPageOnly {
			break
		}
	}
	return values, nil
}

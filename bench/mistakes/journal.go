package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"os"
)

// journal is an append-only file of records. It survives torn writes, but not damage to synced data.
type journal[Record any] struct {
	disk disk
	name string
	file file
}

// openJournal also returns the records before the first incomplete one.
func openJournal[Record any](d disk, name string, m mistake) (*journal[Record], []Record) {
	data, exists := d.read(name)

	var records []Record
	validBytes := 0
	for line := range bytes.Lines(data) {
		// A bufio.Scanner stops here, and only its Err tells this from the end of the file.
		if m == scannerLimit && len(line) > bufio.MaxScanTokenSize {
			break
		}

		var record Record
		if !decodeRecord(line, &record) {
			break
		}
		records = append(records, record)
		validBytes += len(line)
	}

	if m != keepsTornTail {
		data = data[:validBytes]
	}

	// This also saves records that a killed process had not synced yet.
	if m == repairsInPlace && exists {
		writeFile(d, name, data)
	} else {
		replaceFile(d, name, data)
	}
	return &journal[Record]{d, name, d.open(name, os.O_APPEND)}, records
}

func (j *journal[Record]) append(record Record) {
	_, err := j.file.Write(encodeRecord(record))
	exitOn(err)
}

func (j *journal[Record]) sync() {
	exitOn(j.file.Sync())
}

// reset replaces all records with one, atomically and durably.
func (j *journal[Record]) reset(record Record) {
	exitOn(j.file.Close())
	replaceFile(j.disk, j.name, encodeRecord(record))
	j.file = j.disk.open(j.name, os.O_APPEND)
}

// encodeRecord returns a line with a checksum and JSON. The checksum covers the line break.
func encodeRecord(record any) []byte {
	body, err := json.Marshal(record)
	exitOn(err)

	body = append(body, '\n')
	return append([]byte(checksum(body)+" "), body...)
}

func decodeRecord(line []byte, record any) bool {
	sum, body, _ := bytes.Cut(line, []byte(" "))
	return string(sum) == checksum(body) && json.Unmarshal(body, record) == nil
}

func checksum(data []byte) string {
	return fmt.Sprintf("%08x", crc32.ChecksumIEEE(data))
}

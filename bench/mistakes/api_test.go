package main

import (
	"strings"
	"testing"
)

func TestUnusualEntriesSurviveARestart(t *testing.T) {
	entries := map[string][2]string{
		"empty key":  {"", "v"},
		"path":       {"a//../b/ %?#+", "v"},
		"long key":   {strings.Repeat("ключ", 4096), "v"},
		"escapes":    {"k", "\x00\r\n\"\\<\u2028\uFFFD😀"},
		"large text": {"k", strings.Repeat("é\n", 256<<10)},
	}
	for name, entry := range entries {
		t.Run(name, expect(restoreEntry(entry[0], entry[1]), none, "intact"))
	}
}

func TestWhatCannotBeStoredIsRefused(t *testing.T) {
	requests := map[string][2]string{
		"binary key":   {"PUT /kv/%FF", newValue},
		"binary value": {"PUT /kv/k", "{\"value\":\"\xff\"}"},
		"too large":    {"PUT /kv/k", valueOf(strings.Repeat("v", maxBodyBytes))},
	}
	for name, request := range requests {
		scenario := func(c *cluster) string { return c.ask("n1", request[0], request[1]) + c.read("n1") }
		t.Run(name, expect(scenario, none, "400"+oldValue))
	}
}

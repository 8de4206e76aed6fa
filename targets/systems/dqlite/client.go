package main

import (
	"encoding/json"
	"io"
	"os"
	"regexp"
	"strings"
	"sync"
	"time"
)

// operation is a line from shakedown.
type operation struct {
	ID     int64    `json:"id"`
	Client int      `json:"client"`
	F      string   `json:"f"`
	Key    *string  `json:"key"`
	Value  any      `json:"value"`
	Guards [][2]any `json:"guards"`
}

var prefixPattern = regexp.MustCompile("^shakedown-[0-9a-f]+-")

// runPrefix returns what all keys of the run begin with on an existing cluster, and otherwise nothing.
func (o operation) runPrefix() string {
	key := ""
	if o.Key != nil {
		key = *o.Key
	} else if steps, _ := o.Value.([]any); len(steps) > 0 {
		key, _ = steps[0].([]any)[1].(string)
	}
	return prefixPattern.FindString(key)
}

// answer says how an operation ended: "ok", "fail" if it certainly had no effect, or "info" if that is unknown.
type answer struct {
	ID    int64  `json:"id"`
	Type  string `json:"type"`
	Value any    `json:"value"`
	Error string `json:"error,omitempty"`
}

// serve is the client program. It serves all clients of a node, each with a session of its own.
func serve(arguments []string) error {
	nodes := cluster{port: arguments[1], reached: map[string]string{}}
	for _, pair := range strings.Split(arguments[2], ",") {
		advertised, reached, _ := strings.Cut(pair, "=")
		nodes.reached[advertised] = reached
		if reached == arguments[0] {
			nodes.node = advertised
		}
	}

	lines, answers := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	lines.UseNumber()
	var greeting struct {
		TimeoutMS int64 `json:"timeout_ms"`
	}
	if err := lines.Decode(&greeting); err != nil {
		return err
	}
	functions := []string{"read", "write", "cas", "cas-null", "add", "txn", "append", "guards"}
	answers.Encode(map[string]any{"shakedown": 1, "functions": functions, "concurrent": true})

	timeout := time.Duration(greeting.TimeoutMS) * time.Millisecond
	// A session is not in here while it is in use. So a client whose answer is late continues with a new one.
	var idle sync.Map
	var writing sync.Mutex
	for {
		var o operation
		if err := lines.Decode(&o); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		s := &session{cluster: nodes, confirmsReads: arguments[3] == "confirmed"}
		if known, ok := idle.LoadAndDelete(o.Client); ok {
			s = known.(*session)
		}
		go func() {
			a := s.perform(o, timeout)
			if _, isReplaced := idle.LoadOrStore(o.Client, s); isReplaced {
				s.close()
			}
			writing.Lock()
			defer writing.Unlock()
			answers.Encode(a)
		}()
	}
}

func (o operation) onlyReads() bool {
	if o.F != "txn" {
		return o.F == "read"
	}
	for _, step := range o.Value.([]any) {
		if step.([]any)[0] != "r" {
			return false
		}
	}
	return true
}

package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"unicode/utf8"
)

// maxBodyBytes has room for both values of a compare-and-set, with escapes.
const maxBodyBytes = 16 << 20

// clientAPI serves reads, writes, deletes and compare-and-set.
type clientAPI struct {
	store *store
}

func (a clientAPI) register(mux *http.ServeMux) {
	mux.HandleFunc("GET /kv/{key...}", a.get)
	mux.HandleFunc("PUT /kv/{key...}", a.put)
}

// get responds with {"value": "1"}, or with null in its place for an absent key.
func (a clientAPI) get(w http.ResponseWriter, r *http.Request) {
	value, err := a.store.read(r.PathValue("key"))
	if err != nil {
		respondError(w, a.store.node, err)
		return
	}
	respond(w, http.StatusOK, object{"value": value})
}

// put takes a command such as {"value": "2", "expected": "1"}, and responds with {"previous": "1"}.
func (a clientAPI) put(w http.ResponseWriter, r *http.Request) {
	cmd, err := parseCommand(r.PathValue("key"), http.MaxBytesReader(w, r.Body, maxBodyBytes))
	if err != nil {
		respond(w, http.StatusBadRequest, object{"error": err.Error()})
		return
	}

	previous, err := a.store.write(cmd)
	if err != nil {
		respondError(w, a.store.node, err)
		return
	}
	respond(w, http.StatusOK, object{"previous": previous})
}

func parseCommand(key string, source io.Reader) (command, error) {
	body, err := io.ReadAll(source)
	if err != nil {
		return command{}, err
	}

	// The log is JSON, and its encoder would silently replace other bytes.
	if !utf8.ValidString(key) || !utf8.Valid(body) {
		return command{}, errors.New("keys and values must be UTF-8")
	}

	// A misspelled "expected" must not turn a compare-and-set into a write.
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.DisallowUnknownFields()

	var cmd command
	err = decoder.Decode(&cmd)
	cmd.Key = key
	return cmd, err
}

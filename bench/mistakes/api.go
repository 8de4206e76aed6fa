package main

import (
	"encoding/json"
	"net/http"
	"unicode/utf8"
)

const maxBodyBytes = 1 << 20

// clientAPI serves reads, writes, deletes and compare-and-set.
type clientAPI struct {
	store *store
}

func (a clientAPI) register(mux *http.ServeMux) {
	mux.HandleFunc("GET /kv/{key}", a.get)
	mux.HandleFunc("PUT /kv/{key}", a.put)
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
	// A misspelled "expected" must not turn a compare-and-set into a write.
	decoder := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBodyBytes))
	decoder.DisallowUnknownFields()

	var cmd command
	if err := decoder.Decode(&cmd); err != nil {
		respond(w, http.StatusBadRequest, object{"error": err.Error()})
		return
	}

	// The log is JSON, which cannot hold other bytes.
	cmd.Key = r.PathValue("key")
	if !utf8.ValidString(cmd.Key) {
		respond(w, http.StatusBadRequest, object{"error": "the key is not UTF-8"})
		return
	}

	previous, err := a.store.write(cmd)
	if err != nil {
		respondError(w, a.store.node, err)
		return
	}
	respond(w, http.StatusOK, object{"previous": previous})
}

package main

import (
	"encoding/json"
	"errors"
	"log"
	"net/http"

	"github.com/hashicorp/raft"
)

type object map[string]any

func respond(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	if err := json.NewEncoder(w).Encode(body); err != nil {
		log.Printf("send a response: %v", err)
	}
}

// respondError sends an error of Raft, with the Raft address of the leader if one is known.
func respondError(w http.ResponseWriter, node *raft.Raft, err error) {
	leader, _ := node.LeaderWithID()
	respond(w, statusOf(err), object{"error": err.Error(), "leader": leader})
}

// statusOf tells a client whether its request can still take effect: never after 421 and 503, because their
// errors arise before an entry is appended.
func statusOf(err error) int {
	switch {
	case errors.Is(err, raft.ErrNotLeader):
		return http.StatusMisdirectedRequest
	case errors.Is(err, errBusy), errors.Is(err, raft.ErrEnqueueTimeout), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return http.StatusServiceUnavailable
	default:
		// This includes ErrLeadershipLost: the entry is in the log, and the next leader may commit it.
		return http.StatusInternalServerError
	}
}

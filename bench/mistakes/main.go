// The server of examples/hashicorp-raft with its own stores, deletes, and mistakes that -mistake switches on.
//
// Without a mistake it is linearizable. It has no assertions or traces that would reveal one. There is no
// authentication, so use it only for tests.
//
// A request passes through api.go, store.go, the Raft log and fsm.go.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
)

const readTimeout = 30 * time.Second

type options struct {
	id          string
	dataDir     string
	httpAddress string
	raftAddress string
	advertised  string
	bootstrap   bool
	mistake     mistake
}

func main() {
	var opts options
	flag.StringVar(&opts.id, "id", "n1", "name of this node")
	flag.StringVar(&opts.dataDir, "data", ".", "existing directory for the log and snapshots")
	flag.StringVar(&opts.httpAddress, "http", "127.0.0.1:8000", "address for clients")
	flag.StringVar(&opts.raftAddress, "raft", "127.0.0.1:7000", "address for other nodes")
	flag.StringVar(&opts.advertised, "advertise", "", "address at which they reach it (default: -raft)")
	flag.BoolVar(&opts.bootstrap, "bootstrap", false, "create a cluster with this node as its only member")
	flag.UintVar((*uint)(&opts.mistake), "mistake", 0, "number of a mistake in mistakes.toml (default: none)")
	flag.Parse()

	if opts.mistake > lastMistake {
		log.Fatalf("there is no mistake %d; expected 0 to %d", opts.mistake, lastMistake)
	}

	if err := serve(opts); err != nil {
		log.Fatal(err)
	}
}

// serve runs a node until it gets SIGINT or SIGTERM.
func serve(opts options) error {
	signaled, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	transport, err := listen(opts)
	if err != nil {
		return fmt.Errorf("listen for other nodes: %w", err)
	}

	relay, err := relayOverHTTP(opts.httpAddress)
	if err != nil {
		return err
	}

	store, err := startNode(opts, environment{openDirectory(opts.dataDir), transport, relay, os.Stderr})
	if err != nil {
		return err
	}

	server := &http.Server{Addr: opts.httpAddress, Handler: routes(store, transport.isReplicating), ReadTimeout: readTimeout}
	context.AfterFunc(signaled, func() { server.Close() })
	if err := server.ListenAndServe(); !errors.Is(err, http.ErrServerClosed) {
		return err
	}

	// Every acknowledged write is on disk, so there is nothing to flush.
	return nil
}

func routes(store *store, isReplicating func(raft.ServerID) bool) http.Handler {
	mux := http.NewServeMux()
	clientAPI{store}.register(mux)
	adminAPI{store.node, store.relay, isReplicating}.register(mux)
	return mux
}

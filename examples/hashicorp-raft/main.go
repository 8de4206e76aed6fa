// A linearizable key-value server on hashicorp/raft.
//
// The first node creates a cluster with -bootstrap. The others start empty, and wait until the leader is told
// to add them. Only the leader serves clients. There is no authentication, so use it only for tests.
//
// A request passes through api.go, store.go, the Raft log and fsm.go.
package main

import (
	"context"
	"errors"
	"flag"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"
)

const readTimeout = 30 * time.Second

type options struct {
	id          string
	dataDir     string
	httpAddress string
	raftAddress string
	advertised  string
	bootstrap   bool
}

func main() {
	var opts options
	flag.StringVar(&opts.id, "id", "n1", "name of this node")
	flag.StringVar(&opts.dataDir, "data", ".", "existing directory for the log and snapshots")
	flag.StringVar(&opts.httpAddress, "http", "127.0.0.1:8000", "address for clients")
	flag.StringVar(&opts.raftAddress, "raft", "127.0.0.1:7000", "address for other nodes")
	flag.StringVar(&opts.advertised, "advertise", "", "address at which they reach it (default: -raft)")
	flag.BoolVar(&opts.bootstrap, "bootstrap", false, "create a cluster with this node as its only member")
	flag.Parse()

	if err := serve(opts); err != nil {
		log.Fatal(err)
	}
}

// serve runs a node until it gets SIGINT or SIGTERM.
func serve(opts options) error {
	signaled, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	state := newFSM()
	node, err := startNode(opts, state)
	if err != nil {
		return err
	}

	mux := http.NewServeMux()
	clientAPI{store{node, state}}.register(mux)
	adminAPI{node}.register(mux)

	server := &http.Server{Addr: opts.httpAddress, Handler: mux, ReadTimeout: readTimeout}
	context.AfterFunc(signaled, func() { server.Close() })
	if err := server.ListenAndServe(); !errors.Is(err, http.ErrServerClosed) {
		return err
	}

	// Every acknowledged write is on disk, so there is nothing to flush.
	return nil
}

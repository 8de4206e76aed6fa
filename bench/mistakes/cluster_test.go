package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// settleTime exceeds the longest pause between two attempts to replicate, which is 10.24 s.
const settleTime = 15 * time.Second

var allNodes = []string{"n1", "n2", "n3"}

// cluster has three nodes in memory. It runs in the simulated time of synctest, which passes only while all
// goroutines wait, so the load of the machine has no effect.
type cluster struct {
	t          *testing.T
	mistake    mistake
	rules      atomic.Pointer[rules]
	disks      map[string]*memoryDisk
	stores     map[string]*store
	transports map[string]*raft.InmemTransport
}

// newCluster returns a cluster that n1 leads, and whose only key has the value "old".
func newCluster(t *testing.T, m mistake) *cluster {
	c := &cluster{
		t:          t,
		mistake:    m,
		disks:      map[string]*memoryDisk{},
		stores:     map[string]*store{},
		transports: map[string]*raft.InmemTransport{},
	}
	c.setRules(rules{candidate: "n1"})

	for _, id := range allNodes {
		c.disks[id] = newMemoryDisk()
		c.check(c.tryStart(id, id == "n1"))
	}
	t.Cleanup(func() { c.stop(allNodes...) })
	settle()

	c.require("n1", "PUT /members/n2/n2:7000", "")
	c.require("n1", "PUT /members/n3/n3:7000", "")
	c.write("n1", "old")
	settle()
	return c
}

func settle() {
	time.Sleep(settleTime)
	synctest.Wait()
}

func (c *cluster) check(err error) {
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) setRules(r rules) {
	synctest.Wait()
	c.rules.Store(&r)
}

func (c *cluster) settleWith(r rules) {
	c.setRules(r)
	settle()
}

func (c *cluster) tryStart(id string, bootstrap bool) error {
	address, transport := raft.NewInmemTransport(raft.ServerAddress(id + ":7000"))
	c.transports[id] = transport
	for _, peer := range c.transports {
		peer.Connect(address, transport)
		transport.Connect(peer.LocalAddr(), peer)
	}

	env := environment{c.disks[id], lossyTransport{transport, id, &c.rules}, relay{"8000", c}, io.Discard}
	store, err := startNode(options{id: id, bootstrap: bootstrap, mistake: c.mistake}, env)
	if err == nil {
		c.stores[id] = store
	}
	return err
}

func (c *cluster) start(ids ...string) {
	for _, id := range ids {
		c.check(c.tryStart(id, false))
	}
}

// stop is like a kill, because a node writes nothing when it shuts down.
func (c *cluster) stop(ids ...string) {
	synctest.Wait()
	for _, id := range ids {
		c.check(c.stores[id].node.Shutdown().Error())
	}
}

func (c *cluster) restartAll() {
	c.stop(allNodes...)
	c.start(allNodes...)
	settle()
}

// RoundTrip calls the handler of a node, without a socket.
func (c *cluster) RoundTrip(request *http.Request) (*http.Response, error) {
	return c.serve(request).Result(), nil
}

func (c *cluster) serve(request *http.Request) *httptest.ResponseRecorder {
	response := httptest.NewRecorder()
	isReplicating := func(raft.ServerID) bool { return true }
	routes(c.stores[request.URL.Hostname()], isReplicating).ServeHTTP(response, request)
	return response
}

func (c *cluster) send(id, line, body string) *httptest.ResponseRecorder {
	method, path, _ := strings.Cut(line, " ")
	return c.serve(httptest.NewRequest(method, "http://"+id+path, strings.NewReader(body)))
}

// require sends a request that has to succeed.
func (c *cluster) require(id, line, body string) {
	if response := c.send(id, line, body); response.Code >= http.StatusMultipleChoices {
		c.t.Fatalf("%s at %s: %s", line, id, response.Body)
	}
}

// ask returns the body of a success, and the status of an error.
func (c *cluster) ask(id, line, body string) string {
	response := c.send(id, line, body)
	if response.Code != http.StatusOK {
		return fmt.Sprint(response.Code)
	}
	return strings.TrimSpace(response.Body.String())
}

// askLater sends a request without waiting for its response.
func (c *cluster) askLater(id, line, body string) <-chan string {
	response := make(chan string, 1)
	go func() { response <- c.ask(id, line, body) }()
	synctest.Wait()
	return response
}

func (c *cluster) read(id string) string {
	return c.ask(id, "GET /kv/k", "")
}

func (c *cluster) write(id, value string) {
	c.require(id, "PUT /kv/k", valueOf(value))
}

// valueOf returns the body of a write, which is also the response to a read.
func valueOf(value string) string {
	body, _ := json.Marshal(object{"value": value})
	return string(body)
}

// transfer heals the network, and then hands the leadership over.
func (c *cluster) transfer(from, to string) {
	c.settleWith(rules{candidate: from})
	c.setRules(rules{candidate: to})
	c.require(from, fmt.Sprintf("PUT /leader/%s/%s:7000", to, to), "")
	settle()
}

// compact removes all present entries from the log of the leader.
func (c *cluster) compact(leader string) {
	for range 2 * trailingEntries {
		c.require(leader, "PUT /kv/filler", `{"value":"1"}`)
	}
	c.require(leader, "POST /snapshot", "")
}

// leaderTerm returns the term of a node that has to be the leader.
func (c *cluster) leaderTerm(id string) uint64 {
	node := c.stores[id].node
	if node.State() != raft.Leader {
		c.t.Fatalf("%s is not the leader", id)
	}
	return node.CurrentTerm()
}

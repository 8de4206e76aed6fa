// A counter that all nodes share through the store `seq-kv`.
//
//	go build -o counter examples/maelstrom/counter.go
//	shakedown run ./counter --workload g-counter --nodes 3 --faults partition
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
)

type body map[string]any

type message struct {
	Src  string `json:"src"`
	Dest string `json:"dest"`
	Body body   `json:"body"`
}

type node struct {
	name  string
	nodes []any

	adding sync.Mutex
	sum    int // Of the additions through this node.
	reads  atomic.Int64

	calling sync.Mutex
	calls   int
	answers map[int]chan body
}

func (n *node) send(to string, content body) {
	line, err := json.Marshal(message{n.name, to, content})
	if err != nil {
		panic(err)
	}
	fmt.Println(string(line))
}

// store asks the store and waits for the answer.
func (n *node) store(request body) body {
	answer := make(chan body, 1)
	n.calling.Lock()
	n.calls++
	request["msg_id"] = n.calls
	n.answers[n.calls] = answer
	n.send("seq-kv", request)
	n.calling.Unlock()
	return <-answer
}

// add writes the sum of this node, one after the other. No other node writes the same key.
func (n *node) add(number int) {
	n.adding.Lock()
	defer n.adding.Unlock()
	n.sum += number
	n.store(body{"type": "write", "key": n.name, "value": n.sum})
}

// read adds the sums of all nodes. The store may answer reads from an old state, unless this node has just written something new.
func (n *node) read() int {
	unique := fmt.Sprint(n.name, " ", n.reads.Add(1))
	n.store(body{"type": "write", "key": "newest", "value": unique})
	total := 0
	for _, name := range n.nodes {
		if sum, found := n.store(body{"type": "read", "key": name})["value"]; found {
			total += int(sum.(float64))
		}
	}
	return total
}

func (n *node) handle(request message) {
	answer := body{"in_reply_to": request.Body["msg_id"]}
	switch request.Body["type"] {
	case "init":
		n.name = request.Body["node_id"].(string)
		n.nodes = request.Body["node_ids"].([]any)
		answer["type"] = "init_ok"
	case "add":
		n.add(int(request.Body["delta"].(float64)))
		answer["type"] = "add_ok"
	case "read":
		answer["type"] = "read_ok"
		answer["value"] = n.read()
	}
	n.calling.Lock()
	defer n.calling.Unlock()
	n.send(request.Src, answer)
}

func main() {
	n := &node{answers: map[int]chan body{}}
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		var received message
		if err := json.Unmarshal(input.Bytes(), &received); err != nil {
			panic(err)
		}
		if call, isAnswer := received.Body["in_reply_to"].(float64); isAnswer {
			n.calling.Lock()
			n.answers[int(call)] <- received.Body
			delete(n.answers, int(call))
			n.calling.Unlock()
		} else if received.Body["type"] == "init" {
			n.handle(received)
		} else {
			go n.handle(received)
		}
	}
}

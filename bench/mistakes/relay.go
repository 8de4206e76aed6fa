package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/url"

	"github.com/hashicorp/raft"
)

// relay sends requests to other members. All of them serve clients on the same port.
type relay struct {
	port      string
	transport http.RoundTripper
}

func relayOverHTTP(ownAddress string) (relay, error) {
	_, port, err := net.SplitHostPort(ownAddress)

	// The default transport would use a proxy from the environment.
	return relay{port, &http.Transport{}}, err
}

// write returns the previous value. After an error the outcome is unknown.
func (r relay) write(member raft.ServerAddress, cmd command) (*string, error) {
	body, err := json.Marshal(cmd)
	if err != nil {
		return nil, err
	}

	var reply struct{ Previous *string }
	err = r.send(member, http.MethodPut, "/kv/"+url.PathEscape(cmd.Key), body, &reply)
	return reply.Previous, err
}

func (r relay) send(member raft.ServerAddress, method, path string, body []byte, reply any) error {
	host, _, err := net.SplitHostPort(string(member))
	if err != nil {
		return err
	}

	request, err := http.NewRequest(method, "http://"+net.JoinHostPort(host, r.port)+path, bytes.NewReader(body))
	if err != nil {
		return err
	}

	client := http.Client{Transport: r.transport, Timeout: transportTimeout}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()

	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("relay to %s: %s", host, response.Status)
	}
	return json.NewDecoder(response.Body).Decode(reply)
}

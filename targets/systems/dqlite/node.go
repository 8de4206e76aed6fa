package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"

	"github.com/canonical/go-dqlite"
	"github.com/canonical/go-dqlite/client"
)

const (
	// The election timeout of dqlite is 15 times this.
	networkLatency = 70 * time.Millisecond
	initTimeout    = 20 * time.Second
	roleTimeout    = 500 * time.Millisecond
)

// runNode runs a node until SIGTERM. The node with the ID 1 begins as a cluster of its own, and the others wait to be added.
func runNode(arguments []string) error {
	advertised, address, directory := arguments[1], arguments[2], arguments[3]
	id, err := strconv.ParseUint(arguments[0], 10, 64)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(directory, 0o755); err != nil {
		return err
	}
	stopped, release := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer release()

	options := []dqlite.Option{dqlite.WithBindAddress(address), dqlite.WithNetworkLatency(networkLatency)}
	if text := os.Getenv("SNAPSHOT_ENTRIES"); text != "" {
		entries, err := strconv.ParseUint(text, 10, 32)
		if err != nil {
			return fmt.Errorf("SNAPSHOT_ENTRIES: %w", err)
		}
		// dqlite refuses to keep fewer entries than there are between two snapshots.
		snapshots := dqlite.SnapshotParams{Threshold: entries, Trailing: entries}
		options = append(options, dqlite.WithSnapshotParams(snapshots))
	}

	node, err := dqlite.New(id, advertised, directory, options...)
	if err != nil {
		return err
	}
	if err := node.Start(); err != nil {
		return err
	}
	<-stopped.Done()
	return node.Close()
}

// createCluster makes all nodes voters, and creates the tables. It talks to the first node.
func createCluster(arguments []string) error {
	ip, port, members := arguments[0], arguments[1], arguments[2:]
	ctx, cancel := context.WithTimeout(context.Background(), initTimeout)
	defer cancel()
	first := &session{cluster: cluster{node: members[0], port: port, reached: map[string]string{members[0]: ip}}}
	defer first.close()
	if err := first.connect(ctx); err != nil {
		return err
	}
	if _, err := first.conn.ExecContext(ctx, schema); err != nil {
		return err
	}
	leader, err := client.New(ctx, net.JoinHostPort(ip, port))
	if err != nil {
		return err
	}
	defer leader.Close()

	// A sweep runs this again after a crash during the first start.
	known, err := leader.Cluster(ctx)
	if err != nil {
		return err
	}
	for _, member := range known {
		if member.Role == client.Voter {
			continue
		}
		if err := leader.Assign(ctx, member.ID, client.Voter); err != nil {
			return fmt.Errorf("cannot make %s a voter: %w", member.Address, err)
		}
	}

	for i := len(known); i < len(members); i++ {
		member := client.NodeInfo{ID: uint64(i + 1), Address: net.JoinHostPort(members[i], port), Role: client.Voter}
		if err := leader.Add(ctx, member); err != nil {
			return fmt.Errorf("cannot add %s: %w", member.Address, err)
		}
	}
	return nil
}

// printRole prints "leader" if a node names itself as the leader.
func printRole(arguments []string) error {
	address, advertised := arguments[0], arguments[1]
	ctx, cancel := context.WithTimeout(context.Background(), roleTimeout)
	defer cancel()
	node, err := client.New(ctx, address)
	if err != nil {
		return err
	}
	defer node.Close()
	leader, err := node.Leader(ctx)
	if err != nil {
		return err
	}
	if leader.Address == advertised {
		fmt.Println("leader")
	} else {
		fmt.Println("follower")
	}
	return nil
}

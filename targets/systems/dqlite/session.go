package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand"
	"net"
	"time"

	"github.com/canonical/go-dqlite/client"
	"github.com/canonical/go-dqlite/driver"
)

// The longest pause before a client asks for the write lock again.
const lockPause = 20 * time.Millisecond

// cluster says how a client reaches the nodes.
type cluster struct {
	// The advertised address of the node that is asked for the leader.
	node string
	port string
	// The address at which the client reaches each node, by the one that the node advertises.
	reached map[string]string
}

// session is the connection of one client to the leader.
type session struct {
	cluster
	confirmsReads bool
	db            *sql.DB
	// Statements use this, not db. The driver reports a lost connection or leadership as ErrBadConn, also after a statement was
	// sent, and sql.DB then sends that statement again.
	conn *sql.Conn
	// The driver does not limit the time for the later parts of a long result, so a timer closes this.
	socket net.Conn
}

// perform carries out an operation as one transaction. Only the failure of a commit leaves its outcome unknown.
func (s *session) perform(o operation, timeout time.Duration) answer {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	failed := func(outcome string, err error) answer {
		s.close() // This also rolls the transaction back.
		return answer{ID: o.ID, Type: outcome, Error: err.Error()}
	}
	if err := s.connect(ctx); err != nil {
		return failed("fail", err)
	}
	socket := s.socket
	defer time.AfterFunc(timeout, func() { socket.Close() }).Stop()

	if err := s.begin(ctx, s.confirmsReads || !o.onlyReads(), o.runPrefix()); err != nil {
		return failed("fail", err)
	}
	value, err := transaction{ctx, s.conn}.perform(o)
	if err != nil {
		return failed("fail", err)
	}
	if _, err := s.conn.ExecContext(ctx, "commit"); err != nil {
		if o.onlyReads() || value == false {
			return failed("fail", err)
		}
		return failed("info", err)
	}
	return answer{ID: o.ID, Type: "ok", Value: value}
}

// begin starts a transaction. A confirmed one changes a row, so that its commit needs a majority. Otherwise a former leader could
// commit it alone if it changes nothing else: a read, a compare-and-set that does not match, or a write of the present value.
func (s *session) begin(ctx context.Context, isConfirmed bool, prefix string) error {
	if !isConfirmed {
		_, err := s.conn.ExecContext(ctx, "begin")
		return err
	}
	for {
		_, err := s.conn.ExecContext(ctx, "begin immediate")
		if err == nil {
			break
		}
		// There is one writer at a time, and dqlite does not let the others wait.
		var refused driver.Error
		if !errors.As(err, &refused) || refused.Code != driver.ErrBusy || ctx.Err() != nil {
			return err
		}
		time.Sleep(time.Duration(rand.Int63n(int64(lockPause))))
	}
	const count = "insert into objects values (?, 0) on conflict do update set value = value + 1"
	_, err := s.conn.ExecContext(ctx, count, prefix+"commits")
	return err
}

// connect connects to the leader, unless the session has a connection.
func (s *session) connect(ctx context.Context) error {
	if s.conn != nil {
		return nil
	}
	store := client.NewInmemNodeStore()
	if err := store.Set(ctx, []client.NodeInfo{{Address: net.JoinHostPort(s.node, s.port)}}); err != nil {
		return err
	}
	dqlite, err := driver.New(store, driver.WithDialFunc(s.dial), driver.WithConnectionBackoffCap(100*time.Millisecond))
	if err != nil {
		return err
	}
	connector, err := dqlite.OpenConnector("shakedown")
	if err != nil {
		return err
	}
	s.db = sql.OpenDB(connector)
	s.conn, err = s.db.Conn(ctx)
	return err
}

func (s *session) dial(ctx context.Context, address string) (net.Conn, error) {
	advertised, port, err := net.SplitHostPort(address)
	if err != nil || s.reached[advertised] == "" {
		return nil, fmt.Errorf("%s is not a node of the cluster", address)
	}
	s.socket, err = client.DefaultDialFunc(ctx, net.JoinHostPort(s.reached[advertised], port))
	return s.socket, err
}

func (s *session) close() {
	if s.socket != nil {
		s.socket.Close()
	}
	if s.conn != nil {
		s.conn.Close()
	}
	if s.db != nil {
		s.db.Close()
	}
	s.db, s.conn, s.socket = nil, nil, nil
}

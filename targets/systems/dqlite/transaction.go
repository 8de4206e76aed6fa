package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
)

// The value of an object is JSON: a number or a list.
const schema = `
create table if not exists objects (key text primary key, value text) without rowid;
create table if not exists members (element integer primary key)`

// transaction has the operations of the tests in SQL. Its caller begins and commits it.
type transaction struct {
	ctx  context.Context
	conn *sql.Conn
}

func (t transaction) perform(o operation) (any, error) {
	switch {
	case o.F == "read" && o.Key == nil:
		return t.query("select json_group_array(element) from members")
	case o.F == "read":
		return t.read(*o.Key)
	case o.F == "write":
		return nil, t.write(*o.Key, o.Value)
	case o.F == "cas":
		values := o.Value.([]any)
		if holds, err := t.holds(*o.Key, values[0]); !holds {
			return false, err
		}
		return true, t.write(*o.Key, values[1])
	case o.F == "add":
		return nil, t.execute("insert into members values (?)", o.Value)
	case o.F == "txn":
		return t.steps(o.Guards, o.Value.([]any))
	}
	return nil, fmt.Errorf("no function %s", o.F)
}

// steps returns the steps with the values that were read, or false if a guard does not hold.
func (t transaction) steps(guards [][2]any, steps []any) (any, error) {
	for _, guard := range guards {
		if holds, err := t.holds(guard[0], guard[1]); !holds {
			return false, err
		}
	}
	for _, words := range steps {
		step := words.([]any)
		var err error
		switch step[0] {
		case "r":
			step[2], err = t.read(step[1])
		case "w":
			err = t.write(step[1], step[2])
		case "append":
			err = t.execute(`insert into objects values (?1, json_array(json(?2)))
				on conflict do update set value = json_insert(value, '$[#]', json(?2))`, step[1], step[2])
		}
		if err != nil {
			return nil, err
		}
	}
	return steps, nil
}

func (t transaction) holds(key, expected any) (bool, error) {
	value, err := t.read(key)
	if err != nil {
		return false, err
	}
	text, err := json.Marshal(expected)
	return string(value) == string(text), err
}

func (t transaction) read(key any) (json.RawMessage, error) {
	return t.query("select coalesce((select value from objects where key = ?), 'null')", key)
}

func (t transaction) write(key, value any) error {
	return t.execute("insert or replace into objects values (?, ?)", key, value)
}

// query returns the result of a statement that has one row with one column.
func (t transaction) query(statement string, values ...any) (json.RawMessage, error) {
	var text string
	err := t.conn.QueryRowContext(t.ctx, statement, values...).Scan(&text)
	return json.RawMessage(text), err
}

func (t transaction) execute(statement string, values ...any) error {
	_, err := t.conn.ExecContext(t.ctx, statement, values...)
	return err
}

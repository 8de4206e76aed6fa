"""The operations of the tests in SQL, with psycopg. PostgreSQL and CockroachDB understand them.

`schema.sql` creates the tables. On an existing cluster the clients do, in a schema of the run.
"""

import math
import os
import socket
import ssl
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from threading import Event, Timer
from typing import Any

import psycopg
from shakedown_client import ACCESS, Endpoint, Functions, NotDone, Operation, without_effect

# Each statement names the schema, because a connection pooler would not keep a search path.
SCHEMA = f"{ACCESS.schema}." if ACCESS.schema else ""
READ = f"select value, elements from {SCHEMA}objects {{}} where key = %s"
WRITE = f"insert into {SCHEMA}objects (key, value) values (%s, %s) on conflict (key) do update set value = excluded.value"
APPEND = (
    f"insert into {SCHEMA}objects (key, elements) values (%s, array[%s::bigint]) "
    "on conflict (key) do update set elements = objects.elements || excluded.elements"
)

has_tables = Event()


def connection_options(node: Endpoint, user: str) -> dict[str, Any]:
    """libpq connects to `hostaddr`, and verifies the name `host`."""
    options: dict[str, Any] = {
        "host": node.server_name or node.ip,
        "hostaddr": node.ip,
        "port": node.port,
        "user": ACCESS.user or user,
        "password": ACCESS.password,
        "dbname": ACCESS.database or "postgres",
        "sslmode": "disable",
    }
    if tls := ACCESS.tls:
        options |= {"sslmode": "require", "sslcert": tls["cert"], "sslkey": tls["key"] or tls["cert"]}
        if not tls["insecure"]:
            options |= {"sslmode": "verify-full", "sslrootcert": tls["ca"] or ssl.get_default_verify_paths().cafile}
    return options


class Session:
    """A connection. Outside of a transaction every statement commits by itself. psycopg sends it once.

    `as_of` is a clause for reads outside of transactions, which may be empty.
    """

    def __init__(self, timeout_s: float, node: Endpoint, user: str, isolation: str, as_of: str = "") -> None:
        self.timeout_s = timeout_s
        self.isolation = isolation
        self.as_of = as_of
        options = connection_options(node, user)
        self.connection = psycopg.connect(**options, connect_timeout=math.ceil(timeout_s), autocommit=True)
        if ACCESS.schema and not has_tables.is_set():
            perform(create_tables, self, {})

    def execute(self, statement: str, *values: object) -> psycopg.Cursor:
        return self.connection.execute(statement, values)

    def shut_down(self) -> None:
        """Ends the pending statement, for which psycopg has no time limit. Another thread must not call `close`."""
        with suppress(OSError, psycopg.Error), socket.socket(fileno=os.dup(self.connection.fileno())) as link:
            link.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        self.connection.close()


def create_tables(session: Session, _: Operation) -> None:
    session.execute(f"create schema if not exists {ACCESS.schema}")
    session.execute(f"create table if not exists {SCHEMA}objects (key text primary key, value bigint, elements bigint[])")
    session.execute(f"create table if not exists {SCHEMA}members (element bigint primary key)")
    has_tables.set()


def read(session: Session, operation: Operation) -> object:
    if "key" in operation:
        return value_of(session, operation["key"], session.as_of)
    return [element for (element,) in session.execute(f"select element from {SCHEMA}members {session.as_of}")]


def value_of(session: Session, key: str, as_of: str = "") -> object:
    """The value of a register, the elements of a list, or `None`."""
    value, elements = session.execute(READ.format(as_of), key).fetchone() or (None, None)
    return value if elements is None else elements


def write(session: Session, operation: Operation) -> None:
    session.execute(WRITE, operation["key"], operation["value"])


def cas(session: Session, operation: Operation) -> bool:
    expected, new = operation["value"]
    statement = f"update {SCHEMA}objects set value = %s where key = %s and value = %s"
    return bool(session.execute(statement, new, operation["key"], expected).rowcount)


def add(session: Session, operation: Operation) -> None:
    session.execute(f"insert into {SCHEMA}members values (%s)", operation["value"])


def txn(session: Session, operation: Operation) -> object:
    with without_effect(operation):  # what is not committed is rolled back
        try:
            session.execute(f"begin transaction isolation level {session.isolation}")
            holds = all(value_of(session, key) == expected for key, expected in operation.get("guards", []))
            done = [step(session, *words) for words in operation["value"]] if holds else False
        except psycopg.Error as error:
            if error.sqlstate is None:
                raise
            session.execute("rollback")
            raise NotDone(reason(error)) from error
    session.execute("commit")
    return done


def step(session: Session, function: str, key: str, value: object) -> list[object]:
    if function == "r":
        value = value_of(session, key)
    else:
        session.execute(APPEND if function == "append" else WRITE, key, value)
    return [function, key, value]


def was_rolled_back(error: psycopg.Error) -> bool:
    """Whether a statement that commits certainly had no effect.

    These are errors of data (22), constraints (23), conflicts (40) and syntax (42). 40003 says that the outcome is unknown. An
    error without a code is a lost connection.
    """
    state = error.sqlstate or ""
    return state[:2] in ("22", "23", "40", "42") and state != "40003"


def reason(error: psycopg.Error) -> str:
    return f"{error.sqlstate}: {error}"


def perform(function: Callable[[Session, Operation], object], session: Session, operation: Operation) -> object:
    timer = Timer(session.timeout_s, session.shut_down)
    timer.start()
    try:
        return function(session, operation)
    except psycopg.Error as error:
        if was_rolled_back(error):
            raise NotDone(reason(error)) from error
        raise
    finally:
        timer.cancel()


# `append` and `guards` are abilities of `txn`.
FUNCTIONS = {"read": read, "write": write, "cas": cas, "add": add, "txn": txn, "append": txn, "guards": txn}
COMMANDS: Functions[Session] = {name: partial(perform, function) for name, function in FUNCTIONS.items()}

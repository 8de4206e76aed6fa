"""A client program for Neo4j. A register is a node with the properties `key` and `value`, a list an array in `value`.

Neo4j isolates transactions as `read committed`, so two of them can read the same value and replace it. Its manual recommends to
write any property before the read: the node stays locked until the transaction ends.
https://neo4j.com/docs/operations-manual/5/database-internals/concurrent-data-access/
"""

import asyncio
import sys
from collections.abc import Coroutine
from threading import Event
from typing import Any

from neo4j import AsyncGraphDatabase
from neo4j.exceptions import ClientError, TransientError
from shakedown_client import ACCESS, Functions, NotDone, Operation, serve, tls_context, without_effect

type Steps = list[Any]
ADDRESS, LOCK = sys.argv[1:]
LABEL = ACCESS.schema or "Register"
CONSTRAINT = f"CREATE CONSTRAINT {LABEL} IF NOT EXISTS FOR (r:{LABEL}) REQUIRE r.key IS UNIQUE"
# Sorted keys prevent deadlocks.
READ = {
    "write": f"UNWIND $keys AS key MERGE (r:{LABEL} {{key: key}}) SET r.locked = true RETURN key, r.value AS value",
    "none": f"UNWIND $keys AS key MERGE (r:{LABEL} {{key: key}}) RETURN key, r.value AS value",
}[LOCK]
WRITE = f"UNWIND $changes AS change MATCH (r:{LABEL} {{key: change[0]}}) SET r.value = change[1]"
# Adding to the property itself takes the lock, and the list is not sent.
ADD = f"MERGE (r:{LABEL} {{key: 'set'}}) SET r.value = coalesce(r.value, []) + $value"
UNAVAILABLE = "Neo.TransientError.General.DatabaseUnavailable"

has_constraint = Event()


class Connection:
    """A connection to the server. Only the asynchronous driver can limit the time for an answer."""

    def __init__(self, timeout_s: float) -> None:
        self.timeout_s = timeout_s
        self.runner = asyncio.Runner()
        self.driver = AsyncGraphDatabase.driver(
            f"bolt://{ADDRESS}",
            auth=(ACCESS.user or "neo4j", ACCESS.password) if ACCESS.password else None,
            ssl_context=tls_context(),
            connection_timeout=timeout_s,
            max_connection_pool_size=1,
        )

    def wait[T](self, work: Coroutine[Any, Any, T]) -> T:
        return self.runner.run(asyncio.wait_for(work, self.timeout_s))

    def close(self) -> None:
        try:
            self.wait(self.driver.close())
        finally:
            self.runner.close()


def connect(timeout_s: float) -> Connection:
    connection = Connection(timeout_s)
    try:
        connection.wait(connection.driver.verify_connectivity())
        # No `init` runs on an existing cluster.
        if ACCESS.schema and not has_constraint.is_set():
            connection.wait(connection.driver.execute_query(CONSTRAINT, database_=ACCESS.database))
            has_constraint.set()
    except BaseException:
        connection.close()
        raise
    return connection


def once[T](connection: Connection, work: Coroutine[Any, Any, T]) -> T:
    """Waits for a transaction. `session.execute_write` would repeat it."""
    try:
        return connection.wait(work)
    except (ClientError, TransientError) as error:
        # A server that shuts down sends this also for a commit that took effect.
        if error.code == UNAVAILABLE:
            raise

        # The server has rolled it back: https://neo4j.com/docs/status-codes/5/
        raise NotDone(f"{error.code}: {error.message}") from error


async def transact(connection: Connection, operation: Operation, steps: Steps, guards: Steps) -> Steps | None:
    """Executes the steps and returns them with the values that were read, or nothing if a guard does not hold."""
    keys = sorted({key for _, key, _ in steps} | {key for key, _ in guards})
    async with connection.driver.session(database=ACCESS.database) as session:
        with without_effect(operation):  # the server rolls back what is not committed
            transaction = await session.begin_transaction()
            values = dict(await (await transaction.run(READ, keys=keys)).values())
            if any(values[key] != expected for key, expected in guards):
                await transaction.rollback()
                return None
            changed = {}
            for step in steps:
                f, key, value = step
                if f == "r":
                    step[2] = values[key]
                else:
                    changed[key] = values[key] = value if f == "w" else [*(values[key] or []), value]
            if changed:
                changes = [[key, value] for key, value in changed.items()]
                await (await transaction.run(WRITE, changes=changes)).consume()
        await transaction.commit()
    return steps


async def add_element(connection: Connection, operation: Operation) -> None:
    async with connection.driver.session(database=ACCESS.database) as session:
        with without_effect(operation):
            transaction = await session.begin_transaction()
            await (await transaction.run(ADD, value=operation["value"])).consume()
        await transaction.commit()


def txn(connection: Connection, operation: Operation) -> Steps | bool:
    return once(connection, transact(connection, operation, operation["value"], operation.get("guards", []))) or False


def read(connection: Connection, operation: Operation) -> object:
    steps = [["r", operation.get("key", "set"), None]]
    [[_, _, value]] = once(connection, transact(connection, operation, steps, [])) or []
    return value if "key" in operation else value or []


def write(connection: Connection, operation: Operation) -> None:
    once(connection, transact(connection, operation, [["w", operation["key"], operation["value"]]], []))


def cas(connection: Connection, operation: Operation) -> bool:
    key, (expected, new) = operation["key"], operation["value"]
    return once(connection, transact(connection, operation, [["w", key, new]], [[key, expected]])) is not None


def add(connection: Connection, operation: Operation) -> None:
    once(connection, add_element(connection, operation))


FUNCTIONS: Functions[Connection] = {
    "read": read,
    "write": write,
    "cas": cas,
    "add": add,
    "txn": txn,
    "append": txn,
    "guards": txn,
}

if __name__ == "__main__":
    serve(connect, FUNCTIONS)

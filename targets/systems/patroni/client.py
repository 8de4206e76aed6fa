"""The client program for PostgreSQL with Patroni. It asks the Patroni of its node for the primary.

client.py IP ADVERTISED=REACHED,…
"""

import json
import os
import sys
from collections import deque
from collections.abc import Callable
from functools import partial
from http.client import HTTPConnection

import psycopg
from postgres_commands import FUNCTIONS, Session, perform
from shakedown_client import ACCESS, Operation, only_reads, run_prefix, serve, without_effect

NODE, ADDRESSES = sys.argv[1:]
# The address at which a client reaches each node, by the one that the node advertises.
REACHED = dict(pair.split("=") for pair in ADDRESSES.split(",") if pair)

# libpq refuses to connect to a node that has become a standby.
os.environ["PGTARGETSESSIONATTRS"] = "read-write"


# The nodes of an existing cluster, beginning with the last known primary.
candidates = deque(ACCESS.nodes)


def find_primary(timeout_s: float) -> Session:
    """Tries each PostgreSQL server, because only their addresses are known. One that hangs is tried last next time."""
    errors = []
    for node in list(candidates):
        try:
            return Session(timeout_s, node, "postgres", "serializable")
        except psycopg.OperationalError as error:
            errors.append(str(error))
            if candidates[0] == node:
                candidates.rotate(-1)
            if isinstance(error, psycopg.errors.ConnectionTimeout):
                break
    raise ConnectionError("; ".join(errors))


def connect(timeout_s: float) -> Session:
    if ACCESS.prefix:
        return find_primary(timeout_s)

    patroni = HTTPConnection(NODE, 8008, timeout=timeout_s / 2)
    patroni.request("GET", "/cluster")
    members = json.load(patroni.getresponse())["members"]
    patroni.close()
    primary = next(member["host"] for member in members if member["role"] == "leader")
    return Session(timeout_s, ACCESS.advertised(primary, 5432, REACHED), "postgres", "serializable")


def confirmed(function: Callable[[Session, Operation], object], session: Session, operation: Operation) -> object:
    """Ends every operation with a write, so that its result is valid only if the synchronous standby has all that was read.

    A former primary, which may not know yet that it was replaced, gets no answer from that standby.
    """
    result = function(session, operation)
    if only_reads(operation) or result is False:
        with without_effect(operation):
            session.execute("select pg_logical_emit_message(true, %s, '')", run_prefix(operation))
    return result


serve(connect, {name: partial(perform, partial(confirmed, function)) for name, function in FUNCTIONS.items()})

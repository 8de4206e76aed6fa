"""The client program for PostgreSQL with Patroni. It asks the Patroni of its node for the primary.

client.py IP ADVERTISED=REACHED,…
"""

import json
import os
import sys
from collections.abc import Callable
from functools import partial
from http.client import HTTPConnection

from postgres_commands import FUNCTIONS, Session, perform
from shakedown_client import Operation, only_reads, run_prefix, serve, without_effect

NODE, ADDRESSES = sys.argv[1:]
# The address at which a client reaches each node, by the one that the node advertises.
REACHED = dict(pair.split("=") for pair in ADDRESSES.split(",") if pair)

# libpq refuses to connect to a node that has become a standby.
os.environ["PGTARGETSESSIONATTRS"] = "read-write"


def connect(timeout_s: float) -> Session:
    patroni = HTTPConnection(NODE, 8008, timeout=timeout_s / 2)
    patroni.request("GET", "/cluster")
    members = json.load(patroni.getresponse())["members"]
    patroni.close()
    primary = next(member["host"] for member in members if member["role"] == "leader")
    return Session(timeout_s, REACHED[primary], 5432, "postgres", "serializable")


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

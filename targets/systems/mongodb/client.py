"""The client program for MongoDB, with PyMongo.

Arguments: address and port of a node, at which address a client reaches each node, write concern, and read concern.
"""

import sys
from collections.abc import Callable
from functools import partial
from typing import Any

import pymongo
from bson import ObjectId
from pymongo import MongoClient
from pymongo.errors import DuplicateKeyError, NotPrimaryError, ServerSelectionTimeoutError
from shakedown_client import ACCESS, Disconnected, Endpoint, NotDone, Operation, run_prefix, serve, without_effect

NODE, PORT, ADDRESSES, WRITE_CONCERN, READ_CONCERN = sys.argv[1:]
REACHED = dict(pair.split("=") for pair in ADDRESSES.split(",") if pair)
# A write concern is `majority` or a number of nodes.
W = int(WRITE_CONCERN) if WRITE_CONCERN.isdecimal() else WRITE_CONCERN
# The node refused because it does not lead. Other errors of a node that steps down can follow a write that took effect.
REFUSED = (10107, 13435)
# The document of the set. Only reads of a single document can be linearizable. It can have 16 MiB, a million elements.
MEMBERS = "members"
DATABASE = ACCESS.database or "test"

type Document = dict[str, Any]


class Session:
    """Writes go to the primary, and so do reads. With the read concern `local` the node of this client answers them."""

    def __init__(self, timeout_s: float) -> None:
        self.timeout_ms = int(timeout_s * 1000)
        self.node = self.primary = self.connect(ACCESS.home(NODE, int(PORT)))
        try:
            hello = self.node.admin.command("hello")
            if not hello["isWritablePrimary"]:
                # Without a primary this fails, and no operation was sent.
                host, port = hello["primary"].rsplit(":", 1)
                self.primary = self.connect(ACCESS.advertised(host, int(port), REACHED))
            self.primary.admin.command("ping")
        except Exception:
            self.close()
            raise
        self.writes = self.primary.get_database(DATABASE)
        self.reads = (self.node if READ_CONCERN == "local" else self.primary).get_database(DATABASE)

    def connect(self, node: Endpoint) -> MongoClient[Document]:
        """A driver that sends every operation once, to this address only."""
        return MongoClient(
            f"[{node.ip}]" if ":" in node.ip else node.ip,
            node.port,
            username=ACCESS.user,
            password=ACCESS.password,
            authSource=ACCESS.database or "admin",
            directConnection=True,
            retryWrites=False,
            retryReads=False,
            w=W,
            readConcernLevel=READ_CONCERN,
            serverSelectionTimeoutMS=self.timeout_ms // 2,  # a session may have to connect to two nodes
            connectTimeoutMS=self.timeout_ms // 2,
            socketTimeoutMS=self.timeout_ms,
        )

    def close(self) -> None:
        self.node.close()
        self.primary.close()


def collection(operation: Operation) -> str:
    """The first write creates it."""
    return f"{run_prefix(operation)}objects"


def read(session: Session, operation: Operation) -> object:
    key = operation.get("key", MEMBERS)
    document = session.reads[collection(operation)].find_one({"_id": key}) or {}
    return document.get("elements", []) if key == MEMBERS else document.get("value")


def new(value: int) -> Document:
    """An update that always changes the document.

    MongoDB does not replicate an update without a change, so a primary that was deposed, and does not know it yet, confirms it.
    """
    return {"$set": {"value": value, "write": ObjectId()}}


def write(session: Session, operation: Operation) -> None:
    session.writes[collection(operation)].update_one({"_id": operation["key"]}, new(operation["value"]), upsert=True)


def cas(session: Session, operation: Operation) -> bool:
    key, (expected, value) = operation["key"], operation["value"]
    if session.writes[collection(operation)].update_one({"_id": key, "value": expected}, new(value)).matched_count:
        return True
    with without_effect(operation):
        # The same holds for an update that matches nothing. A linearizable read shows the present value.
        if read(session, operation) == expected:
            raise NotDone("another client has written the expected value in the meantime")
    return False


def add(session: Session, operation: Operation) -> None:
    session.writes[collection(operation)].update_one({"_id": MEMBERS}, {"$push": {"elements": operation["value"]}}, upsert=True)


def leader(session: Session, _: Operation) -> bool:
    return bool(session.node.admin.command("hello")["isWritablePrimary"])


def perform(function: Callable[[Session, Operation], object], session: Session, operation: Operation) -> object:
    try:
        # Without a limit a linearizable read waits for a majority for ever.
        with pymongo.timeout(session.timeout_ms / 1000):
            return function(session, operation)
    except ServerSelectionTimeoutError as error:  # nothing was sent
        raise Disconnected(str(error)) from error
    except NotPrimaryError as error:
        if isinstance(error.details, dict) and error.details.get("code") in REFUSED:
            raise Disconnected(str(error)) from error
        raise
    except DuplicateKeyError as error:  # two clients inserted the same document
        raise NotDone(str(error)) from error


FUNCTIONS = {"read": read, "write": write, "cas": cas, "add": add, "leader": leader}
serve(Session, {name: partial(perform, function) for name, function in FUNCTIONS.items()})

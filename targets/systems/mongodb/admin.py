"""Administration of one node.

admin.py IP:PORT checkpoint      writes all changes into the data files
admin.py IP:PORT compact         rewrites the collections of applications
admin.py IP:PORT digest          prints a checksum of the clients' database
admin.py IP:PORT step-down       lets the primary hand over to a secondary that has caught up
admin.py IP:PORT list            prints the members
admin.py IP:PORT add IP:PORT     adds a voting member
admin.py IP:PORT remove IP:PORT  removes a member
"""

import sys
from collections.abc import Callable
from typing import Any

from pymongo import MongoClient

INTERNAL_DATABASES = {"admin", "config", "local"}
CONNECT_TIMEOUT_MS = 2000
# A primary that has stepped down is no candidate for so long. By default that is a minute.
STEP_DOWN_S = 3

type Client = MongoClient[dict[str, Any]]


def checkpoint(client: Client) -> None:
    print(client.admin.command("fsync"))


def compact(client: Client) -> None:
    for name in set(client.list_database_names()) - INTERNAL_DATABASES:
        for collection in client[name].list_collection_names(filter={"type": "collection"}):
            # A primary refuses without `force`.
            print(collection, client[name].command("compact", collection, force=True))


def digest(client: Client) -> None:
    print(client["test"].command("dbHash")["md5"])


def step_down(client: Client) -> None:
    print(client.admin.command("replSetStepDown", STEP_DOWN_S, secondaryCatchUpPeriodSecs=STEP_DOWN_S - 1))


def members(client: Client) -> None:
    print(*(member["host"] for member in client.admin.command("replSetGetConfig")["config"]["members"]))


def add(client: Client, host: str) -> None:
    configuration = client.admin.command("replSetGetConfig")["config"]
    unused = max(member["_id"] for member in configuration["members"]) + 1
    reconfigure(client, configuration, [*configuration["members"], {"_id": unused, "host": host}])


def remove(client: Client, host: str) -> None:
    configuration = client.admin.command("replSetGetConfig")["config"]
    reconfigure(client, configuration, [member for member in configuration["members"] if member["host"] != host])


def reconfigure(client: Client, configuration: dict[str, Any], members: list[object]) -> None:
    """The primary refuses a version that it already has, so a late request cannot undo another change."""
    print(
        client.admin.command("replSetReconfig", configuration | {"members": members, "version": configuration["version"] + 1})
    )


COMMANDS: dict[str, Callable[..., None]] = {
    "checkpoint": checkpoint,
    "compact": compact,
    "digest": digest,
    "step-down": step_down,
    "list": members,
    "add": add,
    "remove": remove,
}

address, command, *arguments = sys.argv[1:]
with MongoClient[dict[str, Any]](address, directConnection=True, serverSelectionTimeoutMS=CONNECT_TIMEOUT_MS) as node:
    COMMANDS[command](node, *arguments)

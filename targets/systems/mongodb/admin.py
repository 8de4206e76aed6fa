"""Maintenance of one node.

admin.py IP:PORT checkpoint      writes all changes into the data files
admin.py IP:PORT compact         rewrites the collections of applications
"""

import sys
from typing import Any, TypeAlias

from pymongo import MongoClient

INTERNAL_DATABASES = {"admin", "config", "local"}
CONNECT_TIMEOUT_MS = 2000

Client: TypeAlias = MongoClient[dict[str, Any]]


def checkpoint(client: Client) -> None:
    print(client.admin.command("fsync"))


def compact(client: Client) -> None:
    for name in set(client.list_database_names()) - INTERNAL_DATABASES:
        for collection in client[name].list_collection_names(filter={"type": "collection"}):
            # A primary refuses without `force`.
            print(collection, client[name].command("compact", collection, force=True))


address, operation = sys.argv[1:]
with Client(address, directConnection=True, serverSelectionTimeoutMS=CONNECT_TIMEOUT_MS) as node:
    {"checkpoint": checkpoint, "compact": compact}[operation](node)

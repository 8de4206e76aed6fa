"""Creates the replica set, and waits until it has a primary and all others have its data.

Arguments: the addresses of all nodes.
"""

import sys
import time
from typing import Any

from pymongo import MongoClient
from pymongo.errors import OperationFailure

ALREADY_INITIALIZED = 23

nodes = sys.argv[1:]
members = [{"_id": i, "host": node} for i, node in enumerate(nodes)]
# By default a failed primary is noticed after 10 s.
settings = {"electionTimeoutMillis": 2000, "heartbeatIntervalMillis": 500}

client: MongoClient[dict[str, Any]] = MongoClient(nodes[0], directConnection=True)
with client:
    try:
        client.admin.command("replSetInitiate", {"_id": "rs0", "members": members, "settings": settings})
    except OperationFailure as error:
        # A sweep runs this again after a crash during the first start.
        if error.code != ALREADY_INITIALIZED:
            raise

    while True:
        states = [member["stateStr"] for member in client.admin.command("replSetGetStatus")["members"]]
        if sorted(states) == ["PRIMARY"] + ["SECONDARY"] * (len(nodes) - 1):
            break
        time.sleep(0.5)

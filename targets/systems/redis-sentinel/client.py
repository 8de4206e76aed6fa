"""A client of Redis that asks the Sentinels for the master, first the one with the index of its node.

client.py SENTINEL,… ADVERTISED=REACHED,… INDEX
"""

import sys

from redis import Redis
from redis.sentinel import Sentinel
from redis_commands import COMMANDS, certain, once
from shakedown_client import serve

SENTINELS = [(address, 26379) for address in sys.argv[1].split(",")]
FIRST = (int(sys.argv[3]) - 1) % len(SENTINELS)
# The address at which a client reaches each node, by the one that the node advertises.
REACHED = dict(pair.split("=") for pair in sys.argv[2].split(",") if pair)


def connect(timeout_s: float) -> Redis:
    options = once(timeout_s)
    host, port = Sentinel(SENTINELS[FIRST:] + SENTINELS[:FIRST], **options).discover_master("main")
    # `master_for` would make `READONLY` a lost connection, after which it is unknown whether a command was executed.
    master = Redis(REACHED[host], port, **options)
    # The driver connects with the first command. If that fails, no operation was sent.
    master.ping()
    return master


serve(connect, {name: certain(command) for name, command in COMMANDS.items()})

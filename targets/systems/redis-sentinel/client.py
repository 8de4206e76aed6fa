"""A client of Redis that asks the Sentinels for the master, first the one with the index of its node.

client.py SENTINEL,… ADVERTISED=REACHED,… INDEX
"""

import sys

from redis import Redis, RedisError
from redis.sentinel import Sentinel
from redis_commands import COMMANDS, certain, once, open_server
from shakedown_client import ACCESS, serve

SENTINELS = [(address, 26379) for address in sys.argv[1].split(",")]
FIRST = (int(sys.argv[3]) - 1) % len(SENTINELS)
# The address at which a client reaches each node, by the one that the node advertises.
REACHED = dict(pair.split("=") for pair in sys.argv[2].split(",") if pair)


def find_master(timeout_s: float) -> Redis:
    """Asks each Redis server of an existing cluster, because only their addresses are known."""
    errors = []
    for node in ACCESS.nodes:
        try:
            with open_server(node, timeout_s / len(ACCESS.nodes)) as asked:
                if asked.role()[0] != b"master":
                    continue
            master = open_server(node, timeout_s)
            master.ping()
            return master
        except RedisError as error:
            errors.append(str(error))
    raise ConnectionError("; ".join(errors) or "none is the master; --at needs the Redis servers, not the Sentinels")


def connect(timeout_s: float) -> Redis:
    if ACCESS.prefix:
        return find_master(timeout_s)

    options = once(timeout_s)
    host, port = Sentinel(SENTINELS[FIRST:] + SENTINELS[:FIRST], **options).discover_master("main")
    # `master_for` would make `READONLY` a lost connection, after which it is unknown whether a command was executed.
    master = open_server(ACCESS.advertised(host, port, REACHED), timeout_s)
    # The driver connects with the first command. If that fails, no operation was sent.
    master.ping()
    return master


serve(connect, {name: certain(command) for name, command in COMMANDS.items()})

"""A client of Redis Cluster. It asks its node, which answers `MOVED` with the address of the master that has the key."""

import sys
from collections.abc import Callable

from redis import Redis
from redis.exceptions import MovedError
from redis_commands import COMMANDS, certain, open_server
from shakedown_client import ACCESS, Endpoint, Operation, serve

NODE = ACCESS.home(sys.argv[1], int(sys.argv[3]) if sys.argv[3:] else 6379)
# The address at which a client reaches each node, by the one that the node advertises.
REACHED = dict(pair.split("=") for pair in sys.argv[2].split(",") if pair)


class Cluster:
    """Connections of one client to its node and to masters."""

    def __init__(self, timeout_s: float) -> None:
        self.timeout_s = timeout_s
        self.nodes: dict[Endpoint, Redis] = {}
        # The driver connects with the first command. If that fails, no operation was sent.
        self.node(NODE).ping()

    def node(self, host: Endpoint) -> Redis:
        if host not in self.nodes:
            self.nodes[host] = open_server(host, self.timeout_s)
        return self.nodes[host]

    def close(self) -> None:
        for node in self.nodes.values():
            node.close()


def redirected(command: Callable[[Redis, Operation], object]) -> Callable[[Cluster, Operation], object]:
    """Sends a command to the node of this client, and then to the master that it names."""

    def call(cluster: Cluster, operation: Operation) -> object:
        try:
            return command(cluster.node(NODE), operation)
        except MovedError as moved:
            return command(cluster.node(ACCESS.advertised(moved.host, moved.port, REACHED)), operation)

    return call


serve(Cluster, {name: certain(redirected(command)) for name, command in COMMANDS.items()})

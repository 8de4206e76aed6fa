"""The client of Hazelcast: registers in atomic references of the CP subsystem, or in a map. The set is a list in one register.

client.py IP:PORT STRUCTURE       STRUCTURE is `reference` or `map`
"""

import json
import logging
import sys
from collections.abc import Callable
from functools import partial
from threading import Event, Timer
from typing import Any

from hazelcast import HazelcastClient
from shakedown_client import Disconnected, Operation, run_prefix, serve, without_effect

ADDRESS, STRUCTURE = sys.argv[1:]
SET = "set"
# Until this time has passed the driver sends an operation again after certain errors. It does not accept 0.
RETRY_LIMIT_S = 1e-9


class Entry:
    """A key of a map, with the methods of an atomic reference."""

    def __init__(self, client: HazelcastClient, name: str, key: str) -> None:
        self.map = client.get_map(name).blocking()
        self.key = key

    def get(self) -> object:
        return self.map.get(self.key)

    def set(self, value: str) -> None:
        self.map.set(self.key, value)

    def compare_and_set(self, expected: str | None, new: str) -> bool:
        if expected is None:
            return self.map.put_if_absent(self.key, new) is None
        return bool(self.map.replace_if_same(self.key, expected, new))


class Hazelcast:
    """A connection of one client to one node, which forwards its operations."""

    def __init__(self, timeout_s: float) -> None:
        self.timeout_s = timeout_s
        self.registers: dict[str, Any] = {}
        connected = Event()
        self.client = HazelcastClient(
            cluster_members=[ADDRESS],
            smart_routing=False,
            reconnect_mode="OFF",
            redo_operation=False,
            invocation_timeout=RETRY_LIMIT_S,
            # Otherwise this call waits for a node that hangs.
            async_start=True,
            lifecycle_listeners=[lambda state: connected.set() if state == "CONNECTED" else None],
        )
        if not connected.wait(timeout_s / 2):
            self.close()
            raise TimeoutError("the node does not answer")

    def close(self) -> None:
        self.client.shutdown()

    def register(self, operation: Operation) -> Any:  # noqa: ANN401 (the driver's class, or an Entry)
        key = operation.get("key", SET)
        if key not in self.registers:
            with without_effect(operation):
                if STRUCTURE == "map":
                    self.registers[key] = Entry(self.client, f"{run_prefix(operation)}shakedown", key)
                else:
                    self.registers[key] = self.client.cp_subsystem.get_atomic_reference(key).blocking()
        return self.registers[key]

    def read(self, operation: Operation) -> object:
        value = self.register(operation).get()
        return value if "key" in operation else json.loads(value or "[]")

    def write(self, operation: Operation) -> None:
        self.register(operation).set(operation["value"])

    def cas(self, operation: Operation) -> bool:
        return bool(self.register(operation).compare_and_set(*operation["value"]))

    def add(self, operation: Operation) -> None:
        register = self.register(operation)
        with without_effect(operation):
            old = register.get()
        # A node that repeats a compare-and-set can report a mismatch although it took effect, so later errors are not `fail`.
        while operation["value"] not in (elements := json.loads(old or "[]")):
            if register.compare_and_set(old, json.dumps([*elements, operation["value"]])):
                return
            old = register.get()


def perform(function: Callable[[Hazelcast, Operation], object], node: Hazelcast, operation: Operation) -> object:
    if not node.client.lifecycle_service.is_running():
        raise Disconnected("the connection was closed before the operation")
    # The driver has no time limit for an answer. Closing it ends what is pending.
    timer = Timer(node.timeout_s, node.close)
    timer.start()
    try:
        return function(node, operation)
    finally:
        timer.cancel()


# The driver logs every lost connection.
logging.disable(logging.CRITICAL)
FUNCTIONS = {
    "read": Hazelcast.read,
    "write": Hazelcast.write,
    "cas": Hazelcast.cas,
    "cas-null": Hazelcast.cas,
    "text": Hazelcast.read,
    "add": Hazelcast.add,
}
serve(Hazelcast, {name: partial(perform, function) for name, function in FUNCTIONS.items()})

"""The client of ZooKeeper: registers in nodes of its tree.

client.py IP:PORT READS       READS is `confirmed` or `local`
"""

import logging
import sys
import threading
import time
from contextlib import suppress
from typing import Any

from kazoo.client import KazooClient
from kazoo.exceptions import BadVersionError, NodeExistsError, NoNodeError
from kazoo.interfaces import IAsyncResult
from kazoo.protocol.states import ZnodeStat
from kazoo.retry import KazooRetry
from shakedown_client import NotDone, Operation, run_prefix, serve, without_effect

ADDRESS, READS = sys.argv[1:]


class ZooKeeper:
    """A session of one client."""

    def __init__(self, timeout_s: float) -> None:
        self.timeout_s = timeout_s
        self.deadline = 0.0
        # kazoo keeps what it is asked while it is disconnected, and sends it after it has connected again.
        once = KazooRetry(max_tries=0)
        self.session = KazooClient(ADDRESS, timeout=2 * timeout_s, connection_retry=once, command_retry=once)
        # `start` would wait for the end of a failed connection, which can take 10 s.
        if not self.session.start_async().wait(timeout_s / 2):
            self.close()
            raise TimeoutError("the node does not answer")

    def close(self) -> None:
        # This waits for an answer of the node.
        threading.Thread(target=self.session.stop, daemon=True).start()

    def start(self) -> None:
        """Begins an operation, whose requests share its time limit."""
        self.deadline = time.monotonic() + self.timeout_s

    def result(self, request: IAsyncResult) -> Any:  # noqa: ANN401 (what kazoo returns depends on the request)
        return request.get(timeout=max(self.deadline - time.monotonic(), 0.001))

    def read(self, operation: Operation) -> str | None:
        self.start()
        return self.get(operation, READS == "confirmed")[0]

    def write(self, operation: Operation) -> None:
        self.start()
        path, value = path_of(operation), operation["value"].encode()
        try:
            self.result(self.session.set_async(path, value))
        except NoNodeError:
            self.create(path, value)

    def cas(self, operation: Operation) -> bool:
        self.start()
        path, (expected, new) = path_of(operation), operation["value"]
        with without_effect(operation):
            value, status = self.get(operation, is_confirmed=True)
        if value != expected:
            return False
        if status is None:
            self.create(path, new.encode())
            return True
        try:
            self.result(self.session.set_async(path, new.encode(), status.version))
        except BadVersionError as error:
            raise NotDone("another client wrote between the read and the write") from error
        return True

    def get(self, operation: Operation, is_confirmed: bool) -> tuple[str | None, ZnodeStat | None]:
        if is_confirmed:
            self.confirm(f"/{run_prefix(operation)}confirmation")
        try:
            value, status = self.result(self.session.get_async(path_of(operation)))
        except NoNodeError:
            return None, None
        return value.decode(), status

    def confirm(self, path: str) -> None:
        """A majority has this write when the answer comes, and this node has all earlier ones. `sync` asks no majority."""
        try:
            self.result(self.session.set_async(path, b""))
        except NoNodeError:
            with suppress(NodeExistsError):
                self.result(self.session.create_async(path, b""))
            self.result(self.session.set_async(path, b""))

    def create(self, path: str, value: bytes) -> None:
        try:
            self.result(self.session.create_async(path, value))
        except NodeExistsError as error:
            raise NotDone("another client created it at the same time") from error


def path_of(operation: Operation) -> str:
    return f"/{operation['key']}"


# kazoo logs every lost connection.
logging.disable(logging.CRITICAL)
FUNCTIONS = {"read": ZooKeeper.read, "write": ZooKeeper.write, "cas": ZooKeeper.cas, "cas-null": ZooKeeper.cas}
serve(ZooKeeper, FUNCTIONS | {"text": ZooKeeper.read})

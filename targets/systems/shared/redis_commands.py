"""The operations of the tests as commands of Redis."""

import socket
from collections.abc import Callable
from functools import wraps
from typing import Any

from redis import BusyLoadingError, Connection, ConnectionPool, ReadOnlyError, Redis, ResponseError
from redis.backoff import NoBackoff
from redis.retry import Retry
from shakedown_client import ACCESS, Disconnected, Endpoint, NotDone, Operation, tls_context

SET = f"{ACCESS.prefix}all"
# A script is executed atomically.
CAS = """
if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
redis.call('SET', KEYS[1], ARGV[2])
return 1
"""


def once(timeout_s: float) -> dict[str, Any]:
    """The options of a connection that sends a command once. By default the driver repeats it after an error."""
    return {"socket_timeout": timeout_s, "socket_connect_timeout": timeout_s, "retry": Retry(NoBackoff(), 0)}


def open_server(node: Endpoint, timeout_s: float) -> Redis:
    """The driver connects with the first command."""
    options = once(timeout_s)
    options.update(username=ACCESS.user, password=ACCESS.password, db=int(ACCESS.database or 0))

    context = tls_context(node.server_name)
    if context is None:
        return Redis(node.ip, node.port, **options)
    secure = context.wrap_socket

    class TlsConnection(Connection):  # type: ignore[misc, unused-ignore]
        """That of the driver would verify the IP address instead of the name."""

        def _connect(self) -> socket.socket:
            return secure(super()._connect())  # type: ignore[no-untyped-call]

    return Redis.from_pool(ConnectionPool(TlsConnection, host=node.ip, port=node.port, **options))


def certain[S](command: Callable[[S, Operation], object]) -> Callable[[S, Operation], object]:
    """A server that answers with an error, such as `CLUSTERDOWN`, has not executed the command."""

    @wraps(command)
    def call(server: S, operation: Operation) -> object:
        try:
            return command(server, operation)
        except (ReadOnlyError, BusyLoadingError) as error:
            # The server follows another master, or loads the data of one. Clients find the master when they connect again.
            raise Disconnected(f"{type(error).__name__}: {error}") from error
        except ResponseError as error:
            raise NotDone(f"{type(error).__name__}: {error}") from error

    return call


def read(server: Redis, operation: Operation) -> object:
    if operation.get("key") is None:
        return [int(element) for element in server.smembers(SET)]
    value = server.get(operation["key"])
    return value.decode(errors="replace") if isinstance(value, bytes) else value


def write(server: Redis, operation: Operation) -> None:
    server.set(operation["key"], operation["value"])


def cas(server: Redis, operation: Operation) -> bool:
    expected, new = operation["value"]
    if expected is None:
        return bool(server.set(operation["key"], new, nx=True))
    return bool(server.eval(CAS, 1, operation["key"], expected, new))


def delete(server: Redis, operation: Operation) -> None:
    server.delete(operation["key"])


def add(server: Redis, operation: Operation) -> None:
    server.sadd(SET, operation["value"])


COMMANDS = {"read": read, "write": write, "cas": cas, "cas-null": cas, "delete": delete, "text": read, "add": add}
# Keys and values are binary-safe.
COMMANDS |= {"any-value": read, "any-key": read}

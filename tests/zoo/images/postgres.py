"""A client program for registers in a PostgreSQL that needs no password: `postgres.py IP PORT`.

It speaks the simple query protocol itself, so that the tests install no driver.
"""

import json
import socket
import struct
import sys
from typing import Any

PROTOCOL_VERSION = 3 << 16
TIMEOUT_SECONDS = 0.9


class Connection:
    def __init__(self) -> None:
        self.socket = socket.create_connection((sys.argv[1], int(sys.argv[2])), TIMEOUT_SECONDS)
        self.responses = self.socket.makefile("rb")
        self.exchange(b"", struct.pack("!I", PROTOCOL_VERSION) + b"user\0postgres\0\0")

    def query(self, sql: str) -> int | None:
        return self.exchange(b"Q", sql.encode() + b"\0")

    def exchange(self, kind: bytes, body: bytes) -> int | None:
        """Sends a message, and returns the number in the only row of the response."""
        self.socket.sendall(kind + struct.pack("!I", len(body) + 4) + body)

        value = None
        while True:
            kind, length = struct.unpack("!cI", self.read(5))
            body = self.read(length - 4)
            if kind == b"E":
                raise OSError(body.replace(b"\0", b" ").decode())
            if kind == b"D":
                # The number of columns and the length of the first come before it.
                value = int(body[6:])
            if kind == b"Z":
                return value

    def read(self, length: int) -> bytes:
        data = self.responses.read(length)
        if len(data) < length:
            raise OSError("the connection was closed")
        return data


def statement(operation: dict[str, Any]) -> str:
    key = operation["key"]
    if operation["f"] == "read":
        return f"SELECT value FROM registers WHERE key = '{key}'"
    return (
        f"INSERT INTO registers VALUES ('{key}', {operation['value']}) ON CONFLICT (key) DO UPDATE SET value = EXCLUDED.value"
    )


def main() -> None:
    sys.stdin.readline()
    print(json.dumps({"shakedown": 1, "functions": ["read", "write"]}), flush=True)

    connection = None
    for operation in map(json.loads, sys.stdin):
        try:
            connection = connection or Connection()
            response: dict[str, object] = {"type": "ok", "value": connection.query(statement(operation))}
        except OSError as error:
            may_have_effect = connection is not None and operation["f"] == "write"
            response = {"type": "info" if may_have_effect else "fail", "error": str(error)}
            connection = None
        print(json.dumps({"id": operation["id"], **response}), flush=True)


main()

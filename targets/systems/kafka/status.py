"""Prints whether a node is the active controller, and how many records it has of the clients' topics.

    status.py IP PORT NUMBER

It runs twice a second for each node, and loading kafka-python would keep a processor busy. So it encodes its requests itself:
https://kafka.apache.org/protocol
"""

import io
import socket
import struct
import sys

LIST_OFFSETS, METADATA, DESCRIBE_QUORUM = 2, 3, 55
# With this id a follower answers too, with the end of its own log.
DEBUGGING_REPLICA = -2
LATEST = -1
TIMEOUT_S = 2
# As in server.properties.
CONTROLLER_PORT = 9093

IP, PORT, NUMBER = sys.argv[1:]


class Response(io.BytesIO):
    def numbers(self, layout: str) -> tuple[int, ...]:
        return struct.unpack(f">{layout}", self.read(struct.calcsize(f">{layout}")))

    def items(self) -> range:
        return range(self.numbers("i")[0])

    def text(self) -> bytes:
        return self.read(max(self.numbers("h")[0], 0))


def ask(key: int, version: int, body: bytes, port: int = int(PORT)) -> Response:
    request = struct.pack(">hhih", key, version, 0, 0) + body
    with socket.create_connection((IP, port), TIMEOUT_S) as link, link.makefile("rb") as received:
        link.sendall(struct.pack(">i", len(request)) + request)
        return Response(received.read(int.from_bytes(received.read(4)))[4:])


def topics() -> list[bytes]:
    response = ask(METADATA, 1, struct.pack(">i", -1))
    for _broker in response.items():
        response.numbers("i"), response.text(), response.numbers("i"), response.text()
    response.numbers("i")

    names = []
    for _topic in response.items():
        _error, name, (is_internal,) = response.numbers("h"), response.text(), response.numbers("?")
        names += [] if is_internal else [name]
        for _partition in response.items():
            response.numbers("hii")
            for _replicas in ("all", "in sync"):
                response.numbers(f"{len(response.items())}i")
    return names


def records(names: list[bytes]) -> int:
    requested = b"".join(struct.pack(f">h{len(name)}siiq", len(name), name, 1, 0, LATEST) for name in names)
    response = ask(LIST_OFFSETS, 1, struct.pack(">ii", DEBUGGING_REPLICA, len(names)) + requested)

    total = 0
    for _topic in response.items():
        response.text()
        *_, error, _timestamp, end = response.numbers("iihqq")
        total += 0 if error else end
    return total


def role() -> str:
    # The broker would pass the request on to the controller that it knows, and wait half a minute for one that is cut off.
    # A flexible version: lengths are one more than they say, and each structure ends with the number of its tags.
    log = b"\x13__cluster_metadata"
    try:
        response = ask(DESCRIBE_QUORUM, 0, b"\0\2" + log + b"\2" + bytes(4) + bytes(3), CONTROLLER_PORT)
        *_, error, leader, epoch = response.numbers(f"bhb{len(log)}xbihii")
    except OSError, struct.error:
        return "no controller"
    return f"active controller, epoch {epoch}" if not error and leader == int(NUMBER) else "standby"


print(f"records {records(topics())}, {role()}")

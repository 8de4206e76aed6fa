"""A store of any bytes on one journal, with switches for the limits and bugs that only some values show.

Usage: blobs.py IP DATA [SWITCH...], or as its client program: blobs.py client ADDRESS
"""

import contextlib
import json
import os
import struct
import sys
import threading
import zlib
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import quote, unquote_to_bytes

PAGE_BYTES = 4096
# More than the probes for limits make.
EARLY_WRITES = 150
# The lengths of the key and of the value, and a checksum.
HEADER = struct.Struct("!III")

SWITCHES = {
    "limited": "refuses values above 10,000 bytes, empty ones, zero bytes, and keys above 100 bytes",
    "quota": "refuses all writes after the first ones",
    "folds-case": "takes keys for the same if they differ only in case",
    "truncates": "keeps only the first page of a value",
    "damages-replay": "keeps only the first page of a value at a restart",
    "damages-cache": "damages large values after some writes",
    "checks-one-page": "takes a record for complete if its first page is",
}


class Store:
    def __init__(self, path: Path, switches: set[str]) -> None:
        self.switches = switches
        self.values: dict[bytes, bytes] = {}
        self.lock = threading.Lock()
        self.writes = 0

        self.journal = os.open(path, os.O_RDWR | os.O_CREAT | os.O_APPEND)
        os.ftruncate(self.journal, self.replay(path.read_bytes()))
        os.fsync(self.journal)
        os.fsync(os.open(path.parent, os.O_RDONLY))

    def checksum(self, record: bytes) -> int:
        return zlib.crc32(record[:PAGE_BYTES] if "checks-one-page" in self.switches else record)

    def replay(self, data: bytes) -> int:
        at = 0
        while len(data) >= at + HEADER.size:
            key_bytes, value_bytes, checksum = HEADER.unpack_from(data, at)
            record = data[at + HEADER.size :][: key_bytes + value_bytes]
            if not key_bytes or checksum != self.checksum(record):
                break

            value = record[key_bytes:]
            self.values[record[:key_bytes]] = value[:PAGE_BYTES] if "damages-replay" in self.switches else value
            at += HEADER.size + key_bytes + value_bytes
        return at

    def write(self, key: bytes, value: bytes) -> int:
        if "limited" in self.switches and (not 0 < len(value) <= 10_000 or b"\0" in value or len(key) > 100):
            return 400
        if "quota" in self.switches and self.writes > EARLY_WRITES:
            return 507
        if "truncates" in self.switches:
            value = value[:PAGE_BYTES]

        record = key + value
        os.write(self.journal, HEADER.pack(len(key), len(value), self.checksum(record)) + record)
        os.fsync(self.journal)

        self.writes += 1
        if "damages-cache" in self.switches and self.writes > EARLY_WRITES and len(value) > PAGE_BYTES:
            value = value[:PAGE_BYTES] + b"!" + value[PAGE_BYTES + 1 :]
        self.values[key] = value
        return 200


def serve(ip: str, store: Store) -> None:
    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        disable_nagle_algorithm = True

        def respond(self, status: int, body: bytes) -> None:
            self.wfile.write(f"HTTP/1.1 {status} -\r\nContent-Length: {len(body)}\r\n\r\n".encode() + body)

        def key(self) -> bytes:
            key = unquote_to_bytes(self.path[1:])
            return key.lower() if "folds-case" in store.switches else key

        def do_GET(self) -> None:
            value = store.values.get(self.key())
            self.respond(404 if value is None else 200, value or b"")

        def do_PUT(self) -> None:
            length = int(self.headers["Content-Length"])
            value = self.rfile.read(length)
            with store.lock:
                status = store.write(self.key(), value) if len(value) == length else 400
            self.respond(status, b"")

    ThreadingHTTPServer.request_queue_size = 128
    ThreadingHTTPServer((ip, 8001), Handler).serve_forever()


def be_client(address: str) -> None:
    sys.stdin.readline()
    print(json.dumps({"shakedown": 1, "functions": ["read", "write", "text", "any-value", "any-key"]}), flush=True)

    for line in sys.stdin:
        operation = json.loads(line)
        body = operation["value"].encode() if operation["f"] == "write" else None
        answer = {"id": operation["id"], "type": "info"}

        with contextlib.suppress(Exception), contextlib.closing(HTTPConnection(address, timeout=1)) as http:
            http.request("GET" if body is None else "PUT", "/" + quote(operation["key"], safe=""), body)
            response = http.getresponse()
            value = response.read().decode(errors="replace") if response.status == 200 else None
            answer |= {"type": "ok" if response.status in (200, 404) else "fail", "value": value}
        print(json.dumps(answer), flush=True)


def main() -> None:
    first, second, *switches = sys.argv[1:]
    if unknown := set(switches) - SWITCHES.keys():
        sys.exit(f"error: unknown switches {unknown}")

    if first == "client":
        be_client(second)
    else:
        serve(first, Store(Path(second) / "journal", set(switches)))


if __name__ == "__main__":
    main()

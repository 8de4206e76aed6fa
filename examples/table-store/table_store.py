"""A store of tables on one node: `table_store.py IP PORT DATA`. Search for BUG to find the planted bugs.

The store survives kills, but not power failures. These are its requests:

    curl -X POST http://127.0.0.1:8001/init                  # returns the key that every later start needs in STORE_KEY
    curl -X PUT -d 5 http://127.0.0.1:8001/tables/t/a        # the first write creates the table
    curl http://127.0.0.1:8001/tables/t/a
"""

import json
import os
import secrets
import sys
import threading
import time
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

BUG = os.environ.get("BUG", "none")
COMPACTION_INTERVAL_S = 300


class Store:
    """Entries with names such as `key`, `table/NAME` and `row/NUMBER/NAME`, and a log of their changes."""

    def __init__(self, data: Path) -> None:
        self.lock = threading.Lock()
        self.path = data / "log"
        self.log = self.path.open("a+b", buffering=0)

        # A kill can leave an incomplete line at the end.
        lines = self.path.read_bytes().split(b"\n")[:-1]
        self.log.truncate(sum(len(line) + 1 for line in lines))
        self.entries: dict[str, Any] = dict(json.loads(line) for line in lines)

        tables = sum(name.startswith("table/") for name in self.entries)
        self.next_table = 0 if BUG == "table-numbers" else tables

    def put(self, name: str, value: object) -> None:
        self.log.write(json.dumps([name, value]).encode() + b"\n")
        os.fsync(self.log.fileno())
        self.entries[name] = value

    def read(self, table: str, row: str) -> str | None:
        number = self.entries.get(f"table/{table}")
        return self.entries.get(f"row/{number}/{row}")

    def write(self, table: str, row: str, value: str) -> None:
        if f"table/{table}" not in self.entries:
            self.put(f"table/{table}", self.next_table)
            self.next_table += 1
        number = self.entries[f"table/{table}"]
        self.put(f"row/{number}/{row}", value)

    def compact(self) -> None:
        """Replaces the log by one that has each entry once."""
        new = self.path.with_name("log.new")
        with new.open("w") as file:
            file.writelines(json.dumps(entry) + "\n" for entry in self.entries.items())
            file.flush()
            os.fsync(file.fileno())
        new.replace(self.path)

        if BUG != "compaction":
            self.log.close()
            self.log = self.path.open("ab", buffering=0)
        print("compacted", flush=True)

    def compact_regularly(self) -> None:
        last = time.monotonic()
        while True:
            time.sleep(0.1)
            if time.monotonic() - last >= COMPACTION_INTERVAL_S:
                with self.lock:
                    self.compact()
                last = time.monotonic()


class Connection(BaseHTTPRequestHandler):
    """The requests of one connection."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    store: Store

    def handle(self) -> None:
        with suppress(ConnectionError):
            super().handle()

    def do_POST(self) -> None:
        with self.store.lock:
            if "key" in self.store.entries:
                self.answer(409, "the store is already set up")
            else:
                self.store.put("key", secrets.token_hex(8))
                self.answer(200, self.store.entries["key"])

    def do_GET(self) -> None:
        table, row = self.path.removeprefix("/tables/").split("/")
        with self.store.lock:
            value = self.store.read(table, row)
        self.answer(404 if value is None else 200, value or "")

    def do_PUT(self) -> None:
        table, row = self.path.removeprefix("/tables/").split("/")
        length = int(self.headers["Content-Length"])
        value = self.rfile.read(length)
        if len(value) < length:
            raise ConnectionError("the request ended early")

        with self.store.lock:
            self.store.write(table, row, value.decode())
        self.answer(200, "")

    def answer(self, status: int, body: str) -> None:
        self.send_response(status)
        self.send_header("Content-Length", str(len(body.encode())))
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, format: str, *args: object) -> None:
        """Logs no requests."""


def main() -> None:
    ip, port, data = sys.argv[1:]
    store = Store(Path(data))
    if store.entries.get("key") != os.environ.get("STORE_KEY"):
        sys.exit("the store is locked: set STORE_KEY to the key that /init has returned")

    Connection.store = store
    threading.Thread(target=store.compact_regularly, daemon=True).start()
    print(f"loaded {len(store.entries)} entries", flush=True)
    ThreadingHTTPServer.request_queue_size = 128
    ThreadingHTTPServer((ip, int(port)), Connection).serve_forever()


if __name__ == "__main__":
    main()

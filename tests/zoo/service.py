"""A service with roles: `service.py ROLE IP DB_IP [SWITCH...]`, for `db`, `api` and `worker`.

The API and the worker exit if the database is missing at their start, and the worker whenever it is gone.
"""

import http.client
import os
import signal
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Lock
from typing import NoReturn

ROLE, IP, DB_IP, *SWITCHES = sys.argv[1:]
PORT = 8000
# Lets reads and writes overlap also on an idle machine.
DELAY_S = 0.04
DATA = Path(os.environ.get("DATA", "."))
# The working directory of a node outlives its processes.
MARK = Path("mark")
LOCK = Lock()


def ask_database(method: str, path: str, body: bytes = b"") -> tuple[int, bytes]:
    connection = http.client.HTTPConnection(DB_IP, PORT, timeout=60)
    try:
        connection.request(method, path, body)
        response = connection.getresponse()
        return response.status, response.read()
    except OSError, http.client.HTTPException:
        return 500, b"no database"
    finally:
        connection.close()


def store(method: str, path: str, body: bytes) -> tuple[int, bytes]:
    time.sleep(DELAY_S)
    file = DATA / path.replace("/", "_")
    with LOCK:
        if method == "PUT":
            (DATA / "new").write_bytes(body)
            (DATA / "new").replace(file)
        return (200, file.read_bytes()) if file.exists() else (404, b"")


class Handler(BaseHTTPRequestHandler):
    def respond(self) -> None:
        length = int(self.headers.get("Content-Length", 0))
        body = self.rfile.read(length)
        if len(body) < length or (self.command == "PUT" and not body):
            return

        if self.path == "/status":
            # The indexes of the roles differ, and never move.
            status = 200
            body = f"{os.environ.get('NAME')} applied {len(ROLE)}".encode()
        else:
            status, body = (store if ROLE == "db" else ask_database)(self.command, self.path, body)

        # One write, so that a kill leaves no partial response.
        head = f"HTTP/1.0 {status} -\r\nContent-Length: {len(body)}\r\n\r\n"
        self.wfile.write(head.encode() + body)

    def do_GET(self) -> None:
        self.respond()

    def do_PUT(self) -> None:
        self.respond()


def fail() -> NoReturn:
    MARK.touch()
    if "forbidden" in SWITCHES:
        print("CORRUPT", flush=True)
    if "signal" in SWITCHES:
        os.kill(os.getpid(), signal.SIGUSR1)
    sys.exit(1)


def work() -> NoReturn:
    print("started", flush=True)
    while ask_database("GET", "/status")[0] == 200:
        time.sleep(0.05)
        if "crash-loop" in SWITCHES and MARK.exists():
            break
        if "follows-api" in SWITCHES and ask_database("GET", "/api-restarted")[0] == 200:
            break
    fail()


def serve() -> None:
    if ROLE == "api" and ask_database("PUT" if MARK.exists() else "GET", "/api-restarted", b"1")[0] == 500:
        sys.exit("no database")
    if MARK.exists() and "stale-lock" in SWITCHES:
        if "crash-loop" not in SWITCHES:
            MARK.unlink()
        sys.exit("found a stale lock")
    MARK.touch()

    if ROLE == "db":
        # An API that is started at the same time finds no database.
        time.sleep(0.3)
    ThreadingHTTPServer((IP, PORT), Handler).serve_forever()


if ROLE == "worker":
    work()
serve()

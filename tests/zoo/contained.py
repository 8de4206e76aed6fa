"""A register server for containers: contained.py FOLDER. It does what ordinary servers do beside storing data."""

import os
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

FOLDER = Path(sys.argv[1])


def store(key: str, value: bytes) -> None:
    with (FOLDER / "new").open("wb") as file:
        file.write(value)
        file.flush()
        os.fsync(file.fileno())
    (FOLDER / "new").rename(FOLDER / key)

    folder = os.open(FOLDER, os.O_RDONLY)
    os.fsync(folder)
    os.close(folder)


def append(path: str, text: str) -> None:
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    with Path(path).open("a") as file:
        file.write(text)


def write(key: str, value: str) -> None:
    store(key, value.encode())
    for path in os.environ.get("ALSO_WRITES", "").split():
        append(path, f"{key}\n")


class Server(HTTPServer):
    request_queue_size = 64

    def service_actions(self) -> None:
        """Disk faults need a write during the load. On a busy machine, a command may not get to send one between two faults."""
        if "CHECKPOINTS" in os.environ:
            write("checkpoint", "1")


class Registers(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        key, _, value = self.path[1:].partition("=")
        if value:
            write(key, value)

        file = FOLDER / key
        body = file.read_bytes() if file.is_file() else b""
        self.send_response(200 if body or not key else 404)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        pass


# Each start writes the same configuration, and another pid.
Path("/etc/contained.conf").write_text("port = 80\n")
Path("/tmp/contained.pid").write_text(f"{os.getpid()}\n")
print("started with", os.environ.get("DB_PASSWORD"), flush=True)

Server(("0.0.0.0", 80), Registers).serve_forever(poll_interval=0.05)

"""Issues increasing identifiers, one for each POST. It reserves them in blocks, so that few requests wait for the disk.

Usage: id_server.py IP PORT DATA BUG
"""

import os
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

BLOCK_SIZE = 100


class Sequence:
    """A restart skips the rest of the current block."""

    def __init__(self, data: Path, bug: str) -> None:
        self.file = data / "reserved"
        self.bug = bug
        self.lock = threading.Lock()
        self.last = int(self.file.read_text()) if self.file.exists() else 0
        self.reserved = self.last

    def take(self) -> int:
        with self.lock:
            if self.last == self.reserved:
                end = self.last + BLOCK_SIZE
                self.store(self.last if self.bug == "block-start" else end)
                self.reserved = end

            self.last += 1
            return self.last

    def store(self, number: int) -> None:
        temporary = self.file.with_suffix(".new")
        with temporary.open("w") as file:
            file.write(str(number))
            file.flush()
            os.fsync(file.fileno())

        temporary.replace(self.file)
        folder = os.open(self.file.parent, os.O_RDONLY)
        try:
            os.fsync(folder)
        finally:
            os.close(folder)


def main() -> None:
    ip, port, data, bug = sys.argv[1:]
    sequence = Sequence(Path(data), bug)

    class Requests(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = str(sequence.take()).encode()
            self.send_response(200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, format: str, *args: object) -> None:
            """A line for each request would hide the errors."""

    ThreadingHTTPServer((ip, int(port)), Requests).serve_forever()


if __name__ == "__main__":
    main()

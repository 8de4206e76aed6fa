"""One node with registers in files. Its bug shows from its second start on.

Usage: registers.py IP DATA BUG
"""

import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Lock

IP, DATA, BUG = sys.argv[1], Path(sys.argv[2]), sys.argv[3]
IS_RESTARTED = (DATA / ".started").exists()
LOCK = Lock()


def store(file: Path, value: str) -> tuple[int, str]:
    draft = DATA / ".draft"
    draft.write_text(value)
    draft.replace(file)
    return 200, ""


def respond(key: str, *values: str) -> tuple[int, str]:
    file = DATA / key
    stored = file.read_text() if file.exists() else None

    match values:
        case [value]:
            return store(file, value)
        case [expected, _] if expected != stored:
            return 409, ""
        case [_, _] if IS_RESTARTED and BUG == "no-commit":
            return 500, "cannot commit"
        case [_, value]:
            return store(file, value)
        case _:
            return (404, "") if stored is None else (200, stored)


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        with LOCK:
            status, body = respond(*self.path.split("/")[1:])

        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body.encode())


(DATA / ".started").touch()
ThreadingHTTPServer.request_queue_size = 128
ThreadingHTTPServer((IP, 8001), Handler).serve_forever()

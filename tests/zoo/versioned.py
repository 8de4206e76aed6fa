"""A store in memory whose keys are 32-bit integers, and whose writes need a version.

Usage: versioned.py IP RULE [ignores-version | few-keys]

With the rule `exact` a write names the version of its key, and with `above` a higher one. With the bug
`few-keys` it drops its oldest key when its table is full.
"""

import json
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

PORT = 8001
# Lets other writes come between the read of a version and its use.
READ_DELAY_S = 0.003
FEW_KEYS = 40

IP, RULE, *BUGS = sys.argv[1:]
lock = threading.Lock()
# The value and the version of each key.
entries: dict[int, tuple[int, int]] = {}


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self) -> None:
        entry = entries.get(self.numbers()[0])
        time.sleep(READ_DELAY_S)
        if entry is None:
            self.respond(404)
        else:
            self.respond(200, json.dumps({"val": entry[0], "ver": entry[1]}))

    def do_PUT(self) -> None:
        key, value, version = self.numbers()
        with lock:
            current = entries.get(key, (0, 0))[1]
            fits = version == current if RULE == "exact" else version > current
            is_accepted = fits or "ignores-version" in BUGS
            if is_accepted:
                entries[key] = (value, max(version, current + 1))
            if "few-keys" in BUGS and len(entries) > FEW_KEYS:
                del entries[next(iter(entries))]
        self.respond(200 if is_accepted else 409)

    def numbers(self) -> list[int]:
        numbers = [int(part) for part in self.path.split("/")[1:]]
        assert 0 <= numbers[0] < 2**31
        return numbers

    def respond(self, status: int, body: str = "") -> None:
        self.send_response_only(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body.encode())


ThreadingHTTPServer.request_queue_size = 128
ThreadingHTTPServer((IP, PORT), Handler).serve_forever()

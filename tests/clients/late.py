"""A store that answers some reads after the timeout, with a value that was never written: `late.py IP`."""

import itertools
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

store: dict[str, bytes] = {}
reads = itertools.count(1)


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        if self.path.startswith("/k") and next(reads) % 10 == 0:
            time.sleep(1)
            self.answer(b"-7")
        else:
            self.answer(store.get(self.path))

    def do_PUT(self) -> None:
        store[self.path] = self.rfile.read(int(self.headers["Content-Length"]))
        self.answer(b"")

    def answer(self, body: bytes | None) -> None:
        self.send_response(404 if body is None else 200)
        self.send_header("Content-Length", str(len(body or b"")))
        self.end_headers()
        self.wfile.write(body or b"")


ThreadingHTTPServer((sys.argv[1], 8001), Handler).serve_forever()

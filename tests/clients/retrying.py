"""An HTTP front end that retries, and its store: `retrying.py store IP [once]` or `retrying.py front IP STORE`.

A connection to the store has three requests, and only the last one has an effect.
With `once` the store ignores a value that it has already.
"""

import json
import socket
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from socketserver import StreamRequestHandler, ThreadingTCPServer

PORT = 8001
values: list[int] = []


class Store(StreamRequestHandler):
    def handle(self) -> None:
        for line in self.rfile:
            if line.strip().isdigit() and not ("once" in sys.argv and int(line) in values):
                values.append(int(line))
            self.wfile.write(json.dumps(values if line == b"list\n" else []).encode() + b"\n")


def ask(request: bytes) -> bytes:
    while True:
        try:
            with socket.create_connection((sys.argv[3], PORT)) as store, store.makefile("rb") as replies:
                for line in (b"hello", b"begin", request):
                    store.sendall(line + b"\n")
                    reply = replies.readline()
            if reply:
                return reply
        except ConnectionResetError:
            print("sending it again")


class Front(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.respond(ask(b"list"))

    def do_POST(self) -> None:
        self.respond(ask(self.rfile.read(int(self.headers["Content-Length"]))))

    def respond(self, body: bytes) -> None:
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


ThreadingTCPServer.allow_reuse_address = True
if sys.argv[1] == "store":
    ThreadingTCPServer((sys.argv[2], PORT), Store).serve_forever()
else:
    ThreadingHTTPServer((sys.argv[2], PORT), Front).serve_forever()

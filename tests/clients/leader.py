"""A correct store in which only the leader serves: `leader.py INDEX IP FOLDER CHANGES`.

The nodes share one file in FOLDER. CHANGES has the numbers of writes after which the next node leads, such as `1,9`.
"""

import fcntl
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

INDEX, IP, FOLDER, CHANGES = sys.argv[1:]


def execute(key: str, value: str) -> tuple[int, str]:
    """Writes a value, or reads if it is empty. Returns status and body."""
    with Path(FOLDER, "writes").open("a+") as log:
        fcntl.flock(log, fcntl.LOCK_EX)
        log.seek(0)
        writes = [line.split() for line in log]

        leader = 1 + sum(len(writes) >= int(change) for change in CHANGES.split(","))
        if leader != int(INDEX):
            return 307, "not the leader; found: false"
        if value:
            print(key, value, file=log)
            return 204, ""
        values = [written for name, written in writes if name == key]
        return (200, values[-1]) if values else (404, "found: false")


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    wbufsize = -1

    def do_GET(self) -> None:
        self.respond(*execute(self.path, ""))

    def do_PUT(self) -> None:
        value = self.rfile.read(int(self.headers["Content-Length"]))
        self.respond(*execute(self.path, value.decode()))

    def respond(self, status: int, body: str) -> None:
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body.encode())


Path(FOLDER, f"n{INDEX}").write_text(IP)
ThreadingHTTPServer((IP, 8001), Handler).serve_forever()

"""A correct store whose followers redirect to the last node: `redirecting.py NAME IP PEER_IP... FOLDER`.

A follower applies a write before it redirects, as a leader does that was just replaced. All nodes share
the file `writes` in FOLDER, which has the node, the key and the new value of each write.
"""

import fcntl
import json
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

NAME, IP, *_, LEADER_IP, FOLDER = sys.argv[1:]


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    wbufsize = -1

    def do_GET(self) -> None:
        """Responds with the previous value. The headers `New` and `Expected` make it a write or a cas."""
        key = self.path.lstrip("/")
        with Path(FOLDER, "writes").open("a+") as log:
            fcntl.flock(log, fcntl.LOCK_EX)
            log.seek(0)
            previous = {name: value for _, name, value in map(str.split, log)}.get(key)
            if "New" in self.headers and self.headers["Expected"] in (None, previous):
                print(NAME, key, self.headers["New"], file=log)

        body = json.dumps({key: previous} if IP == LEADER_IP else {}).encode()
        self.send_response(200 if IP == LEADER_IP else 307)
        self.send_header("Location", f"http://{LEADER_IP}:7000{self.path}")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


ThreadingHTTPServer((IP, 8001), Handler).serve_forever()

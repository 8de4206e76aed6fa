"""Programs that use the counter: `app.py MODE IP COUNTER_IP`. Each keeps its connections until they fail.

The modes `pool` and `slow` pass each request on. The others are workers, which differ in what they do after an error.
"""

import http.server
import socket
import sys
import time

mode, ip, counter = sys.argv[1:]
# Requests during one fault cannot use up the whole pool.
size = 6 if mode == "pool" else 1
held = []
warm_at = 0.0


def ask(line: bytes) -> None:
    if not held:
        held.extend(socket.create_connection((counter, 8001), timeout=10) for _ in range(size))
    try:
        held[0].sendall(line)
        if held[0].recv(100) != line:
            raise ConnectionError("closed")
    except OSError:
        held.pop(0).close()
        raise


class Front(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        global warm_at
        try:
            ask(b"echo\n")
        except OSError:
            # It has its database again, and still refuses for a while.
            warm_at = time.monotonic() + 1.5 if mode == "slow" else 0
            self.send_error(500)
            return
        self.send_response(200 if time.monotonic() >= warm_at else 503)
        self.end_headers()


def work() -> None:
    last_success = time.monotonic()
    while True:
        try:
            ask(b"echo\n")
            last_success = time.monotonic()
            with open("alive", "w"):
                pass
        except OSError:
            if mode == "stuck":
                time.sleep(3600)
            if mode == "gives-up" and time.monotonic() > last_success + 4:
                sys.exit("no database")
            if mode == "backs-off" and time.monotonic() > last_success + 10:
                time.sleep(18)
        time.sleep(0.05)


if mode in ("pool", "slow"):
    http.server.HTTPServer((ip, 8000), Front).serve_forever()
print("ready", flush=True)
work()

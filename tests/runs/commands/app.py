"""Programs that use the counter: `app.py MODE IP COUNTER_IP`. Each keeps its connections until they fail.

The modes `pool`, `slow` and `polls` pass each request on; the last one also has a poller. The others are workers,
which differ in what they do after an error.
"""

import contextlib
import http.server
import socket
import sys
import threading
import time

mode, ip, counter = sys.argv[1:]
# Requests during one fault cannot use up the whole pool.
size = 6 if mode in ("pool", "polls") else 1
held = []
warm_at = 0.0
polled = threading.Event()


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


def poll() -> None:
    while True:
        with contextlib.suppress(OSError), socket.create_connection((counter, 8001), timeout=10) as own:
            while own.send(b"echo\n") and own.recv(100):
                polled.set()
                time.sleep(0.01)
        time.sleep(0.01)


class Front(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        global warm_at
        try:
            ask(b"echo\n")
        except OSError:
            # It responds after a whole round trip of the poller.
            if mode == "polls":
                for _ in range(3):
                    polled.clear()
                    polled.wait(10)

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
            if mode == "exits-late":
                time.sleep(8)
                sys.exit("no connection within the timeout")
            if mode == "backs-off" and time.monotonic() > last_success + 10:
                time.sleep(18)
        time.sleep(0.05)


if mode == "polls":
    threading.Thread(target=poll, daemon=True).start()
if mode in ("pool", "slow", "polls"):
    http.server.HTTPServer((ip, 8000), Front).serve_forever()
print("ready", flush=True)
work()

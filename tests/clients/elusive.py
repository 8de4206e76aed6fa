"""A set on one node, with switches that keep faults from reaching it: elusive.py IP PORT DATA [SWITCH...]."""

import ctypes
import json
import os
import resource
import signal
import socketserver
import subprocess
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler
from pathlib import Path

IP, PORT, DATA, *SWITCHES = sys.argv[1:]
RECORD_BYTES = 16
FILES = 600
DYING_S = 1.5


def supervise() -> None:
    """Reads the time, and keeps the server running in a session of its own."""
    command = [sys.executable, *(word for word in sys.argv if word != "supervised")]
    server = subprocess.Popen(command, start_new_session=True)
    while True:
        time.time()
        time.sleep(0.02)
        if server.poll() is not None and "no-respawn" not in SWITCHES:
            server = subprocess.Popen(command, start_new_session=True)


def start_helper_without_clock() -> None:
    """As in another root directory, the helper does not find the file with the clocks of its node."""
    clock = Path(DATA).with_name("clock")
    hidden = clock.rename(clock.with_name("hidden"))
    helper = subprocess.Popen(["cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
    assert helper.stdin and helper.stdout
    helper.stdin.write(b"\n")
    helper.stdout.readline()
    hidden.rename(clock)
    threading.Thread(target=helper.wait, daemon=True).start()


def replace_store() -> None:
    """Copies the file, and syncs everything but its new name."""
    global store
    copy = os.open(Path(DATA, "wal.new"), os.O_RDWR | os.O_CREAT | os.O_TRUNC | os.O_APPEND, 0o600)
    os.write(copy, b"".join(added))
    os.fsync(copy)
    Path(DATA, "wal.new").replace(Path(DATA, "wal.log"))
    os.close(store)
    store = copy


def read_time() -> None:
    while True:
        time.time()
        time.sleep(0.01)


def die_after_limit() -> None:
    usual = resource.getrlimit(resource.RLIMIT_DATA)
    while resource.getrlimit(resource.RLIMIT_DATA) == usual:
        time.sleep(0.01)
    while resource.getrlimit(resource.RLIMIT_DATA) != usual:
        time.sleep(0.01)
    time.sleep(DYING_S)
    print("fatal error: out of memory", flush=True)
    os._exit(2)


def use_unusual_calls() -> None:
    if "many-files" in SWITCHES:
        for number in range(FILES):
            Path(DATA, f"segment-{number}").write_text("header")
    if "attributes" in SWITCHES:
        os.setxattr(DATA, "user.id", b"1")
        assert os.getxattr(DATA, "user.id") == b"1"
        assert os.listxattr(DATA) == ["user.id"]
        os.removexattr(DATA, "user.id")
        assert not os.listxattr(DATA)
    if "tmpfile" in SWITCHES and Path(DATA, "server.pid").exists():
        os.open(DATA, os.O_TMPFILE | os.O_RDWR)


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def answer(self, body: bytes) -> None:
        # `send_response` would read the time.
        self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%b" % (len(body), body))

    def do_GET(self) -> None:
        with lock:
            records = os.pread(store, os.fstat(store).st_size, 0).replace(b"\0", b" ")
        if "renames" not in SWITCHES:
            save(store)
        self.answer(json.dumps([int(word) for word in records.split()]).encode())

    def do_POST(self) -> None:
        value = self.rfile.read(int(self.headers["Content-Length"]))
        if "renames" in SWITCHES:
            with lock:
                added.append(value.rjust(RECORD_BYTES))
                replace_store()
        else:
            os.write(store, value.rjust(RECORD_BYTES))
            save(store)
        if "request-log" in SWITCHES:
            with Path(DATA, "requests.txt").open("a") as log:
                log.write("add\n")
        self.answer(b"")


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True
    request_queue_size = 512

    def handle_error(self, request: object, client_address: object) -> None:
        """Faults break connections."""


if "supervised" in SWITCHES:
    supervise()
if "exits-after-pause" in SWITCHES and not Path(DATA, "started").exists():
    Path(DATA, "started").touch()
    signal.signal(signal.SIGCONT, lambda *_: os._exit(1))
if "worker-fails-assertion" in SWITCHES:
    lines = b"kv: kv.c:7: put: Assertion `index' failed.\nworker 7 was sent SIGABRT\n"
    signal.signal(signal.SIGCONT, lambda *_: os.write(sys.stderr.fileno(), lines))
if "clockless-helper" in SWITCHES:
    start_helper_without_clock()
if "reads-time" in SWITCHES:
    threading.Thread(target=read_time, daemon=True).start()
if "dies-slowly" in SWITCHES:
    threading.Thread(target=die_after_limit, daemon=True).start()

use_unusual_calls()
Path(DATA, "server.pid").write_text(str(os.getpid()))
Path(DATA, "started").write_text("yes")

folder = "." if "beside" in SWITCHES else ".." if "shared" in SWITCHES else DATA
store = os.open(Path(folder, "wal.log"), os.O_RDWR | os.O_CREAT | os.O_APPEND, 0o600)
added = [os.pread(store, os.fstat(store).st_size, 0)]
lock = threading.Lock()
save = ctypes.CDLL(None).syncfs if "syncfs" in SWITCHES else os.fsync
Server((IP, int(PORT)), Handler).serve_forever()

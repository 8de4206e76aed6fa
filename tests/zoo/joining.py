"""A store whose nodes join the first one. It keeps its own state in its working directory.

A cluster is a folder that its nodes share, and the leader is the node that has locked a file in it. Like many real
stores, a node without data creates a cluster unless it is told to join one, and options must precede the address.
"""

import fcntl
import getopt
import os
import sys
import tempfile
import threading
import time
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from socketserver import ThreadingTCPServer

GIVEN, (NAME, IP) = getopt.getopt(sys.argv[1:], "", ["join=", "wait", "bootstrap"])
OPTIONS = dict(GIVEN)
BUG = os.environ.get("BUG")
SHARED = Path(Path("shared.conf").read_text())
OWN = Path("cluster")
# Lets reads and writes overlap also on an idle machine.
DELAY_S = 0.04


def save(path: Path, text: str) -> None:
    with path.open("w") as file:
        file.write(text)
        file.flush()
        os.fsync(file)


def create() -> None:
    cluster = tempfile.mkdtemp(prefix="cluster-", dir=SHARED)
    Path(cluster, f"member-{NAME}").touch()
    Path(cluster, "terms").touch()
    save(OWN, cluster)


def join(ip: str) -> None:
    connection = HTTPConnection(ip, 8001)
    connection.request("POST", f"/add/{NAME}")
    save(OWN, connection.getresponse().read().decode())


class Node:
    lock: int | None = None
    abstains_until = 0.0
    lags_until = 0.0

    def members(self, cluster: Path) -> str:
        if BUG == "stale-list" and NAME == "n1" and time.monotonic() < self.lags_until:
            return "n1 n2 n3"
        return " ".join(member.name for member in cluster.glob("member-*"))

    def status(self, cluster: Path) -> str:
        if self.lock is None and time.monotonic() > self.abstains_until:
            terms = os.open(cluster / "terms", os.O_WRONLY | os.O_APPEND)
            try:
                if BUG != "all-lead":
                    fcntl.flock(terms, fcntl.LOCK_EX | fcntl.LOCK_NB)
                os.write(terms, b".")
                self.lock = terms
            except BlockingIOError:
                os.close(terms)

        term = 1 if BUG == "one-term" else (cluster / "terms").stat().st_size
        return f"leader={NAME if self.lock else '?'} term={term} applied=1"

    def respond(self, path: list[str]) -> str | None:
        match path:
            case ["init"]:
                create()
            case ["join", ip]:
                join(ip)
            case _ if not OWN.exists():
                return "term=0 applied=0"
            case _:
                return self.serve(Path(OWN.read_text()), path)
        return "OK"

    def serve(self, cluster: Path, path: list[str]) -> str | None:
        match path:
            case ["status"]:
                return self.status(cluster)
            case ["members"]:
                return self.members(cluster)
            case ["add", name]:
                (cluster / f"member-{name}").touch()
                return str(cluster)
            case ["remove", name]:
                (cluster / f"member-{name}").unlink()
                self.lags_until = time.monotonic() + 2
            case ["announce", name]:
                (SHARED / f"announced-{name}").touch()
                return self.serve(cluster, ["add", name])
            case ["resign"] if self.lock:
                os.close(self.lock)
                self.lock = None
                self.abstains_until = time.monotonic() + 1
            case ["kv", key] if (cluster / key).exists():
                return (cluster / key).read_text()
            case ["kv", key, value]:
                save(Path("last-write"), value)
                (cluster / NAME).write_text(value)
                (cluster / NAME).rename(cluster / key)
            case _:
                return None
        return "OK"


class Handler(BaseHTTPRequestHandler):
    node = Node()
    mutex = threading.Lock()
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self) -> None:
        if self.path.startswith("/kv/"):
            time.sleep(DELAY_S)
        with self.mutex:
            response = self.node.respond(self.path.split("/")[1:])
        self.send_response_only(404 if response is None else 200)
        self.send_header("Content-Length", str(len(response or "")))
        self.end_headers()
        self.wfile.write((response or "").encode())

    def do_POST(self) -> None:
        self.do_GET()


print("started with", sorted(OPTIONS), os.environ.get("TOKEN"), flush=True)
if OWN.exists():
    assert not {"--join", "--bootstrap"} & OPTIONS.keys(), "this node has data"
elif "--join" in OPTIONS and BUG != "no-join":
    join(OPTIONS["--join"])
elif "--wait" not in OPTIONS:
    create()
ThreadingTCPServer.allow_reuse_address = True
ThreadingTCPServer.request_queue_size = 128
ThreadingTCPServer((IP, 8001), Handler).serve_forever()

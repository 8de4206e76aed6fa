"""A replicated key-value store with switches for the habits and bugs of other people's servers.

Usage: store.py INDEX IP PEERS --data=FOLDER [--OPTION=VALUE...]

Registers are linearizable by the algorithm of Attiya, Bar-Noy and Dolev (1995): every operation asks a majority
for the newest version, and then stores a version on a majority. So safety does not depend on the leader, which only
decides who serves clients. It is the node with the lowest number that was heard from lately.

Tests start it hundreds of times, so it does without `asyncio` and `argparse`, which load slowly.
"""

import contextlib
import faulthandler
import json
import os
import signal
import socket
import sys
import time
from collections.abc import Callable
from queue import Empty, SimpleQueue
from threading import Lock, Thread

CLIENT_PORT = 8001
PEER_PORT = 8002
HEARTBEAT_S = 0.08
SILENCE_S = 0.25
TIMEOUT_S = 0.5
STALL_AT_REQUEST = 40
FOREVER_S = 3600

# A counter, a random number that separates concurrent writers, and the value.
type Version = tuple[int, int, str]
ABSENT: Version = (0, 0, "")

# Each option with its default.
OPTIONS = {
    "--data": ".",
    "--followers": "serve",  # or `refuse`, or `redirect`
    "--responses": "status",  # or `always-200`
    "--start": "direct",  # or `supervised`
    "--log": "",  # a file that every start empties
    "--announce": "no",  # or `yes`: prints a line when the node begins to lead
    "--delay": "0",  # seconds before every response
    "--stall": "0",  # seconds without any response, once
    "--bug": "none",
}
BUGS = {
    "none": "correct",
    "amnesia": "does not read its journal after a restart",
    "split-brain": "goes on alone, and empty, when a peer falls silent",
    "wall-clock": "does the same when its clock jumps",
    "no-fsync": "never syncs its journal",
    "error-line": "logs an error, but only before its first restart",
    "broken-follower": "as a follower, returns only errors after a restart",
    "hung-follower": "as a follower, stops responding to clients after some requests, or a restart",
    "hung-restart": "never listens after a restart",
    "stores-nothing": "acknowledges writes, and never returns a value",
    "slow-replay": "finds no key for the first reads after a restart",
}


def spawn(function: Callable[..., object], *arguments: object) -> None:
    Thread(target=function, args=arguments, daemon=True).start()


def accept(listener: socket.socket, serve: Callable[[socket.socket], None]) -> None:
    def until_closed(connection: socket.socket) -> None:
        with connection, contextlib.suppress(OSError, EOFError):
            serve(connection)

    while True:
        spawn(until_closed, listener.accept()[0])


def receive(connection: socket.socket, end: bytes) -> bytes:
    """The other side sends nothing more until it has a response."""
    message = b""
    while not message.endswith(end):
        if not (part := connection.recv(65536)):
            raise EOFError
        message += part
    return message


class Peer:
    """The connection to another node. It has one open request at a time, and sends heartbeats while there is none."""

    def __init__(self, ip: str) -> None:
        self.ip = ip
        self.connection: socket.socket | None = None
        self.heard = 0.0
        # A deadline, a message, and where to put the response.
        self.requests: SimpleQueue[tuple[float, bytes, SimpleQueue[Version | None]]] = SimpleQueue()

    def is_live(self) -> bool:
        return time.monotonic() - self.heard < SILENCE_S

    def exchange(self, message: bytes) -> Version | None:
        try:
            if not self.connection:
                self.connection = socket.socket()
                self.connection.settimeout(TIMEOUT_S)
                self.connection.connect((self.ip, PEER_PORT))
            self.connection.sendall(message)
            newest: Version = tuple(json.loads(receive(self.connection, b"\n")))
        except OSError, EOFError:
            if self.connection:
                self.connection.close()
            self.connection = None
            return None

        self.heard = time.monotonic()
        return newest

    def work(self) -> None:
        while True:
            try:
                deadline, message, responses = self.requests.get(timeout=HEARTBEAT_S)
            except Empty:
                self.exchange(encode("", ABSENT))
            else:
                responses.put(self.exchange(message) if time.monotonic() < deadline else None)


def encode(key: str, version: Version) -> bytes:
    return json.dumps([key, version]).encode() + b"\n"


class Node:
    def __init__(self, index: int, ips: list[str], options: dict[str, str]) -> None:
        self.index = index
        self.options = options
        self.bug = options["--bug"]
        self.peers = {number: Peer(ip) for number, ip in enumerate(ips, 1) if number != index}
        self.is_alone = False
        self.requests = 0
        self.has_load = False
        self.stalled_until = 0.0

        # For the versions and the journal.
        self.lock = Lock()
        self.path = f"{options['--data']}/journal"
        self.was_restarted = os.path.exists(self.path)
        self.versions: dict[str, Version] = {}
        if self.was_restarted and self.bug != "amnesia":
            self.replay()
        self.journal = os.open(self.path, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644)

    def replay(self) -> None:
        with open(self.path, "rb") as journal:
            for line in journal:
                # A power failure may tear the last record, or replace it and its leading newline with zeros.
                with contextlib.suppress(ValueError):
                    key, version = json.loads(line.partition(b"\0")[0])
                    self.versions[key] = tuple(version)

    def compact(self) -> None:
        with self.lock:
            os.close(self.journal)
            self.journal = os.open(f"{self.path}.new", os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o644)
            os.write(self.journal, "\n".join(map(json.dumps, self.versions.items())).encode())
            os.fsync(self.journal)
            os.rename(f"{self.path}.new", self.path)

    def store(self, key: str, version: Version) -> Version:
        """Keeps a version if it is newer than the present one, and returns the newer of the two."""
        with self.lock:
            if version > self.versions.get(key, ABSENT):
                os.write(self.journal, b"\n" + json.dumps([key, version]).encode())
                if self.bug != "no-fsync":
                    os.fsync(self.journal)
                self.versions[key] = version
            return self.versions.get(key, ABSENT)

    def serve_peer(self, connection: socket.socket) -> None:
        while True:
            key, version = json.loads(receive(connection, b"\n"))
            connection.sendall(json.dumps(self.store(key, tuple(version))).encode() + b"\n")

    def store_on_majority(self, key: str, version: Version) -> list[Version]:
        """Returns the newest version of each node of the majority."""
        responses: SimpleQueue[Version | None] = SimpleQueue()
        request = (time.monotonic() + TIMEOUT_S, encode(key, version), responses)
        for peer in self.peers.values():
            peer.requests.put(request)

        versions = [self.store(key, version)]
        unanswered = len(self.peers)
        while 2 * len(versions) <= len(self.peers) + 1:
            if not unanswered:
                raise TimeoutError
            unanswered -= 1
            if newest := responses.get():
                versions.append(newest)
        return versions

    def leader(self) -> int:
        return min([self.index, *(number for number, peer in self.peers.items() if peer.is_live())])

    def watch(self) -> None:
        offset = time.time() - time.monotonic()
        leads = False
        while True:
            led, leads = leads, self.leader() == self.index
            if self.options["--announce"] == "yes" and leads and not led:
                print("became leader", flush=True)

            has_jumped = abs(time.time() - time.monotonic() - offset) > 1
            has_lost_peer = any(peer.heard and not peer.is_live() for peer in self.peers.values())
            self.is_alone |= self.bug == "wall-clock" and has_jumped
            self.is_alone |= self.bug == "split-brain" and has_lost_peer
            time.sleep(HEARTBEAT_S)

    def respond(self, key: str, value: str) -> tuple[int, str]:
        """Writes a value, or reads if it is empty."""
        self.requests += 1
        self.has_load |= bool(value) and not key.startswith("shakedown")

        # Before the load, shakedown learns how followers refuse. A late heartbeat must not let them serve then.
        is_fixed = self.options["--followers"] != "serve" and not self.has_load and not self.was_restarted
        leader = min([self.index, *self.peers]) if is_fixed else self.leader()
        is_follower = leader != self.index

        if key == "compact":
            self.compact()
            return 200, "compacted"
        if self.is_alone or self.bug == "stores-nothing":
            return (200 if value else 404), ""
        if self.bug == "slow-replay" and self.was_restarted and self.requests < 30:
            return (500, "replaying") if value else (404, "")
        if self.bug == "hung-follower" and is_follower and (self.requests > 20 or self.was_restarted):
            time.sleep(FOREVER_S)
        if self.bug == "broken-follower" and is_follower and self.was_restarted:
            return 503, "cannot open the store"

        if is_follower and self.options["--followers"] == "refuse":
            return 503, f"not the leader for {key}; try n{leader}"
        if is_follower and self.options["--followers"] == "redirect":
            return 307, f"http://{self.peers[leader].ip}:{CLIENT_PORT}/{key}"

        try:
            versions = self.store_on_majority(key, ABSENT)
            version = max(versions)
            if value:
                version = (version[0] + 1, int.from_bytes(os.urandom(7)), value)
            if version != min(versions):
                self.store_on_majority(key, version)
        except TimeoutError:
            return 504, "no majority"
        return (404 if version == ABSENT else 200), version[2]

    def delay_response(self) -> None:
        if not self.stalled_until and self.requests >= STALL_AT_REQUEST:
            self.stalled_until = time.monotonic() + float(self.options["--stall"])
        time.sleep(float(self.options["--delay"]) + max(0, self.stalled_until - time.monotonic()))

    def serve_client(self, connection: socket.socket) -> None:
        while True:
            path = receive(connection, b"\r\n\r\n").split()[1].decode()
            key, _, value = path[1:].partition("=")
            status, body = self.respond(key, value)
            self.delay_response()

            if self.options["--responses"] == "always-200":
                # As Go prints a struct: with all fields, also those that mean nothing.
                found = status == 200
                body = json.dumps({"found": found, "value": body * found, "error": body * (not found)})
                status = 200
            connection.sendall(f"HTTP/1.1 {status} -\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())


def serve(node: Node, ip: str) -> None:
    if log := node.options["--log"]:
        has_error = node.bug == "error-line" and not node.was_restarted
        with open(log, "w") as file:
            file.write("ERROR wrong checksum\n" if has_error else "started\n")
    if node.bug == "hung-restart" and node.was_restarted:
        time.sleep(FOREVER_S)

    spawn(accept, socket.create_server((ip, PEER_PORT)), node.serve_peer)
    for peer in node.peers.values():
        spawn(peer.work)
    spawn(accept, socket.create_server((ip, CLIENT_PORT)), node.serve_client)
    node.watch()


def supervise() -> None:
    server = os.posix_spawn(sys.executable, [sys.executable, "-S", *sys.argv, "--start=direct"], os.environ)
    while os.waitpid(server, os.WNOHANG) == (0, 0):
        # It reads the clock itself, which must not count as evidence of a clock fault.
        time.sleep(HEARTBEAT_S - time.time() % HEARTBEAT_S)
    sys.exit(1)


def main() -> None:
    index, ip, peers, *switches = sys.argv[1:]
    options = OPTIONS | {name: value for name, value in (switch.split("=") for switch in switches)}
    if options.keys() != OPTIONS.keys() or options["--bug"] not in BUGS:
        sys.exit(f"error: unknown switches in {switches}")

    if options["--start"] == "supervised":
        supervise()
    faulthandler.register(signal.SIGUSR1)
    serve(Node(int(index), peers.split(","), options), ip)


if __name__ == "__main__":
    main()

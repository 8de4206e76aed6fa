"""A replicated key-value store with switches for the habits and bugs of other people's servers.

Registers are linearizable by the algorithm of Attiya, Bar-Noy and Dolev (1995): every operation asks a majority
for the newest version, and then stores a version on a majority. So safety does not depend on the leader, which only
decides who serves clients. It is the node with the lowest number that was heard from lately.
"""

import argparse
import asyncio
import contextlib
import faulthandler
import json
import os
import random
import signal
import subprocess
import sys
import time
from pathlib import Path

CLIENT_PORT = 8001
PEER_PORT = 8002
HEARTBEAT_S = 0.05
SILENCE_S = 0.25
TIMEOUT_S = 0.5
STALL_AT_REQUEST = 40

# A counter, a random number that separates concurrent writers, and the value.
Version = tuple[int, int, str]
ABSENT: Version = (0, 0, "")

BUGS = {
    "none": "correct",
    "amnesia": "does not read its journal after a restart",
    "split-brain": "goes on alone, and empty, when a peer falls silent",
    "wall-clock": "does the same when its clock jumps",
    "no-fsync": "never syncs its journal",
    "error-line": "logs an error, but only before its first restart",
    "broken-follower": "as a follower, returns only errors after a restart",
    "hung-follower": "as a follower, stops responding to clients after some requests, or a restart",
    "stores-nothing": "acknowledges writes, and never returns a value",
    "slow-replay": "finds no key for the first reads after a restart",
}


class Node:
    def __init__(self, options: argparse.Namespace) -> None:
        self.options = options
        self.bug: str = options.bug
        self.peers: dict[int, str] = dict(enumerate(options.peers.split(","), 1))
        self.idle: dict[int, list[tuple[asyncio.StreamReader, asyncio.StreamWriter]]] = {}
        self.heard: dict[int, float] = {}
        self.is_alone = False
        self.requests = 0
        self.stalled_until = 0.0

        path = Path(options.data) / "journal"
        self.was_restarted = path.exists()
        self.versions: dict[str, Version] = {}
        if self.was_restarted and self.bug != "amnesia":
            self.replay(path)
        self.journal = path.open("ab", buffering=0)

    def replay(self, path: Path) -> None:
        for line in path.read_bytes().splitlines():
            # A power failure may tear the last record.
            with contextlib.suppress(ValueError):
                key, version = json.loads(line)
                self.versions[key] = tuple(version)

    def compact(self) -> None:
        path = Path(self.options.data) / "journal.new"
        self.journal = path.open("wb", buffering=0)
        self.journal.write("\n".join(map(json.dumps, self.versions.items())).encode())
        os.fsync(self.journal.fileno())
        path.replace(path.with_suffix(""))

    def store(self, key: str, version: Version) -> Version:
        """Keeps a version if it is newer than the present one, and returns the newer of the two."""
        if version > self.versions.get(key, ABSENT):
            self.journal.write(b"\n" + json.dumps([key, version]).encode())
            if self.bug != "no-fsync":
                os.fsync(self.journal.fileno())
            self.versions[key] = version
        return self.versions.get(key, ABSENT)

    async def serve_peer(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer), contextlib.suppress(OSError, EOFError):
            while True:
                key, version = json.loads(await reader.readuntil())
                writer.write(json.dumps(self.store(key, tuple(version))).encode() + b"\n")

    async def store_on(self, peer: int, key: str, version: Version) -> Version | None:
        if peer == self.options.index:
            return self.store(key, version)

        idle = self.idle.setdefault(peer, [])
        with contextlib.suppress(OSError, EOFError), contextlib.ExitStack() as on_error:
            async with asyncio.timeout(TIMEOUT_S):
                reader, writer = idle.pop() if idle else await asyncio.open_connection(self.peers[peer], PEER_PORT)
                on_error.callback(writer.close)
                writer.write(json.dumps([key, version]).encode() + b"\n")
                newest: Version = tuple(json.loads(await reader.readuntil()))

            on_error.pop_all()
            idle.append((reader, writer))
            self.heard[peer] = time.monotonic()
            return newest

        # The other connections to this peer are probably broken too.
        while idle:
            idle.pop()[1].close()
        return None

    async def store_on_majority(self, key: str, version: Version) -> Version:
        versions = []
        for response in asyncio.as_completed([self.store_on(peer, key, version) for peer in self.peers]):
            if newest := await response:
                versions.append(newest)
            if 2 * len(versions) > len(self.peers):
                return max(versions)
        raise TimeoutError

    async def send_heartbeats(self, peer: int) -> None:
        while True:
            await self.store_on(peer, "", ABSENT)
            await asyncio.sleep(HEARTBEAT_S)

    def live_peers(self) -> list[int]:
        return [peer for peer, heard in self.heard.items() if time.monotonic() - heard < SILENCE_S]

    def leader(self) -> int:
        return int(min([self.options.index, *self.live_peers()]))

    async def watch(self) -> None:
        offset = time.time() - time.monotonic()
        leads = False
        while True:
            led, leads = leads, self.leader() == self.options.index
            if self.options.announce and leads and not led:
                print("became leader", flush=True)

            has_jumped = abs(time.time() - time.monotonic() - offset) > 1
            self.is_alone |= self.bug == "wall-clock" and has_jumped
            self.is_alone |= self.bug == "split-brain" and len(self.live_peers()) < len(self.heard)
            await asyncio.sleep(HEARTBEAT_S)

    async def respond(self, key: str, value: str) -> tuple[int, str]:
        """Writes a value, or reads if it is empty."""
        self.requests += 1
        leader = self.leader()
        is_follower = leader != self.options.index

        if key == "compact":
            self.compact()
            return 200, "compacted"
        if self.is_alone or self.bug == "stores-nothing":
            return (200 if value else 404), ""
        if self.bug == "slow-replay" and self.was_restarted and self.requests < 30:
            return (500, "replaying") if value else (404, "")
        if self.bug == "hung-follower" and is_follower and (self.requests > 20 or self.was_restarted):
            await asyncio.sleep(3600)
        if self.bug == "broken-follower" and is_follower and self.was_restarted:
            return 503, "cannot open the store"

        if is_follower and self.options.followers == "refuse":
            return 503, f"not the leader for {key}; try n{leader}"
        if is_follower and self.options.followers == "redirect":
            return 307, f"http://{self.peers[leader]}:{CLIENT_PORT}/{key}"

        try:
            version = await self.store_on_majority(key, ABSENT)
            if value:
                version = (version[0] + 1, random.getrandbits(60), value)
            await self.store_on_majority(key, version)
        except TimeoutError:
            return 504, "no majority"
        return (404 if version == ABSENT else 200), version[2]

    async def delay_response(self) -> None:
        if self.options.stall and not self.stalled_until and self.requests >= STALL_AT_REQUEST:
            self.stalled_until = time.monotonic() + self.options.stall

        if delay := self.options.delay + max(0, self.stalled_until - time.monotonic()):
            await asyncio.sleep(delay)

    async def serve_client(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer), contextlib.suppress(OSError, EOFError):
            while True:
                path = (await reader.readuntil(b"\r\n\r\n")).split()[1].decode()
                key, _, value = path[1:].partition("=")
                status, body = await self.respond(key, value)
                await self.delay_response()

                if self.options.responses == "always-200":
                    # As Go prints a struct: with all fields, also those that mean nothing.
                    found = status == 200
                    body = json.dumps({"found": found, "value": body * found, "error": body * (not found)})
                    status = 200
                writer.write(f"HTTP/1.1 {status} -\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())


async def serve(options: argparse.Namespace) -> None:
    node = Node(options)
    if options.log != "none":
        has_error = node.bug == "error-line" and not node.was_restarted
        Path(options.log).write_text("ERROR wrong checksum\n" if has_error else "started\n")

    await asyncio.start_server(node.serve_peer, options.ip, PEER_PORT)
    await asyncio.start_server(node.serve_client, options.ip, CLIENT_PORT)
    await asyncio.gather(node.watch(), *map(node.send_heartbeats, node.peers))


def supervise() -> None:
    server = subprocess.Popen([sys.executable, *sys.argv, "--start=direct"])
    while server.poll() is None:
        # It reads the clock itself, which must not count as evidence of a clock fault.
        time.sleep(HEARTBEAT_S - time.time() % HEARTBEAT_S)
    sys.exit(1)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("index", type=int)
    parser.add_argument("ip")
    parser.add_argument("peers")
    parser.add_argument("--data", required=True)
    parser.add_argument("--followers", choices=["serve", "refuse", "redirect"], default="serve")
    parser.add_argument("--responses", choices=["status", "always-200"], default="status")
    parser.add_argument("--start", choices=["direct", "supervised"], default="direct")
    parser.add_argument("--log", default="none", help="a file that every start empties")
    parser.add_argument("--announce", action="store_true", help="prints a line when the node begins to lead")
    parser.add_argument("--delay", type=float, default=0, help="seconds before every response")
    parser.add_argument("--stall", type=float, default=0, help="seconds without any response, once")
    parser.add_argument("--bug", choices=BUGS, default="none", help=str(BUGS))
    options = parser.parse_args()

    if options.start == "supervised":
        supervise()
    faulthandler.register(signal.SIGUSR1)
    asyncio.run(serve(options))


if __name__ == "__main__":
    main()

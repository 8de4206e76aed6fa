"""A primary with replicas that answer reads from their own data: sequentially consistent, and not linearizable.

The first node orders all writes in its log, and the others copy it. A node acknowledges a write when it has applied it.
"""

import argparse
import asyncio
import contextlib
from pathlib import Path

CLIENT_PORT = 8001
PEER_PORT = 8002
# Long enough for stale reads also when a busy machine slows the clients.
POLL_S = 1.0
TIMEOUT_S = 0.5

BUGS = {
    "none": "correct",
    "early-ack": "a replica acknowledges a write before it has applied it",
}


class Node:
    def __init__(self, options: argparse.Namespace) -> None:
        self.options = options
        self.primary: str = options.peers.split(",")[0]
        self.copying = asyncio.Lock()
        self.connection: tuple[asyncio.StreamReader, asyncio.StreamWriter] | None = None

        path = Path(options.data) / "log"
        self.file = path.open("ab", buffering=0)
        # A kill can tear the last entry, which then lacks its newline.
        self.file.truncate(path.read_bytes().rfind(b"\n") + 1)
        self.log = path.read_text().split()
        self.values = dict(entry.split("=") for entry in self.log)

    def append(self, entries: list[str]) -> None:
        self.file.write("".join(f"{entry}\n" for entry in entries).encode())
        self.log += entries
        self.values |= dict(entry.split("=") for entry in entries)

    async def serve_replica(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer), contextlib.suppress(OSError, EOFError):
            while True:
                length, *entries = (await reader.readuntil()).decode().split()
                self.append(entries)
                writer.write(" ".join(self.log[int(length) :]).encode() + b"\n")

    async def copy(self, entry: str = "") -> bool:
        """Sends a write to the primary, if there is one, and applies the entries that this node lacks."""
        with contextlib.suppress(OSError, EOFError), contextlib.ExitStack() as on_error:
            async with asyncio.timeout(TIMEOUT_S), self.copying:
                reader, writer = self.connection or await asyncio.open_connection(self.primary, PEER_PORT, limit=2**24)
                self.connection = None
                on_error.callback(writer.close)
                writer.write(f"{len(self.log)} {entry}\n".encode())
                entries = (await reader.readuntil()).decode().split()

                on_error.pop_all()
                self.connection = reader, writer
                if not (entry and self.options.bug == "early-ack"):
                    self.append(entries)
                return True
        return False

    async def respond(self, request: str) -> tuple[int, str]:
        if "=" not in request:
            return (200, self.values[request]) if request in self.values else (404, "")
        if self.options.index == 1:
            self.append([request])
            return 200, ""

        # Status 500 leaves the outcome open, so the client goes on as a new process.
        is_written = self.options.writes == "forward" and await self.copy(request)
        return (200 if is_written else 500), ""

    async def serve_client(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer), contextlib.suppress(OSError, EOFError):
            while True:
                path = (await reader.readuntil(b"\r\n\r\n")).split()[1].decode()
                status, body = await self.respond(path[1:])
                await asyncio.sleep(self.options.delay)
                writer.write(f"HTTP/1.1 {status} -\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())


async def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("index", type=int)
    parser.add_argument("ip")
    parser.add_argument("peers")
    parser.add_argument("--data", required=True)
    parser.add_argument("--writes", choices=["forward", "error"], default="forward", help="what replicas do")
    parser.add_argument("--delay", type=float, default=0, help="seconds before every response")
    parser.add_argument("--bug", choices=BUGS, default="none", help=str(BUGS))
    options = parser.parse_args()

    node = Node(options)
    await asyncio.start_server(node.serve_replica, options.ip, PEER_PORT)
    await asyncio.start_server(node.serve_client, options.ip, CLIENT_PORT)
    while True:
        if options.index > 1:
            await node.copy()
        await asyncio.sleep(POLL_S)


if __name__ == "__main__":
    asyncio.run(main())

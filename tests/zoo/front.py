"""A role without data in front of `store.py`: it passes each connection on."""

import asyncio
import contextlib
import sys

PORT = 8000
CHUNK_BYTES = 4096


async def copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with contextlib.closing(writer), contextlib.suppress(OSError):
        while chunk := await reader.read(CHUNK_BYTES):
            writer.write(chunk)


async def serve(ip: str, store: tuple[str, int]) -> None:
    async def relay(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer), contextlib.suppress(OSError):
            from_store, to_store = await asyncio.open_connection(*store)
            await asyncio.gather(copy(reader, to_store), copy(from_store, writer))

    server = await asyncio.start_server(relay, ip, PORT)
    await server.serve_forever()


def main() -> None:
    ip, store_ips, store_port = sys.argv[1:]
    asyncio.run(serve(ip, (store_ips.split(",")[0], int(store_port))))


if __name__ == "__main__":
    main()

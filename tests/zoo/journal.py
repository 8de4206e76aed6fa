"""A key-value store on one journal, with switches for the storage habits and bugs of other people's servers.

Usage: journal.py IP DATA [SWITCH...]

Without switches it survives every crash. A sweep starts it hundreds of times, so it imports only modules that
load quickly.
"""

import ctypes
import fcntl
import mmap
import os
import select
import signal
import socket
import sys
import time
import zlib

PORT = 8001
# Longer than a sector, so that every record can be torn.
RECORD_BYTES = 700
MAPPED_BYTES = 8 << 20
# More than the kernel sends to FUSE at once.
BLOCK_BYTES = 3 << 19
LATE_S = 0.02
BATCH_S = 0.04
# More than a sweep allows a start at first.
SLOW_START_S = 3
WARM_UP_S = 4
REFUSALS = 20
RACE = __file__ + ".race"

HABITS = {
    "rolls-back": "saves every third write, takes it back, and reports that it failed",
    "identity": "refuses to start if its path, its address or the metadata of its files have changed",
    "formatted": "refuses to start without the file `format`, which it does not write itself",
    "table": "hides its data until `/create` was requested",
    "syncfs": "saves its journal with `syncfs`",
    "mapped": "writes its journal through a shared mapping",
    "mapped-counter": "counts writes in a mapped file that it never reads",
    "counter-beside": "counts writes in its working directory",
    "blocks": "appends a large block at each start, and refuses to start with a part of one",
    "refuses-torn": "refuses to start if its last record is incomplete",
    "slow-recovery": "starts slowly after an unfinished compaction",
    "single-instance": "locks its own program",
    "copy-elsewhere": "recovers from a copy of its journal beside its program",
    "data-beside": "keeps all files in its working directory",
    "bypass": "writes to the folder behind the simulated disk",
    "flood": "writes 600 MiB in a compaction",
    "batches": "collects requests for a while, so that reads and writes overlap also on an idle machine",
    "warms-up": "accepts one write, and then none for a while",
    "refuses-in-words": "answers its first writes after a restart with `200 not leader`, and others with `200 stored`",
    "absent-is-error": "answers a read of an absent key with the status 500",
    "sold-out": "refuses every write after a crash with the status 409",
}
BUGS = {
    "aborts-worker": "loses a worker to SIGABRT at each start, without any fault that could have made it late",
    "late-write": "acknowledges a write before it is in the journal",
    "buffered": "writes its journal only at an orderly stop",
    "late-fsync": "acknowledges a write before it is synced",
    "dirty-read": "lets three of four writes time out, and serves them from memory until the fourth saves them",
    "no-directory-fsync": "does not sync the name of a compacted journal",
    "removes-first": "removes its journal before the compacted one has the name",
    "keeps-torn": "appends after an incomplete record, where the next start stops reading",
    "fragile-format": "writes the file `format` in place at its first start",
    "drops-table": "removes its table during a compaction",
    "third-start": "ignores its journal after two orderly stops",
    "segv-in-recovery": "dies of SIGSEGV at the first start after a crash",
    "segv-in-worker": "loses a worker by SIGSEGV after a crash, and serves on",
    "rare-damage": "once leaves a file after a crash with which it never starts again",
    "locked-shard": "fails every write of the keys that end with an even digit after a crash",
    "busy": "fails every third write, with the error of `locked-shard`",
    "read-only": "fails every write after a crash",
    "dead-after-compaction": "fails every request after an unfinished compaction",
    "prints-error": "prints an error after a crash, and does not flush it",
}


def read(path: str) -> bytes:
    if not os.path.exists(path):
        return b""
    with open(path, "rb") as file:
        return file.read()


def save(path: str, data: bytes, flags: int = os.O_TRUNC) -> None:
    file = os.open(path, os.O_WRONLY | os.O_CREAT | flags, 0o600)
    os.write(file, data)
    os.fsync(file)
    os.close(file)


def sync(path: str) -> None:
    file = os.open(path, os.O_RDONLY)
    os.fsync(file)
    os.close(file)


def map_file(path: str, length: int) -> mmap.mmap:
    with open(path, "a+b") as file:
        file.truncate(length)
        return mmap.mmap(file.fileno(), length)


def record(key: str, value: str) -> bytes:
    body = f"{key}={value}".encode().ljust(RECORD_BYTES - 4)
    return zlib.crc32(body).to_bytes(4) + body


def check_identity(ip: str) -> None:
    def describe(folder: str) -> bytes:
        old, link, new = (os.stat(f"{folder}/{name}") for name in ["old", "link", "new"])
        has_hole = new.st_blocks * 512 < new.st_size
        relations = [old.st_ino == link.st_ino, old.st_mtime_ns < new.st_mtime_ns]
        return repr([os.getcwd(), ip, old.st_uid, old.st_mode, has_hole, relations]).encode()

    if not os.path.exists("identity"):
        draft = f"draft-{os.getpid()}"
        os.mkdir(draft)

        # The newer file is created first, and comes first by name.
        save(f"{draft}/new", b"new")
        save(f"{draft}/old", b"old")
        os.chmod(f"{draft}/old", 0o440)
        os.link(f"{draft}/old", f"{draft}/link")
        time.sleep(LATE_S)
        os.truncate(f"{draft}/new", MAPPED_BYTES)
        sync(f"{draft}/new")

        save(f"{draft}/description", describe(draft))
        sync(draft)
        os.rename(draft, "identity")

    if read("identity/description") != describe("identity"):
        sys.exit(f"error: the identity has changed to {describe('identity')!r}")


def end_worker(number: signal.Signals) -> None:
    """Logs it in the words of gunicorn."""
    worker = os.fork()
    if worker == 0:
        os.kill(os.getpid(), number)
    status = os.waitpid(worker, 0)[1]
    print(f"Worker (pid:{worker}) was sent {signal.Signals(os.WTERMSIG(status)).name}!", file=sys.stderr)


def misbehave_after_crash(switches: set[str]) -> bool:
    """Returns whether the last process ended without an orderly stop. Only these bugs need to know."""
    after_crash = {"segv-in-recovery", "segv-in-worker", "read-only", "locked-shard", "sold-out", "prints-error", "rare-damage"}
    if not switches & after_crash:
        return False

    has_crashed = os.path.exists("running")
    if has_crashed and "segv-in-recovery" in switches:
        os.remove("running")
        os.kill(os.getpid(), signal.SIGSEGV)
    if has_crashed and "segv-in-worker" in switches:
        end_worker(signal.SIGSEGV)
    if os.path.exists("broken"):
        sys.exit("error: the data is unusable")
    # A file outside the data stands for a race that no second attempt wins. Only a crash state has `compacted`.
    if has_crashed and "rare-damage" in switches and os.path.exists("compacted") and not os.path.exists(RACE):
        save(RACE, b"")
        save("broken", b"")
    if has_crashed and "prints-error" in switches:
        print("ERROR the index is damaged")

    save("running", b"")
    return has_crashed


class Store:
    """Its files are in the current directory. `home` is the working directory of the node."""

    def __init__(self, switches: set[str], home: str) -> None:
        self.switches = switches
        self.home = home
        self.copy = f"{__file__}.copy"
        self.values: dict[str, str] = {}
        self.length = 0
        self.writes = 0
        self.unwritten = b""
        self.is_late = False
        self.refusals = REFUSALS if os.path.exists("journal") else 0

        # These bugs end at the first restart, so that only a recorded state shows them, and no second crash.
        if os.path.exists("journal"):
            self.switches -= {"late-write", "late-fsync", "dirty-read"}

        self.is_cold = "warms-up" in switches and not os.path.exists("journal")
        self.warm_at = 0.0

        self.has_crashed = misbehave_after_crash(switches)
        self.is_dead = "dead-after-compaction" in switches and os.path.exists("compacted")
        self.check_files()
        self.journal = os.open("journal", os.O_RDWR | os.O_CREAT, 0o600)
        self.recover()
        self.mapping = map_file("journal", MAPPED_BYTES) if "mapped" in switches else None
        self.counter = map_file("counter", 8) if "mapped-counter" in switches else None

        # A killed process may have left unsynced changes, which clients are about to see.
        os.fsync(self.journal)
        sync(".")

    def check_files(self) -> None:
        if "fragile-format" in self.switches and not os.path.exists("format"):
            save("format", b"1")
        if self.switches & {"formatted", "fragile-format"} and not read("format"):
            sys.exit("error: unknown format")

        if "blocks" in self.switches:
            if len(read("blocks")) % BLOCK_BYTES:
                sys.exit("error: incomplete block")
            save("blocks", b"x" * BLOCK_BYTES, os.O_APPEND)

        if os.path.exists("compacted"):
            if not os.path.exists("journal"):
                sys.exit("error: the journal is missing")
            if "slow-recovery" in self.switches:
                time.sleep(SLOW_START_S)
            os.remove("compacted")

    def recover(self) -> None:
        data = read(self.copy if "copy-elsewhere" in self.switches else "journal")
        if len(read("stops")) >= 2:
            data = b""

        while body := data[self.length + 4 : self.length + RECORD_BYTES]:
            if not data.startswith(zlib.crc32(body).to_bytes(4), self.length):
                break
            key, _, value = body.decode().rstrip().partition("=")
            self.values[key] = value
            self.length += RECORD_BYTES

        if self.length == len(data):
            return
        if "refuses-torn" in self.switches:
            sys.exit(f"error: incomplete record at {self.length}")
        if "keeps-torn" in self.switches:
            self.length = len(data)
        os.ftruncate(self.journal, self.length)

    def append(self) -> None:
        if self.mapping:
            self.mapping[self.length : self.length + len(self.unwritten)] = self.unwritten
        else:
            os.pwrite(self.journal, self.unwritten, self.length)
        if "copy-elsewhere" in self.switches:
            save(self.copy, self.unwritten, os.O_APPEND)

        self.length += len(self.unwritten)
        self.unwritten = b""

    def commit(self) -> None:
        self.append()
        if "syncfs" in self.switches:
            ctypes.CDLL(None).syncfs(self.journal)
        else:
            # An `fsync` would save the name of the journal too.
            os.fdatasync(self.journal)
        self.is_late = False

    def count_write(self) -> None:
        self.writes += 1
        if self.counter:
            self.counter[:] = self.writes.to_bytes(8)
        if "counter-beside" in self.switches:
            save(f"{self.home}/counter", self.writes.to_bytes(8))

    def write(self, key: str, value: str) -> int:
        if self.has_crashed and "read-only" in self.switches:
            return 500
        if self.has_crashed and "locked-shard" in self.switches and key[-1] in "02468":
            return 500
        if self.has_crashed and "sold-out" in self.switches:
            return 409
        if time.monotonic() < self.warm_at:
            return 503
        if self.is_cold and not self.writes:
            self.warm_at = time.monotonic() + WARM_UP_S

        self.count_write()
        if "busy" in self.switches and self.writes % 3 == 0:
            return 500
        self.unwritten += record(key, value)

        if "rolls-back" in self.switches and self.writes % 3 == 0:
            self.commit()
            self.length -= RECORD_BYTES
            os.ftruncate(self.journal, self.length)
            os.fsync(self.journal)
            return 503

        self.values[key] = value
        if "dirty-read" in self.switches and self.writes % 4 != 1:
            return 504

        self.is_late = bool(self.switches & {"late-write", "late-fsync"})
        if "late-fsync" in self.switches:
            self.append()
        if not self.is_late and "buffered" not in self.switches:
            self.commit()
        return 200

    def compact(self) -> None:
        data = b"".join(record(key, value) for key, value in self.values.items())
        save("compacted", data)
        if "removes-first" in self.switches:
            os.remove("journal")
        os.rename("compacted", "journal")
        if "no-directory-fsync" not in self.switches:
            sync(".")

        os.close(self.journal)
        self.journal = os.open("journal", os.O_RDWR)
        self.length = len(data)

        if "drops-table" in self.switches:
            os.remove("table")
            save("table", b"")
        if "flood" in self.switches:
            for _ in range((600 << 20) // BLOCK_BYTES):
                save("flood", bytes(BLOCK_BYTES), 0)

    def respond(self, path: str) -> tuple[int, str]:
        if self.is_dead:
            return 500, ""

        key, _, value = path.partition("=")
        if key == "compact":
            self.compact()
            return 200, ""
        if key == "create":
            save("table", b"")
            sync(".")
            return 200, ""

        if "table" in self.switches and not os.path.exists("table"):
            return 404, ""
        if value and "refuses-in-words" in self.switches:
            if self.refusals:
                self.refusals -= 1
                return 200, "not leader"
            return self.write(key, value), "stored"
        if value:
            return self.write(key, value), ""
        if key in self.values:
            return 200, self.values[key]
        return (500 if "absent-is-error" in self.switches else 404), ""

    def stop(self) -> None:
        self.commit()
        if os.path.exists("running"):
            os.remove("running")
        if "third-start" in self.switches:
            save("stops", b"x", os.O_APPEND)
        if "bypass" in self.switches:
            save(f"{self.home}/disk/unseen", b"x")


def answer(store: Store, client: socket.socket) -> bool:
    """Returns whether the connection is still open."""
    request = b""
    try:
        while not request.endswith(b"\r\n\r\n"):
            if not (part := client.recv(4096)):
                return False
            request += part

        status, body = store.respond(request.split()[1].decode()[1:])
        client.sendall(f"HTTP/1.1 {status} -\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
    except ConnectionError:
        return False
    return True


def serve(store: Store, ip: str) -> None:
    # The signal ends the loop between two requests, so that an orderly stop shows none of the bugs of a kill.
    stopped, stopper = socket.socketpair()
    stopper.setblocking(False)
    signal.set_wakeup_fd(stopper.fileno())
    signal.signal(signal.SIGTERM, lambda *_: None)

    listener = socket.create_server((ip, PORT))
    sockets = [stopped, listener]
    print("serving")

    while stopped not in (readable := select.select(sockets, [], [])[0]):
        for ready in readable:
            if ready is listener:
                sockets.append(listener.accept()[0])
            elif not answer(store, ready):
                sockets.remove(ready)
                ready.close()

            if store.is_late:
                time.sleep(LATE_S)
                store.commit()
        if "batches" in store.switches:
            time.sleep(BATCH_S)
    store.stop()


def main() -> None:
    ip, data, *switches = sys.argv[1:]
    if unknown := set(switches) - HABITS.keys() - BUGS.keys():
        sys.exit(f"error: unknown switches {unknown}")

    home = os.getcwd()
    os.chdir(home if "data-beside" in switches else data)
    if "single-instance" in switches:
        fcntl.flock(os.open(__file__, os.O_RDONLY), fcntl.LOCK_EX | fcntl.LOCK_NB)
    if "aborts-worker" in switches:
        end_worker(signal.SIGABRT)
    if "identity" in switches:
        check_identity(ip)
    serve(Store(set(switches), home), ip)


if __name__ == "__main__":
    main()

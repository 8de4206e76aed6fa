"""Starts the member of etcd and the Patroni of a node, which starts PostgreSQL. The node ends when one of them ends."""

import os
import signal
import socket
import subprocess
import sys
import time
from pathlib import Path
from threading import Event

PATRONI, CONFIGURATION, NAME, IP, ADVERTISED, DATA, MEMBERS = sys.argv[1:]
ETCD = {
    "name": NAME,
    "data-dir": DATA,
    "listen-peer-urls": f"http://{IP}:2380",
    "initial-advertise-peer-urls": f"http://{ADVERTISED}:2380",
    "listen-client-urls": f"http://{IP}:2379",
    "advertise-client-urls": f"http://{ADVERTISED}:2379",
    "initial-cluster": MEMBERS,
}


def has_started() -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((IP, 8008)) == 0


# Debian has the programs of PostgreSQL in a folder for each version.
versions = sorted(Path("/usr/lib/postgresql").glob("*/bin"), key=lambda path: int(path.parent.name))
os.environ["PATH"] = os.pathsep.join([*map(str, reversed(versions)), os.environ["PATH"]])
# SIGTERM reaches all processes of a node. This one waits for the others.
terminated = Event()
signal.signal(signal.SIGTERM, lambda *_: terminated.set())
etcd = subprocess.Popen(["etcd", *(f"--{name}={value}" for name, value in ETCD.items())])
patroni = subprocess.Popen([PATRONI, CONFIGURATION])
# Patroni can exit if etcd has no quorum while it starts. It is started again, as systemd does. A later exit is a crash.
while not has_started():
    time.sleep(0.2)
    if terminated.is_set():
        break
    if etcd.poll() is not None:
        sys.exit(etcd.returncode)
    if patroni.poll() is not None:
        patroni = subprocess.Popen([PATRONI, CONFIGURATION])
_, status = os.wait()
sys.exit(os.waitstatus_to_exitcode(status))

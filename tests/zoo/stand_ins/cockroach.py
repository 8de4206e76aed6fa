#!/usr/bin/env python3
"""Stands in for the commands `start`, `init`, `sql` and `version` of `cockroach`, with a single PostgreSQL server."""

import argparse
import os
import subprocess
import sys
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

PROGRAMS = next(Path("/usr/lib/postgresql").glob("*/bin"))
SETTINGS = [
    "--unix_socket_directories=",
    "--max_connections=200",
    "--deadlock_timeout=20ms",
    "--dynamic_shared_memory_type=mmap",
    "--log_min_messages=fatal",
]

# What the operation `compact` uses.
INTERNALS = """
create schema crdb_internal;
create view crdb_internal.kv_store_status as select 1 as node_id, 1 as store_id;
create function crdb_internal.node_id() returns int as 'select 1' language sql;
create function crdb_internal.compact_engine_span(int, int, bytea, bytea) returns void as 'checkpoint' language sql;
"""
ALLOW_INTERNALS = "&allow_unsafe_internals=true"


def require_variable(name: str, value: str) -> None:
    if os.environ.get(name) != value:
        sys.exit(f"error: reports to the vendor are on: {name} is not {value!r}")


def database_url(address: str, database: str) -> str:
    return f"postgresql://root@{address}/{database}"


def psql(url: str, *arguments: str) -> int:
    return subprocess.call(
        [PROGRAMS / "psql", "--quiet", "--no-align", "--tuples-only", "--set=ON_ERROR_STOP=1", *arguments, url]
    )


def serve_health(http_address: str, sql_address: str) -> None:
    class Health(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            # A node is not ready before `init`, which creates this database.
            is_ready = psql(database_url(sql_address, "defaultdb"), "--command=") == 0
            self.send_response_only(HTTPStatus.OK if is_ready else HTTPStatus.SERVICE_UNAVAILABLE)
            self.end_headers()

    ip, port = http_address.split(":")
    ThreadingHTTPServer((ip, int(port)), Health).serve_forever()


def start(options: argparse.Namespace) -> int:
    require_variable("COCKROACH_SKIP_ENABLING_DIAGNOSTIC_REPORTING", "true")
    if os.fork() == 0:
        serve_health(options.http_addr, options.listen_addr)

    ip, port = options.listen_addr.split(":")
    store = dict(field.split("=") for field in options.store.split(","))
    server = ["/opt/twin/postgres.sh", str(PROGRAMS / "postgres"), store["path"], os.devnull, "-h", ip, "-p", port, *SETTINGS]

    # PostgreSQL refuses to run as root, which is the only account of the container.
    os.execvp("unshare", ["unshare", "--map-user=nobody", "--map-group=nobody", *server])


def init(options: argparse.Namespace) -> int:
    commands = ["create database defaultdb", r"\connect defaultdb", INTERNALS]
    return psql(database_url(options.host, "postgres"), *(f"--command={command}" for command in commands))


def sql(options: argparse.Namespace) -> int:
    url = options.url or database_url(options.host, options.database)
    source = f"--file={options.file}" if options.file else f"--command={options.execute}"
    if "crdb_internal" in source and ALLOW_INTERNALS not in url:
        sys.exit("error: crdb_internal needs the connection parameter allow_unsafe_internals")
    return psql(url.replace(ALLOW_INTERNALS, ""), source)


def main() -> None:
    commands = {"start": start, "init": init, "sql": sql}
    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False)
    parser.add_argument("command", choices=[*commands, "version"])
    for name in ["listen-addr", "http-addr", "store", "host", "database", "url", "file", "execute"]:
        parser.add_argument(f"--{name}")
    options, _ = parser.parse_known_args()

    require_variable("COCKROACH_CRASH_REPORTS", "")
    if options.command == "version":
        print("PostgreSQL as a stand-in for CockroachDB")
    else:
        sys.exit(commands[options.command](options))


if __name__ == "__main__":
    main()

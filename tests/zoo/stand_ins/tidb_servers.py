#!/usr/bin/env python3
"""Stands in for `pd-server`, `tikv-server` or `tidb-server`, depending on the name of its file.

The first two only listen. `tidb-server` is MariaDB with its own data, so a cluster can have only one.
"""

import argparse
import os
import sys
import tomllib
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path


class Status(BaseHTTPRequestHandler):
    """Responds to every request with the number of stores, for which `init.py` asks."""

    def do_GET(self) -> None:
        self.send_response_only(HTTPStatus.OK)
        self.end_headers()
        self.wfile.write(b'{"count": 1}')


def serve_status(address: str) -> None:
    ip, port = address.split(":")
    ThreadingHTTPServer((ip, int(port)), Status).serve_forever()


def require_no_telemetry(section: dict[str, object]) -> None:
    if section.get("enable-telemetry") is not False:
        sys.exit("error: reports to the vendor are on: the file of --config lacks `enable-telemetry = false`")


def start_mariadb(options: argparse.Namespace) -> None:
    if os.fork() == 0:
        serve_status(f"{options.status_host}:{options.status}")

    # TiDB has no data directory. This folder of the node also survives a kill.
    os.makedirs(options.temp_dir, exist_ok=True)

    script = "/opt/twin/mariadb.sh"
    addresses = [f"--bind-address={options.host}", f"--port={options.P}", f"--socket={options.socket}"]
    os.execv(script, [script, "mariadbd", options.temp_dir, *addresses, "--skip-name-resolve", "--skip-grant-tables"])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False)
    parser.add_argument("-V", action="version", version="MariaDB as a stand-in for TiDB")
    parser.add_argument("--config", type=Path, required=True)
    for name in ["--client-urls", "--addr", "--host", "-P", "--socket", "--status-host", "--status", "--temp-dir"]:
        parser.add_argument(name)
    options, _ = parser.parse_known_args()
    configuration = tomllib.loads(options.config.read_text())

    match Path(__file__).name:
        case "pd-server":
            require_no_telemetry(configuration.get("dashboard", {}))
            serve_status(options.client_urls.removeprefix("http://"))
        case "tikv-server":
            serve_status(options.addr)
        case _:
            require_no_telemetry(configuration)
            start_mariadb(options)


if __name__ == "__main__":
    main()

"""Starts a server that can be had here in place of one that cannot, at the addresses of that one's configuration.

    stand_in.py kafka LIBS redpanda.yaml          the first word is a folder beside this one

The folder says how its server is configured and started.
"""

import os
import sys
import tomllib
from pathlib import Path
from typing import Any

import yaml


def redpanda(configuration: dict[str, Any]) -> dict[str, Any]:
    """What Redpanda reads of its configuration. Its nodes are numbered in the order of `seed_servers`."""
    node = configuration["redpanda"]
    count_start(Path("starts"), node.get("crash_loop_limit", 5))
    return {
        "index": node["node_id"],
        "ip": node["rpc_server"]["address"],
        "port": node["kafka_api"][0]["port"],
        "data": node["data_directory"],
        "advertised": node["advertised_rpc_api"]["address"],
        "peers": [seed["host"]["address"] for seed in node["seed_servers"]],
    }


def count_start(file: Path, limit: int | None) -> None:
    """Redpanda refuses to start after too many unclean ends. Here every end counts as one, because runs kill nodes."""
    starts = int(file.read_text()) if file.exists() else 0
    if limit is not None and starts > limit:
        sys.exit(f"Crash loop detected: {starts} unclean ends, and crash_loop_limit is {limit}")
    file.write_text(str(starts + 1))


def scylla(configuration: dict[str, Any]) -> dict[str, Any]:
    """What ScyllaDB reads of its configuration."""
    seeds = configuration["seed_provider"][0]["parameters"][0]["seeds"]
    return {
        "ip": configuration["listen_address"],
        "advertised": configuration["broadcast_address"],
        "port": configuration["native_transport_port"],
        "data": configuration["workdir"],
        "peers": seeds.split(","),
    }


def fill(text: str, values: dict[str, Any]) -> str:
    for name, value in values.items():
        text = text.replace("{" + name + "}", str(value))
    return text


def main(name: str, server: str, file: Path) -> None:
    folder = Path(__file__).resolve().parent.parent / name
    description = tomllib.loads((folder / f"{name}.toml").read_text())
    configuration = yaml.safe_load(file.read_text())
    node = redpanda(configuration) if "redpanda" in configuration else scylla(configuration)
    each = description["peers"]["each"]
    peers = [fill(each, {"peer.index": i, "peer.ip": ip}) for i, ip in enumerate(node["peers"], start=1)]
    values = {f"value.{key}": value for key, value in description["values"].items()}
    values |= node | {"peers": ",".join(peers), "peers.count": len(peers), "dir": file.parent, "server": server}
    for target, template in description["files"].items():
        (file.parent / target).write_text(fill((folder / template).read_text(), values))
    command = [fill(word, values) for word in description["command"]]
    command[0] = str(folder / command[0]) if command[0].startswith("./") else command[0]
    os.execvp(command[0], command)


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2], Path(sys.argv[3]))

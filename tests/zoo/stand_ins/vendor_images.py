"""Builds stand-ins for the images of vendors, with their paths, account, working directory, volume and kind of entrypoint.

The server in each is that of the system's `twin.toml`, so a run shows nothing about the vendor's own server. A stand-in
exits with an error if reports to the vendor are not switched off. Kafka and Cassandra come from `shakedown install`.
"""

import os
import subprocess
import sys
import tempfile
import tomllib
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[3] / "examples/images"))

from build import SERVICE_ID, Image, Layer, base, installed, main, postgres, python, unavailable

HERE = Path(__file__).resolve().parent
SYSTEMS = HERE.parents[2] / "targets/systems"
PACKAGES = Path(os.environ.get("XDG_DATA_HOME") or Path.home() / ".local/share", "shakedown")

# The folder in an image for what the vendor's image does not have.
TWIN = "/opt/twin"


@dataclass
class VendorImage(Image):
    user: str = ""

    def config(self) -> dict[str, object]:
        return super().config() | {"User": self.user}


def common_layers(account: str = "nobody") -> list[Layer]:
    tools = base(account)
    tools.programs("dirname", "grep", "sed", "tail")
    return [tools, python().layers[-1]]


def java_twin(system: str, twin: str) -> Layer:
    """Java, the server `twin`, and `stand_in.py`, which starts that server from the configuration of `system`."""
    libraries = PACKAGES / twin / "libs"
    if not libraries.is_dir():
        unavailable(f"{libraries} is missing; run `shakedown install {twin}`")

    layer = Layer()
    layer.copy(libraries, f"{TWIN}/libs")
    layer.copy(SYSTEMS / twin, f"{TWIN}/{twin}", without=("__pycache__",))
    layer.copy(SYSTEMS / "shared/stand_in.py", f"{TWIN}/shared/stand_in.py")

    java = installed("java").resolve()
    home = java.parents[1]
    layer.copy(home, str(home), without=("jmods", "docs", "man", "src.zip"))
    layer.libraries_of(java, home / "lib/server/libjvm.so")
    layer.link("/usr/bin/java", str(java))

    requirements = tomllib.loads((SYSTEMS / system / "twin.toml").read_text())["python"]
    yaml = next(name for name in requirements if name.startswith("PyYAML"))
    with tempfile.TemporaryDirectory() as packages:
        if subprocess.run([sys.executable, "-m", "pip", "install", "-qq", "--target", packages, yaml]).returncode != 0:
            unavailable(f"pip did not install {yaml}")
        layer.copy(Path(packages, "yaml"), f"{TWIN}/shared/yaml", without=("__pycache__",))
    return layer


def cockroachdb() -> Image:
    entrypoint = "/cockroach/cockroach.sh"
    layer = postgres().layers[-1]
    layer.programs("unshare")
    layer.copy(SYSTEMS / "cockroachdb/postgres.sh", f"{TWIN}/postgres.sh")
    layer.copy(HERE / "cockroach.py", "/cockroach/cockroach")
    layer.copy(HERE / "entrypoint.sh", entrypoint)

    env = {"PATH": "/cockroach:/usr/local/bin:/usr/bin"}
    return VendorImage([*common_layers(), layer], [], [entrypoint], env, workdir="/cockroach/")


def redpanda() -> Image:
    entrypoint = "/entrypoint.sh"
    volume = "/var/lib/redpanda/data"
    layer = java_twin("redpanda", "kafka")
    layer.copy(HERE / "redpanda.sh", "/opt/redpanda/bin/redpanda")
    layer.link("/usr/bin/redpanda", "/opt/redpanda/bin/redpanda")
    layer.copy(HERE / "entrypoint.sh", entrypoint)
    layer.folder(volume, owner=SERVICE_ID)

    return VendorImage([*common_layers("redpanda"), layer], [], [entrypoint], volumes=[volume], user="redpanda")


def scylladb() -> Image:
    entrypoint = "/docker-entrypoint.py"
    volume = "/var/lib/scylla"
    layer = java_twin("scylladb", "cassandra")
    layer.copy(HERE / "scylla.sh", "/opt/scylladb/bin/scylla")
    layer.link("/usr/bin/scylla", "/opt/scylladb/bin/scylla")
    layer.link("/opt/scylladb/python3/bin/python3", "/usr/local/bin/python3")
    layer.copy(HERE / "entrypoint.sh", entrypoint)
    layer.folder(volume, owner=SERVICE_ID)

    env = {"PATH": "/opt/scylladb/python3/bin:/usr/bin:/usr/sbin"}
    return VendorImage([*common_layers("scylla"), layer], [], [entrypoint], env, volumes=[volume], user="scylla:scylla")


def tidb_role(role: str) -> Image:
    """The server is the entrypoint, and is not in PATH."""
    entrypoint = f"/{role}-server"
    layer = Layer()
    layer.copy(HERE / "tidb_servers.py", entrypoint)
    return VendorImage([*common_layers(), layer], [], [entrypoint])


def tidb() -> Image:
    layer = Layer()
    layer.programs("mariadbd", "mariadb-install-db", "my_print_defaults", "resolveip", "uname")
    layer.link("/usr/sbin", "bin")
    layer.copy(SYSTEMS / "tidb/mariadb.sh", f"{TWIN}/mariadb.sh")

    # The name of this folder depends on the release.
    for folder in filter(Path.is_dir, [Path("/usr/share/mysql"), Path("/usr/share/mariadb")]):
        layer.copy(folder, str(folder))

    image = tidb_role("tidb")
    image.layers.append(layer)
    return image


IMAGES: dict[str, Callable[[], Image]] = {
    "cockroachdb": cockroachdb,
    "redpanda": redpanda,
    "scylladb": scylladb,
    "pd": partial(tidb_role, "pd"),
    "tikv": partial(tidb_role, "tikv"),
    "tidb": tidb,
}


if __name__ == "__main__":
    main(IMAGES, __doc__)

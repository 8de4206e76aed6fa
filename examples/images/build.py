#!/usr/bin/env python3
"""Builds container images from the programs that are installed on this machine, without root or an engine.

Each image is an archive as `docker save` writes it. The images of servers behave like the usual ones: a service account
owns the volume, and an entrypoint that starts as root calls `chown` and changes to that account.
"""

import argparse
import hashlib
import io
import json
import os
import platform
import re
import shutil
import subprocess
import sys
import sysconfig
import tarfile
import tempfile
import tomllib
from collections.abc import Callable
from dataclasses import dataclass, field
from fnmatch import fnmatch
from pathlib import Path, PurePosixPath
from typing import NoReturn

HERE = Path(__file__).resolve().parent
EXAMPLES = HERE.parent

# The exit status if this machine lacks a program or a package.
UNAVAILABLE = 3

LOADER_CACHE = Path("/etc/ld.so.cache")
SERVICE_ID = 999
TOOLS = "bash cat chmod chown env find hostname id ls mkdir mv rm setpriv sh sleep sync"
ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}
UNUSED_IN_PYTHON = ("test", "idlelib", "*tkinter*", "ensurepip", "lib2to3", "site-packages", "config-*", "*.opt-?.pyc")


class Layer:
    """Entries and their contents, by their path in the image."""

    def __init__(self) -> None:
        self.entries: dict[str, tuple[tarfile.TarInfo, bytes]] = {}

    def add(self, path: str, kind: bytes, mode: int, content: bytes = b"") -> tarfile.TarInfo:
        parent = str(PurePosixPath(path).parent)
        if parent != "/" and parent not in self.entries:
            self.folder(parent)

        entry = tarfile.TarInfo(path.lstrip("/"))
        entry.type = kind
        entry.mode = mode
        entry.size = len(content)
        self.entries[path] = (entry, content)
        return entry

    def folder(self, path: str, mode: int = 0o755, owner: int = 0) -> None:
        entry = self.add(path, tarfile.DIRTYPE, mode)
        entry.uid = entry.gid = owner

    def link(self, path: str, target: str) -> None:
        self.add(path, tarfile.SYMTYPE, 0o777).linkname = target

    def text(self, path: str, content: str) -> None:
        self.add(path, tarfile.REGTYPE, 0o644, content.encode())

    def copy(self, source: Path, path: str, without: tuple[str, ...] = ()) -> None:
        """Adds a file or a folder, and follows symbolic links. `without` has patterns of names to leave out."""
        if source.is_dir():
            for child in source.iterdir():
                if child.exists() and not any(fnmatch(child.name, pattern) for pattern in without):
                    self.copy(child, f"{path}/{child.name}", without)
            return

        entry = self.add(path, tarfile.REGTYPE, 0o755 if os.access(source, os.X_OK) else 0o644, source.read_bytes())
        # Python uses a compiled module only if its source has the recorded time.
        entry.mtime = int(source.stat().st_mtime)

    def programs(self, *names: str) -> None:
        """Adds programs from PATH to /usr/bin, with their libraries."""
        sources = [installed(name) for name in names]
        for source in sources:
            self.copy(source, f"/usr/bin/{source.name}")
        self.libraries_of(*sources)

    def libraries_of(self, *programs: Path) -> None:
        # `ldd` fails for a static program, which needs nothing.
        listing = subprocess.run(["ldd", *programs], capture_output=True, text=True).stdout
        for library in set(re.findall(r"(/\S+) \(0x", listing)):
            self.copy(Path(library), os.path.normpath(library))

        # Without it, the loader finds no library outside its standard folders.
        if LOADER_CACHE.exists():
            self.copy(LOADER_CACHE, str(LOADER_CACHE))

    def archive(self) -> bytes:
        buffer = io.BytesIO()
        with tarfile.open(fileobj=buffer, mode="w") as archive:
            for _, (entry, content) in sorted(self.entries.items()):
                archive.addfile(entry, io.BytesIO(content))
        return buffer.getvalue()


@dataclass
class Image:
    layers: list[Layer]
    command: list[str]
    entrypoint: list[str] = field(default_factory=list)
    env: dict[str, str] = field(default_factory=dict)
    volumes: list[str] = field(default_factory=list)
    ports: list[int] = field(default_factory=list)
    workdir: str = "/"
    stop_signal: str = "SIGTERM"

    def config(self) -> dict[str, object]:
        env = {"PATH": "/usr/local/bin:/usr/bin", **self.env}
        return {
            "Entrypoint": self.entrypoint,
            "Cmd": self.command,
            "Env": [f"{name}={value}" for name, value in env.items()],
            "Volumes": {path: {} for path in self.volumes},
            "ExposedPorts": {f"{port}/tcp": {} for port in self.ports},
            "WorkingDir": self.workdir,
            "StopSignal": self.stop_signal,
        }

    def save(self, path: Path, tag: str) -> None:
        layers = {sha256(data): data for data in map(Layer.archive, self.layers)}
        files = {f"{digest}/layer.tar": data for digest, data in layers.items()}

        config = {
            "os": "linux",
            "architecture": ARCHITECTURES.get(platform.machine(), platform.machine()),
            "config": self.config(),
            "rootfs": {"type": "layers", "diff_ids": [f"sha256:{digest}" for digest in layers]},
        }
        config_json = json.dumps(config).encode()
        config_name = f"{sha256(config_json)}.json"
        manifest = [{"Config": config_name, "RepoTags": [tag], "Layers": list(files)}]
        files |= {config_name: config_json, "manifest.json": json.dumps(manifest).encode()}

        with tarfile.open(path, "w") as archive:
            for name, data in files.items():
                entry = tarfile.TarInfo(name)
                entry.size = len(data)
                archive.addfile(entry, io.BytesIO(data))


def sha256(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()


def unavailable(reason: str) -> NoReturn:
    print(f"cannot build the image: {reason}", file=sys.stderr)
    sys.exit(UNAVAILABLE)


def installed(program: str) -> Path:
    path = shutil.which(program)
    if path is None:
        unavailable(f"{program} is not in PATH")
    return Path(path)


def base(account: str) -> Layer:
    """A shell, some tools, and a service account."""
    layer = Layer()
    layer.programs(*TOOLS.split())
    layer.link("/bin", "usr/bin")
    layer.folder("/tmp", mode=0o1777)
    layer.folder("/run")
    layer.link("/var/run", "/run")
    layer.text("/etc/passwd", f"root:x:0:0::/root:/bin/sh\n{account}:x:{SERVICE_ID}:{SERVICE_ID}::/tmp:/bin/sh\n")
    layer.text("/etc/group", f"root:x:0:\n{account}:x:{SERVICE_ID}:\n")
    return layer


def server(account: str, layer: Layer, command: list[str], volume: str, ports: list[int]) -> Image:
    layer.folder(volume, mode=0o700, owner=SERVICE_ID)
    layer.copy(HERE / "entrypoint.sh", "/usr/local/bin/entrypoint.sh")
    return Image(
        [base(account), layer],
        command,
        entrypoint=["entrypoint.sh"],
        env={"SERVICE_ACCOUNT": account, "SERVICE_VOLUME": volume},
        volumes=[volume],
        ports=ports,
        workdir=volume,
    )


def etcd() -> Image:
    layer = Layer()
    layer.programs("etcd")
    if shutil.which("etcdctl"):
        layer.programs("etcdctl")
    return server("etcd", layer, ["etcd"], "/data", [2379, 2380])


def redis() -> Image:
    layer = Layer()
    layer.programs("redis-server", "redis-cli")
    return server("redis", layer, ["redis-server", "--protected-mode", "no"], "/data", [6379])


def postgres() -> Image:
    homes = [program.parents[1] for program in Path("/usr/lib/postgresql").glob("*/bin/postgres")]
    if not homes:
        unavailable("PostgreSQL is not in /usr/lib/postgresql")
    home = max(homes, key=lambda home: float(home.name))

    programs = [home / "bin" / name for name in ["postgres", "initdb", "pg_ctl", "pg_isready", "psql"]]
    modules = [home / "lib" / name for name in ["plpgsql.so", "dict_snowball.so", "libpqwalreceiver.so"]]
    layer = Layer()
    for path in [*programs, *modules, Path("/usr/share/postgresql", home.name)]:
        layer.copy(path, str(path), without=("man",))
    layer.libraries_of(*programs, *modules)
    layer.programs("locale")
    layer.folder("/usr/share/zoneinfo")
    layer.folder("/run/postgresql", owner=SERVICE_ID)
    layer.folder("/docker-entrypoint-initdb.d")
    layer.copy(HERE / "init-postgres.sh", "/usr/local/bin/init-postgres.sh")

    volume = "/var/lib/postgresql/data"
    image = server("postgres", layer, ["postgres"], volume, [5432])
    image.entrypoint.append("init-postgres.sh")
    image.env |= {"PATH": f"/usr/local/bin:{home}/bin:/usr/bin", "PGDATA": volume}
    image.stop_signal = "SIGINT"
    return image


def python() -> Image:
    """The interpreter that runs this program, with its standard library. It has no volume and runs as root."""
    interpreter = Path(sys.executable).resolve()
    library = Path(sysconfig.get_path("stdlib")).resolve()

    layer = Layer()
    layer.link("/usr/local/bin/python3", str(interpreter))
    layer.copy(interpreter, str(interpreter))
    layer.copy(library, str(library), without=UNUSED_IN_PYTHON)
    extensions = [Path(path) for path in layer.entries if path.endswith(".so")]
    layer.libraries_of(interpreter, *extensions)

    # Wheels expect these, although the C library has taken over their contents.
    libc = next(Path(path) for path in layer.entries if path.endswith("/libc.so.6"))
    for name in ["libdl.so.2", "libpthread.so.0", "libresolv.so.2", "librt.so.1"]:
        layer.copy(libc.with_name(name), str(libc.with_name(name)))

    return Image([base("app"), layer], ["python3"], env={"PYTHONUNBUFFERED": "1"})


def shop() -> Image:
    """The application of examples/stack, with its packages from pip."""
    stack = EXAMPLES / "stack"
    requirements = tomllib.loads((stack / "stack.toml").read_text())["python"]

    layer = Layer()
    with tempfile.TemporaryDirectory() as packages:
        pip = [sys.executable, "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--root-user-action=ignore"]
        if subprocess.run([*pip, "--target", packages, *requirements]).returncode != 0:
            unavailable(f"pip did not install {', '.join(requirements)}")
        layer.copy(Path(packages), "/opt/packages")
    for name in ["api.py", "backends.py", "worker.py"]:
        layer.copy(stack / name, f"/app/{name}")

    image = python()
    image.layers.append(layer)
    image.env["PYTHONPATH"] = "/opt/packages"
    image.workdir = "/app"
    return image


def shop_tests() -> Image:
    """The test commands of examples/compose."""
    template = "/opt/antithesis/test/v1/orders"
    layer = Layer()
    layer.copy(EXAMPLES / "compose/template", template, without=("__pycache__",))
    layer.copy(EXAMPLES / "test-commands/template/helper_assertions.py", f"{template}/helper_assertions.py")

    image = python()
    image.layers.append(layer)
    return image


IMAGES: dict[str, Callable[[], Image]] = {
    "etcd": etcd,
    "redis": redis,
    "postgres": postgres,
    "python": python,
    "shop": shop,
    "shop-tests": shop_tests,
}


def main(images: dict[str, Callable[[], Image]], description: str | None) -> None:
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("folder", type=Path, help="where to write NAME.tar")
    parser.add_argument("names", nargs="+", choices=images, metavar="NAME", help=", ".join(images))
    arguments = parser.parse_args()

    arguments.folder.mkdir(parents=True, exist_ok=True)
    for name in arguments.names:
        path = arguments.folder / f"{name}.tar"
        images[name]().save(path, f"{name}:local")
        print(path)


if __name__ == "__main__":
    main(IMAGES, __doc__)

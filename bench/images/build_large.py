"""Writes the image of `cargo xtask bench images` into the current folder: `build_large.py MEGABYTES`.

It is the image of Redis from examples/images/build.py, which has to be in PYTHONPATH, and a layer of installed files. The same
image is in plain.tar, gzip.tar and zstd.tar, and its layers are beside them for `tar -x`.
"""

import json
import os
import subprocess
import sys
import tarfile
from pathlib import Path

import build

# Many small files first, and then large ones, as an image of an application has.
SOURCES = ["/usr/include", "/usr/share/perl", "/usr/share/doc", "/usr/bin", "/usr/lib"]
SHARE_OF_EACH_SOURCE = [0.05, 0.05, 0.05, 0.3, 1.0]
LARGEST_FILE_BYTES = 50_000_000


def size(image: build.Image) -> int:
    return sum(entry.size for layer in image.layers for entry, _ in layer.entries.values())


def fill(image: build.Image, total_bytes: int) -> None:
    missing = total_bytes - size(image)
    layer = build.Layer()
    for source, share in zip(SOURCES, SHARE_OF_EACH_SOURCE, strict=True):
        left = min(missing, int(total_bytes * share))
        if left <= 0:
            break

        for path in sorted(Path(source).rglob("*")):
            if path.is_symlink() or not path.is_file() or not os.access(path, os.R_OK):
                continue

            length = path.stat().st_size
            if 0 < length <= min(left, LARGEST_FILE_BYTES):
                layer.copy(path, f"/opt{path}")
                left -= length
                missing -= length
    image.layers.append(layer)


def save_forms() -> None:
    with tarfile.open("saved.tar") as saved:
        files = {name: member.read() for name in saved.getnames() if (member := saved.extractfile(name))}
    [manifest] = json.loads(files["manifest.json"])
    Path(manifest["Config"]).write_bytes(files[manifest["Config"]])

    layers = [f"layer-{number}.tar" for number in range(len(manifest["Layers"]))]
    for layer, name in zip(layers, manifest["Layers"], strict=True):
        Path(layer).write_bytes(files[name])
    subprocess.run(["gzip", "--keep", *layers], check=True)
    subprocess.run(["zstd", "--quiet", *layers], check=True)

    for form, ending in [("plain", ""), ("gzip", ".gz"), ("zstd", ".zst")]:
        names = [layer + ending for layer in layers]
        Path("manifest.json").write_text(json.dumps([manifest | {"Layers": names}]))
        subprocess.run(["tar", "-cf", f"{form}.tar", "manifest.json", manifest["Config"], *names], check=True)


def main() -> None:
    build.installed("zstd")
    image = build.redis()
    fill(image, int(sys.argv[1]) * 1_000_000)
    image.save(Path("saved.tar"), "large:local")
    save_forms()

    entries = sum(len(layer.entries) for layer in image.layers)
    print(f"{size(image) // 1_000_000} MB in {entries:,} entries and {len(image.layers)} layers")


main()

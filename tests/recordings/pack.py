#!/usr/bin/env python3
"""Packs the directory of a run as a recording: without its verdict, its data, and the paths and names of this machine.

Usage: pack.py RUN_DIRECTORY NAME
"""

import gzip
import io
import json
import sys
import tarfile
from pathlib import Path

# What the judge and the reports write, and what neither of them reads.
LEFT_OUT = {"verdict.json", "report.html", "junit.xml", "failure.md", "metrics.json", "written.json", "start.sh", "README.txt"}
LEFT_OUT_FOLDERS = {"plots", "data", "state"}


def is_evidence(name: Path) -> bool:
    is_program = "target" in name.parts and name.suffix == ".py"
    return not is_program and name.name not in LEFT_OUT and LEFT_OUT_FOLDERS.isdisjoint(name.parts)


def replacements(record: dict[str, str]) -> dict[str, str]:
    """Each folder of this machine that the run names, with its substitute. Inner folders come first."""
    run = str(Path(record["report"]).parent)
    folders = {f"{run}.partial": "/run", run: "/run", str(Path(record["target_binary"]).parent): "/bin"}
    if "target_file" in record:
        folders[str(Path(record["target_file"]).parent)] = "/system"
    return dict(sorted(folders.items(), key=lambda pair: -len(pair[0])))


def main() -> None:
    run, name = Path(sys.argv[1]), sys.argv[2]
    record = json.loads((run / "run.json").read_text())
    folders = replacements(record)
    record["environment"] = {}
    record.pop("about", None)

    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        for path in sorted(run.rglob("*")):
            inner = path.relative_to(run)
            if path.is_symlink() or not path.is_file() or not is_evidence(inner):
                continue

            content = json.dumps(record).encode() if inner == Path("run.json") else path.read_bytes()
            if inner.suffix == ".gz":
                inner, content = inner.with_suffix(""), gzip.decompress(content)
            for folder, substitute in folders.items():
                content = content.replace(folder.encode(), substitute.encode())

            entry = tarfile.TarInfo(str(inner))
            entry.size = len(content)
            entry.mode = path.stat().st_mode & 0o755
            archive.addfile(entry, io.BytesIO(content))

    (Path(__file__).parent / "runs" / f"{name}.tar.gz").write_bytes(gzip.compress(packed.getvalue(), mtime=0))


if __name__ == "__main__":
    main()

"""Validates the descriptions and campaigns of the repository against their schemas. It runs in the root of the repository."""

import json
import sys
import tomllib
from pathlib import Path

from jsonschema import Draft7Validator
from jsonschema.exceptions import best_match

TEMPLATES = Path("crates/cli/src/new")
FOLDERS = [
    "bench",
    "crates/cli/src/new",
    "crates/cli/src/reproduce",
    "deploy",
    "examples",
    "targets/systems",
    "tests/zoo",
    "xtask/campaigns",
]

# All other TOML files are validated, so that a misspelled key cannot make a file look like something else.
OTHER_FILES = ["Cargo.toml", "bugs.toml", "pyproject.toml", "tikv.toml"]

# Each file is valid, and is invalid once the key between the asterisks loses its last letter.
MISSPELLINGS = {
    "description": [
        "name = 'a'\n*port* = 1",
        "name = 'a'\nstatus.*leader* = 'a'",
        "name = 'a'\nrole.db.*from* = 'redis'",
        "name = 'a'\nrole.db.*port* = false",
        "name = 'a'\nexisting.*ready* = 'a'",
        "name = 'a'\nsettings.a = { about = 'a', *expect* = 'violation' }",
        "name = 'a'\njoin_request = [{ send = 'POST /', *body* = 'a' }]",
        "name = 'a'\nclient.http.*read* = { send = 'GET /' }",
        "name = 'a'\nclient.http.read = { send = 'GET /', *absent* = 404 }",
        "name = 'a'\nclient.redis.*write* = 'SET'",
        "name = 'a'\nworkload.a.operations = [{ f = 'a', *weight* = 2 }]",
    ],
    "campaign": [
        "*seeds* = 1",
        "cells = [{ *target* = 'raft' }]",
        "known = [{ issue = 'a', cell = 'a', kind = 'a', *until* = 2027-03-01 }]",
    ],
}


def validator(kind: str) -> Draft7Validator:
    schema = json.loads((TEMPLATES / f"{kind}.schema.json").read_text())
    Draft7Validator.check_schema(schema)
    return Draft7Validator(schema)


def problem(schema: Draft7Validator, text: str) -> str | None:
    # JSON has no dates, so editors validate them as strings.
    document = json.loads(json.dumps(tomllib.loads(text), default=str))
    error = best_match(schema.iter_errors(document))
    return None if error is None else f"{error.json_path}: {error.message}"


def files(folder: str) -> list[Path]:
    found = sorted(Path(folder).rglob("*.toml"))
    return [path for path in found if path.name not in OTHER_FILES and "target" not in path.parts]


def read(path: Path) -> str:
    text = path.read_text()
    # `shakedown new --test` replaces this word.
    return text.replace("TEST]", '"make test"]') if path.parent == TEMPLATES else text


def main() -> int:
    schemas = {kind: validator(kind) for kind in MISSPELLINGS}
    counts = dict.fromkeys(schemas, 0)
    problems = [f"{folder}: has no description or campaign" for folder in FOLDERS if not files(folder)]

    for path in (path for folder in FOLDERS for path in files(folder)):
        text = read(path)
        kind = "campaign" if "cells" in tomllib.loads(text) else "description"
        counts[kind] += 1
        if found := problem(schemas[kind], text):
            problems.append(f"{path}: {found}")
    problems += [f"found no {kind}" for kind, count in counts.items() if count == 0]

    for kind, texts in MISSPELLINGS.items():
        for text in texts:
            before, key, after = text.split("*")
            if found := problem(schemas[kind], before + key + after):
                problems.append(f"{text!r} is refused: {found}")
            if not problem(schemas[kind], before + key[:-1] + after):
                problems.append(f"{text!r} is accepted with `{key[:-1]}`")

    for line in problems:
        print(f"schemas: {line}", file=sys.stderr)
    print(f"schemas: {counts['description']} descriptions, {counts['campaign']} campaigns, {len(problems)} problems")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())

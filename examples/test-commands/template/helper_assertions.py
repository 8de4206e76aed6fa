"""Reports assertions as JSON lines. The functions have the signatures of `antithesis.assertions`, which can replace them."""

import json
import os
import sys
from collections.abc import Mapping
from pathlib import Path

# As in the SDKs, a process reports only the first success and the first failure of an assertion.
reported: set[tuple[str, bool]] = set()


def always(condition: bool, message: str, details: Mapping[str, object]) -> None:
    """The condition must hold every time."""
    report("Always", condition, message, details)


def sometimes(condition: bool, message: str, details: Mapping[str, object]) -> None:
    """A thorough test makes the condition hold at least once."""
    report("Sometimes", condition, message, details)


def report(kind: str, condition: bool, message: str, details: Mapping[str, object]) -> None:
    if (message, condition) in reported:
        return
    reported.add((message, condition))

    caller = sys._getframe(2)
    assertion = {
        "id": message,
        "message": message,
        "assert_type": kind.lower(),
        "display_type": kind,
        "must_hit": True,
        "hit": True,
        "condition": condition,
        "location": {
            "file": Path(caller.f_code.co_filename).name,
            "function": caller.f_code.co_name,
            "begin_line": caller.f_lineno,
        },
        "details": details,
    }

    # One write for each line, because other processes may append to the same file.
    with Path(os.environ["ANTITHESIS_OUTPUT_DIR"], "sdk.jsonl").open("ab", buffering=0) as file:
        file.write(json.dumps({"antithesis_assert": assertion}).encode() + b"\n")

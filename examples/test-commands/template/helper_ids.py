"""The client of the server, and the list of identifiers that all commands have received."""

import os
import time
from contextlib import closing
from http.client import HTTPConnection, HTTPException
from pathlib import Path

RECEIVED = Path(os.environ["SHAKEDOWN_STATE"], "received")

REQUEST_TIMEOUT_S = 1
RECOVERY_TIMEOUT_S = 30


def take() -> int | None:
    """A new identifier, or None if the server did not respond."""
    try:
        with closing(HTTPConnection(os.environ["SHAKEDOWN_ADDRESSES"], timeout=REQUEST_TIMEOUT_S)) as connection:
            connection.request("POST", "/")
            body = connection.getresponse().read()
    except OSError, HTTPException:
        return None

    # A response that is cut off within its headers looks like one without a body.
    if not body:
        return None

    identifier = int(body)
    with RECEIVED.open("a") as file:
        file.write(f"{identifier}\n")
    return identifier


def take_with_retries() -> int:
    deadline = time.monotonic() + RECOVERY_TIMEOUT_S
    while (identifier := take()) is None:
        if time.monotonic() > deadline:
            raise SystemExit(f"the server did not respond for {RECOVERY_TIMEOUT_S} s")
        time.sleep(0.1)
    return identifier


def received() -> list[int]:
    # Another command may be writing the last line.
    *lines, _ = RECEIVED.read_text().split("\n")
    return [int(line) for line in lines]

"""The client of the shop, and the list of orders whose payment it has confirmed."""

import json
import random
from contextlib import closing
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import Any, NamedTuple

API_HOSTS = ["api1", "api2"]
API_PORT = 8000
REQUEST_TIMEOUT_S = 2

CONFIRMED = Path("/state/confirmed")


class Statement(NamedTuple):
    charged: list[int]
    shipped: list[int]


def request(method: str, body: str | None = None) -> dict[str, Any] | None:
    """The response of one of the API servers, or None if the request failed."""
    try:
        with closing(HTTPConnection(random.choice(API_HOSTS), API_PORT, timeout=REQUEST_TIMEOUT_S)) as connection:
            connection.request(method, "/orders/alice", body)
            response = connection.getresponse()
            fields: dict[str, Any] = json.load(response)
    except OSError, HTTPException, json.JSONDecodeError:
        return None
    return fields if response.status == HTTPStatus.OK else None


def pay(order: int) -> bool:
    """Whether the shop has confirmed the payment. If not, the order may have been charged or not."""
    if request("POST", str(order)) is None:
        return False

    with CONFIRMED.open("a") as file:
        file.write(f"{order}\n")
    return True


def statement() -> Statement | None:
    response = request("GET")
    return Statement(**response["result"]) if response else None


def confirmed() -> set[int]:
    # Another command may be writing the last line.
    *lines, _ = CONFIRMED.read_text().split("\n")
    return {int(line) for line in lines}

"""The model of a ticket counter and of a price: `model.py NOUN`. The state of both is a number, or None."""

import json
import sys


def step(state: int | None, function: str, argument: int | None) -> tuple[int | None, int | None]:
    """The result of an operation, and the state after it."""
    match function:
        case "ticket":
            number = (state or 0) + 1
            return number, number
        case "reprice":
            return None, argument
        case "price":
            return state, state
    raise ValueError(f"unknown function {function}")


def main() -> None:
    for request in map(json.loads, sys.stdin):
        if "shakedown" in request:
            response = {"shakedown": 1, "object": sys.argv[1], "initial": None}
        else:
            result = step(request["state"], request["f"], request["value"])
            response = {"id": request["id"], "results": [result]}
        print(json.dumps(response), flush=True)


if __name__ == "__main__":
    main()

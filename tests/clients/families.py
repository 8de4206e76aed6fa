"""A client whose store is its own memory, with a lock, identifiers, counters and queues: `families.py FUNCTIONS BUG NODE`."""

import itertools
import json
import sys
from collections import defaultdict, deque
from typing import Any

FUNCTIONS = sys.argv[1].split(",")
BUG = sys.argv[2]

registers: dict[str, int] = {}
sums: dict[str, int] = defaultdict(int)
queues: dict[str, deque[int]] = defaultdict(deque)
holders: dict[str, int] = {}
numbers = itertools.count(1)


def acquire(key: str, holder: int) -> int | bool:
    if key in holders and BUG != "two-holders":
        return False
    holders[key] = holder
    return 1 if BUG == "same-token" else next(numbers)


def generate() -> int:
    number = next(numbers)
    return {"same-id": number // 50, "falling-id": -number}.get(BUG, number)


def perform(function: str, key: str, value: int) -> int | None:
    queue = queues[key]
    match function:
        case "read":
            return registers.get(key)
        case "write":
            registers[key] = value
        case "acquire":
            return acquire(key, value)
        case "release" if BUG != "never-free":
            return holders.pop(key, None) == value
        case "generate":
            return generate()
        case "increment":
            sums[key] += 2 * value if BUG == "double-increment" else value
        case "sum":
            return sums.get(key)
        case "enqueue" | "publish" if f"lost-{function}" != BUG or value % 5:
            queue.append(value)
        case "dequeue" | "receive":
            return queue.popleft() if queue else None
        case "requeue":
            return queue[0] if queue else None
    return None


def fails(operation: dict[str, Any]) -> bool:
    if BUG == "follower" and sys.argv[3] != "n1":
        return True
    # Only the final operations have this holder.
    is_final = operation["f"] == "acquire" and operation["value"] == 2**32 - 1
    return f"no-{operation['f']}" == BUG or (BUG == "no-final-lock" and is_final)


input()
print(json.dumps({"shakedown": 1, "functions": FUNCTIONS, "concurrent": True}), flush=True)
for line in sys.stdin:
    operation = json.loads(line)
    if fails(operation):
        print(json.dumps({"id": operation["id"], "type": "fail", "error": "refused"}), flush=True)
        continue
    result = perform(operation["f"], operation.get("key", ""), operation.get("value", 0))
    print(json.dumps({"id": operation["id"], "type": "ok", "value": result}), flush=True)

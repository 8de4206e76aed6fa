"""A store of registers and counters, and a client program for it with the given bugs.

Usage: mistaken.py serve IP FILE
       mistaken.py BUG,... IP:PORT
"""

import json
import sys
import threading
from contextlib import closing
from http.client import HTTPConnection, HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

PORT = 8001
FUNCTIONS = ["read", "write", "cas", "delete", "increment", "sum"]
# A description has to define these, so they are offered only with a bug in the first.
OWN_FUNCTIONS = ["deposit", "balance"]
READS = {"read", "sum", "balance"}
LOCK = threading.Lock()


def apply(values: dict[str, int], operation: dict[str, Any]) -> object:
    key, value = operation["key"], operation.get("value")
    match operation["f"]:
        case "write":
            values[key] = operation["value"]
        case "delete":
            values.pop(key, None)
        case "increment" | "deposit":
            values[key] = values.get(key, 0) + operation["value"]
        case "cas" if value and values.get(key) == value[0]:
            values[key] = value[1]
            return True
        case "cas":
            return False
        case _:
            return values.get(key)
    return None


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        operation = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        file = Path(sys.argv[3])
        with LOCK:
            values = json.loads(file.read_text()) if file.exists() else {}
            body = json.dumps(apply(values, operation)).encode()
            file.write_text(json.dumps(values))
        self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))


def answer(bug: str, operation: dict[str, Any], timeout_s: float) -> dict[str, object]:
    """A bug is `FUNCTION:repeats`, `FUNCTION:fails`, or the function and the JSON that it returns after an error."""
    mistake = bug.partition(":")[2]
    for _ in range(2 if mistake == "repeats" else 1):
        try:
            with closing(HTTPConnection(sys.argv[2], timeout=timeout_s)) as connection:
                connection.request("POST", "/", json.dumps(operation))
                return {"type": "ok", "value": json.load(connection.getresponse())}
        except OSError, HTTPException:
            continue

    if mistake not in ("", "repeats", "fails"):
        return {"type": "ok", "value": json.loads(mistake)}
    return {"type": "fail" if operation["f"] in READS or mistake == "fails" else "info", "error": "no answer"}


def main() -> None:
    if sys.argv[1] == "serve":
        ThreadingHTTPServer.request_queue_size = 128
        ThreadingHTTPServer((sys.argv[2], PORT), Handler).serve_forever()

    timeout_s = json.loads(sys.stdin.readline())["timeout_ms"] / 1000
    functions = FUNCTIONS + (OWN_FUNCTIONS if OWN_FUNCTIONS[0] in sys.argv[1] else [])
    print(json.dumps({"shakedown": 1, "functions": functions}), flush=True)
    for line in sys.stdin:
        operation = json.loads(line)
        bug = next((bug for bug in sys.argv[1].split(",") if bug.startswith(operation["f"] + ":")), "")
        print(json.dumps({"id": operation["id"], **answer(bug, operation, 0.8 * timeout_s)}), flush=True)


if __name__ == "__main__":
    main()

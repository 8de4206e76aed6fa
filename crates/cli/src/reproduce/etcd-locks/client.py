"""The client program for etcd's lock service, over its JSON gateway. The revision of a lock's key is its fencing token.

client.py IP:PORT
"""

import json
import sys
import threading
from base64 import b64encode
from contextlib import closing, suppress
from http.client import HTTPConnection, HTTPException
from typing import Any

from shakedown_client import NotDone, Operation, serve

# The least that etcd grants with shakedown's election timeout.
LEASE_S = 1
RENEWAL_PERIOD_S = 0.2
# The service has no request that does not wait.
WAIT_S = 0.5


def post(path: str, timeout_s: float, **body: object) -> dict[str, Any]:
    with closing(HTTPConnection(sys.argv[1], timeout=timeout_s)) as link:
        link.request("POST", f"/v3/{path}", json.dumps(body))
        response = link.getresponse()
        if response.status != 200:
            raise HTTPException(response.read().decode())
        answer: dict[str, Any] = json.load(response)
        return answer


class Holder:
    def __init__(self, timeout_s: float) -> None:
        self.timeout_s = timeout_s / 4
        self.lease = ""
        self.released = threading.Event()

    def acquire(self, operation: Operation) -> int | bool:
        self.lease = post("lease/grant", self.timeout_s, TTL=LEASE_S)["ID"]
        self.released = threading.Event()
        threading.Thread(target=self.renew, args=(self.lease, self.released), daemon=True).start()

        try:
            key = post("lock/lock", WAIT_S, name=b64encode(operation["key"].encode()).decode(), lease=self.lease)["key"]
        except TimeoutError:
            self.release(operation)
            return False

        found = post("kv/range", self.timeout_s, key=key)
        if "kvs" not in found:
            self.close()
            raise NotDone("the lease has expired")
        return int(found["kvs"][0]["create_revision"])

    def renew(self, lease: str, released: threading.Event) -> None:
        while not released.wait(RENEWAL_PERIOD_S):
            with suppress(OSError, HTTPException):
                post("lease/keepalive", self.timeout_s, ID=lease)

    def release(self, _: Operation) -> None:
        self.close()
        post("lease/revoke", self.timeout_s, ID=self.lease)

    def close(self) -> None:
        self.released.set()


serve(Holder, {"acquire": Holder.acquire, "release": Holder.release})

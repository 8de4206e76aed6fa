"""Administers the etcd of a test.

etcd_admin.py PORT prepare    writes a key of others, and adds a user who may use only the keys of runs
etcd_admin.py PORT keys       prints all keys; fails if the history was compacted
"""

import json
import os
import sys
from base64 import b64decode, b64encode
from http.client import HTTPConnection
from typing import Any

PORT, STEP = sys.argv[1:]
PASSWORD = os.environ["PASSWORD"]
headers: dict[str, str] = {}


def post(path: str, **body: object) -> dict[str, Any]:
    connection = HTTPConnection("127.0.0.1", int(PORT))
    connection.request("POST", f"/v3/{path}", json.dumps(body, default=lambda raw: b64encode(raw).decode()), headers)
    response = connection.getresponse()
    result: dict[str, Any] = json.load(response)
    assert response.status == 200, result
    return result


if STEP == "prepare":
    post("kv/put", key=b"set/7", value=b"7")
    for name in ("root", "app"):
        post("auth/user/add", name=name, password=PASSWORD)
        post("auth/role/add", name=name)
        post("auth/user/grant", user=name, role=name)
    post("auth/role/grant", name="app", perm={"permType": "READWRITE", "key": b"shakedown-", "range_end": b"shakedown."})
    post("auth/enable")
else:
    headers["Authorization"] = post("auth/authenticate", name="root", password=PASSWORD)["token"]
    post("kv/range", key=b"set/7", revision=2)
    for entry in post("kv/range", key=b"\0", range_end=b"\0", keys_only=True)["kvs"]:
        print(b64decode(entry["key"]).decode())

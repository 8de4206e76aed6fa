"""Waits for a synchronous standby. Until there is one, the primary acknowledges commits that no other node has.

init.py IP SYNCHRONOUS       SYNCHRONOUS is `true` or `false`
"""

import json
import sys
import time
from contextlib import closing, suppress
from http.client import HTTPConnection

IP, SYNCHRONOUS = sys.argv[1:]


def is_replicated() -> bool:
    with suppress(OSError, ValueError), closing(HTTPConnection(IP, 8008, timeout=2)) as patroni:
        patroni.request("GET", "/cluster")
        roles = [member["role"] for member in json.load(patroni.getresponse())["members"]]
        return roles == ["leader"] or "sync_standby" in roles
    return False


while SYNCHRONOUS == "true" and not is_replicated():
    time.sleep(0.1)

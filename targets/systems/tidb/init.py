"""Creates the tables. Arguments: address and port, and for TiDB the address of a placement driver (PD).

At first every region has one replica, so the failure of one node could stop the cluster. The load has to wait until PD has
added the others.
"""

import json
import sys
import time
from urllib.request import urlopen

from mysql_commands import create_tables

REPLICAS = 3


def count(driver: str, path: str) -> int:
    return int(json.load(urlopen(f"http://{driver}/pd/api/v1/{path}"))["count"])


address, port, *pd = sys.argv[1:]

create_tables(address, int(port))

while pd and count(pd[0], "stores") >= REPLICAS and count(pd[0], "regions/check/miss-peer") > 0:
    time.sleep(1)

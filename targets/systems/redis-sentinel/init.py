"""Prepares the nodes of a role, so that a failover is possible when the load begins.

init.py replicas IP…       makes the first server the master of the others
init.py sentinels IP…      waits until the Sentinels know each other
"""

import sys
import time

from redis import Redis

REDIS_PORT = 6379
SENTINEL_PORT = 26379
POLL_INTERVAL_S = 0.1


def attach_replicas(addresses: list[str]) -> None:
    master, *others = addresses
    replicas = [Redis(address, REDIS_PORT) for address in others]

    for replica in replicas:
        replica.replicaof(master, REDIS_PORT)
        # Otherwise it would restart as a master. An argument instead would override later failovers.
        replica.config_rewrite()

    for replica in replicas:
        while replica.info("replication")["master_link_status"] != "up":
            time.sleep(POLL_INTERVAL_S)


def wait_for_sentinels(addresses: list[str]) -> None:
    for address in addresses:
        sentinel = Redis(address, SENTINEL_PORT)
        while sentinel.info("sentinel")["master0"]["sentinels"] < len(addresses):
            time.sleep(POLL_INTERVAL_S)


STEPS = {"replicas": attach_replicas, "sentinels": wait_for_sentinels}
STEPS[sys.argv[1]](sys.argv[2:])

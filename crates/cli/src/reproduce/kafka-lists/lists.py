"""A client of Kafka that appends to lists and reads them, in transactions. It has the arguments of `client.py`."""

import time
from typing import Any

from client import Kafka
from shakedown_client import Disconnected, NotDone, Operation, serve


def is_list(key: str) -> bool:
    """A run also writes one register, to see whether the cluster serves. Its value is its last message."""
    return key.startswith("l")


def topic_of(key: str) -> str:
    """One of the topics that `client.py` creates."""
    if is_list(key):
        return f"p{key[1:]}"
    return "shakedown"


def txn(kafka: Kafka, operation: Operation) -> list[list[Any]]:
    kafka.deadline = time.monotonic() + kafka.timeout_s
    steps = operation["value"]
    appends = [(topic_of(key), value) for function, key, value in steps if function != "r"]

    written = set()
    for function, key, _ in steps:
        if function != "r":
            written.add(key)
        elif key in written:
            raise NotDone("a consumer does not get the messages of its open transaction")

    try:
        lists: dict[str, list[int]] = {topic_of(key): [] for _, key, _ in steps}
        for topic in lists:
            kafka.leader_for_writes(topic, "")
        for topic, _offset, value in kafka.messages(dict.fromkeys(lists, 0)):
            lists[topic].append(value)
        if appends:
            kafka.send_uncommitted(appends)
    except Exception as error:
        raise Disconnected(f"not committed: {error!r}") from error
    if appends:
        kafka.commit()

    done = []
    for function, key, value in steps:
        elements = lists[topic_of(key)]
        if function == "r" and is_list(key):
            value = elements
        elif function == "r":
            value = elements[-1] if elements else None
        done.append([function, key, value])
    return done


serve(Kafka, {"txn": txn, "append": txn})

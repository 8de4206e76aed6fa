"""Checks that no statement has a wrong or duplicate entry, and that the final ones lack nothing."""

import json
import sys
from collections import Counter, defaultdict
from collections.abc import Iterator
from typing import Any

type Event = dict[str, Any]


def violations(statement: Event, sent: dict[int, int], confirmed: set[int]) -> Iterator[tuple[str, int, str]]:
    """The kind, the order and the description of each violation in the statement of one customer."""
    charged = Counter(statement["value"]["charged"])
    shipped = set(statement["value"]["shipped"])

    for order, times in charged.items():
        if times > 1:
            yield "charged-twice", order, f"was charged {times} times"
        if order not in sent:
            yield "never-ordered", order, "was charged, but never placed"
    for order in shipped - charged.keys():
        yield "never-charged", order, "was shipped, but not charged"

    # Earlier statements are read while the worker still has time.
    if statement.get("final"):
        for order in confirmed - charged.keys():
            yield "payment-lost", order, "was confirmed, but not charged"
        for order in charged.keys() - shipped:
            yield "never-shipped", order, "was charged, but never shipped"


def main() -> None:
    events: list[Event] = [json.loads(line) for line in sys.stdin]

    # By customer: the index of the payment of each order, and the orders whose payment succeeded.
    sent: dict[str, dict[int, int]] = defaultdict(dict)
    confirmed: dict[str, set[int]] = defaultdict(set)
    order_of_process: dict[int, int] = {}
    reported: set[tuple[str, int]] = set()

    for event in events:
        customer = event["key"]
        match event["f"], event["type"]:
            case "pay", "invoke":
                sent[customer][event["value"]] = event["index"]
                order_of_process[event["process"]] = event["value"]
            case "pay", "ok":
                confirmed[customer].add(order_of_process[event["process"]])
            case "statement", "ok":
                for kind, order, what in violations(event, sent[customer], confirmed[customer]):
                    if (kind, order) in reported:
                        continue
                    reported.add((kind, order))

                    payment = [sent[customer][order]] if order in sent[customer] else []
                    why = f"Order {order} of customer {customer} {what}."
                    print(json.dumps({"violation": kind, "why": why, "operations": [*payment, event["index"]]}))

    print(json.dumps({"checked": len(events), "examined": sum(map(len, confirmed.values()))}))


if __name__ == "__main__":
    main()

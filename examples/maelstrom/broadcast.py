#!/usr/bin/env python3
"""Brings every message to every node, also if the network loses some.

shakedown run examples/maelstrom/broadcast.py --workload broadcast --nodes 5 --faults partition
"""

import json
import sys
import threading
import time
from typing import Any

RESEND_SECONDS = 0.5


class Node:
    def __init__(self) -> None:
        self.name = ""
        self.messages: set[int] = set()
        # What each neighbour has not confirmed yet.
        self.missing: dict[str, set[int]] = {}
        self.lock = threading.Lock()

    def send(self, to: str, body: dict[str, Any]) -> None:
        print(json.dumps({"src": self.name, "dest": to, "body": body}), flush=True)

    def receive(self, sender: str, body: dict[str, Any]) -> None:
        answer: dict[str, Any] = {"type": f"{body['type']}_ok", "in_reply_to": body.get("msg_id")}
        match body["type"]:
            case "init":
                self.name = body["node_id"]
            case "topology":
                self.missing = {neighbour: set(self.messages) for neighbour in body["topology"][self.name]}
            case "broadcast":
                self.learn(sender, {body["message"]})
            case "read":
                answer["messages"] = list(self.messages)
            case "gossip":
                self.learn(sender, set(body["messages"]))
                answer["messages"] = body["messages"]
            case "gossip_ok":
                self.missing[sender] -= set(body["messages"])
                return
        self.send(sender, answer)

    def learn(self, sender: str, messages: set[int]) -> None:
        new = messages - self.messages
        self.messages |= new
        for neighbour, missing in self.missing.items():
            if new and neighbour != sender:
                missing |= new
                self.send(neighbour, {"type": "gossip", "messages": list(new)})

    def resend(self) -> None:
        while True:
            time.sleep(RESEND_SECONDS)
            with self.lock:
                for neighbour, missing in self.missing.items():
                    if missing:
                        self.send(neighbour, {"type": "gossip", "messages": list(missing)})


node = Node()
threading.Thread(target=node.resend, daemon=True).start()
for line in sys.stdin:
    message = json.loads(line)
    with node.lock:
        node.receive(message["src"], message["body"])

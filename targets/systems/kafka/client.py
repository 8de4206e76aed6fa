"""The client of Kafka and Redpanda: sends messages and polls them, with the requests and records of kafka-python.

Producers and consumers of drivers send again, fetch in advance, and stay with a leader that was deposed. Here an operation is
one attempt: it asks for the leader of a topic, and then that leader. A partition of the workload is a topic with one partition.

    client.py IP:PORT ADVERTISED=REACHED,… ACKS [TRANSACTIONS]

ACKS is `all` or a number. With TRANSACTIONS `true` it offers `poll-and-send`.
"""

import sys
import time
from typing import Any

from connection import Node, check, fetch_request, metadata_of, remaining
from kafka.errors import (
    NoError,
    NotEnoughReplicasError,
    NotLeaderForPartitionError,
    TopicAlreadyExistsError,
    UnknownTopicOrPartitionError,
    for_code,
)
from kafka.protocol.admin import CreateTopicsRequest
from kafka.protocol.consumer import ListOffsetsRequest
from kafka.protocol.producer import ProduceRequest
from shakedown_client import ACCESS, Disconnected, Endpoint, Functions, NotDone, Operation, run_prefix, serve
from transactions import Producer, batch_of, committed

IP, PORT = sys.argv[1].rsplit(":", 1)
HOME = ACCESS.home(IP, int(PORT))
# The address at which a client reaches each node, by the one that the node advertises.
REACHED = dict(pair.split("=") for pair in sys.argv[2].split(",") if pair)
NODES = list(ACCESS.nodes) or [Endpoint(ip, HOME.port) for ip in REACHED.values()]
ACKS = -1 if sys.argv[3] == "all" else int(sys.argv[3])
# An existing cluster may not allow transactions, or have too few nodes for their log.
HAS_TRANSACTIONS = sys.argv[4:] == ["true"] and not ACCESS.prefix
# Topics are created in blocks, long before they are used, because that takes all nodes.
BLOCK = 32
READ_UNCOMMITTED, READ_COMMITTED = 0, 1
created: set[int] = set()
# The topics that a leader has answered for.
served: set[str] = set()


class Kafka:
    """The connections of one client."""

    def __init__(self, timeout_s: float) -> None:
        self.timeout_s = timeout_s
        self.deadline = time.monotonic() + timeout_s
        self.nodes = {HOME: Node(HOME, timeout_s)}
        self.producer: Producer | None = None

    def close(self) -> None:
        for address in list(self.nodes):
            self.drop(address)

    def drop(self, address: Endpoint) -> None:
        if node := self.nodes.pop(address, None):
            node.socket.close()

    def node(self, address: Endpoint) -> Node:
        if address not in self.nodes:
            self.nodes[address] = Node(address, remaining(self.deadline))
        return self.nodes[address]

    def ask(self, address: Endpoint, request: object) -> Any:  # noqa: ANN401
        return self.node(address).ask(request, self.deadline)

    def metadata(self, address: Endpoint, topics: list[str]) -> Any:  # noqa: ANN401
        """What a node knows of topics. One that is paused or cut off must not use up the time for the others."""
        limit_s = min(remaining(self.deadline), self.timeout_s / 4)
        if address not in self.nodes:
            self.nodes[address] = Node(address, limit_s)
        return self.nodes[address].ask(metadata_of(topics), time.monotonic() + limit_s)

    def send(self, operation: Operation) -> int:
        self.deadline = time.monotonic() + self.timeout_s
        topic = operation["key"]
        try:
            leader = self.leader_for_writes(topic, run_prefix(operation))
        except Exception as error:
            raise Disconnected(f"no leader: {error!r}") from error
        return self.produce(leader, topic, batch_of(operation["value"]), None)

    def poll(self, operation: Operation) -> list[list[Any]]:
        self.deadline = time.monotonic() + self.timeout_s
        return self.messages(operation["value"])

    def poll_and_send(self, operation: Operation) -> list[object]:
        self.deadline = time.monotonic() + self.timeout_s
        try:
            polled = self.messages(operation["value"]["poll"])
            offsets = self.send_uncommitted(operation["value"]["send"])
        except Exception as error:
            # The next connection has a new producer, so nobody commits this transaction.
            raise Disconnected(f"not committed: {error!r}") from error
        self.commit()
        return [polled, *offsets]

    def send_uncommitted(self, messages: list[tuple[str, int]]) -> list[int]:
        leaders = {topic: self.leader_for_writes(topic, "") for topic, _ in messages}
        producer = self.producer = self.producer or Producer(self.node(HOME), self.advertised_node, self.deadline)
        producer.begin(list(leaders), self.deadline)
        return [self.produce(leaders[topic], topic, producer.batch(topic, value), producer.name) for topic, value in messages]

    def commit(self) -> None:
        if self.producer:
            self.producer.commit(self.deadline)

    def advertised_node(self, host: str, port: int) -> Node:
        return self.node(ACCESS.advertised(host, port, REACHED))

    def leader_for_writes(self, topic: str, prefix: str) -> Node:
        self.create(topic, prefix)
        self.await_first_leader(topic)
        return self.node(self.leaders([topic], views=1)[topic])

    def produce(self, leader: Node, topic: str, batch: bytes, transactional_id: str | None) -> int:
        partition = ProduceRequest.TopicProduceData.PartitionProduceData(index=0, records=batch)
        request = ProduceRequest[7](
            transactional_id=transactional_id,
            acks=ACKS,
            timeout_ms=int(self.timeout_s * 1000),
            topic_data=[ProduceRequest.TopicProduceData(name=topic, partition_data=[partition])],
        )
        result = leader.ask(request, self.deadline).responses[0].partition_responses[0]
        if for_code(result.error_code) is NotEnoughReplicasError:
            raise NotDone("fewer replicas are in sync than min.insync.replicas")
        # Other errors can follow an append: a leader that is deposed while it waits for replicas answers that it does not lead.
        check(result.error_code)
        offset: int = result.base_offset
        return offset

    def messages(self, positions: dict[str, int]) -> list[list[Any]]:
        """No message means that there is no more. An open transaction hides all later ones, so this waits for its end."""
        leaders = self.leaders(list(positions), views=len(NODES) // 2 + 1)
        topics_of = {leader: [topic for topic in positions if leaders[topic] == leader] for leader in leaders.values()}

        unreached: dict[str, int] = {}
        if HAS_TRANSACTIONS:
            for leader, topics in topics_of.items():
                unreached |= self.ends(leader, topics, READ_UNCOMMITTED)

        while True:
            messages = [message for leader, topics in topics_of.items() for message in self.read(leader, topics, positions)]
            if messages or all(positions[topic] >= end for topic, end in unreached.items()):
                return messages
            if remaining(self.deadline) < self.timeout_s / 2:
                raise NotDone("a transaction is still open")
            time.sleep(self.timeout_s / 100)

    def create(self, topic: str, prefix: str) -> None:
        """Creates the block of a topic, and the next one, unless another program has."""
        digits = topic.removeprefix(f"{prefix}p")
        number = int(digits) if digits.isdigit() else 0
        for block in {number // BLOCK, number // BLOCK + 1} - created:
            names = [f"{prefix}shakedown", *(f"{prefix}p{block * BLOCK + i}" for i in range(BLOCK))]
            # A node that is cut off knows the topics, but cannot create any.
            known = self.metadata(HOME, names[-1:]).topics[0].error_code
            if for_code(known) is NoError or self.create_topics(names):
                created.add(block)

    def await_first_leader(self, topic: str) -> None:
        """The leader of a new topic needs a moment to create its log. A send meanwhile would have an unknown outcome."""
        while topic not in served:
            try:
                self.ends(self.leaders([topic], views=1)[topic], [topic], READ_COMMITTED)
                served.add(topic)
            except NotLeaderForPartitionError, UnknownTopicOrPartitionError:
                if remaining(self.deadline) < self.timeout_s / 4:
                    raise
                time.sleep(self.timeout_s / 20)

    def create_topics(self, names: list[str]) -> bool:
        # -1 is what the configuration of the server says.
        fields = {"num_partitions": 1, "replication_factor": -1, "assignments": [], "configs": []}
        topics = [CreateTopicsRequest.CreatableTopic(name=name, **fields) for name in names]
        timeout_ms = int(self.timeout_s * 1000)
        answer = self.ask(HOME, CreateTopicsRequest[4](topics=topics, timeout_ms=timeout_ms, validate_only=False))
        return all(for_code(topic.error_code) in (NoError, TopicAlreadyExistsError) for topic in answer.topics)

    def leaders(self, topics: list[str], views: int) -> dict[str, Endpoint]:
        """The leaders of topics, as that many nodes know them. The latest counts: one that was deposed may not know it yet."""
        latest = dict.fromkeys(topics, (-2, HOME))
        for address in sorted(NODES, key=lambda address: address != HOME):
            try:
                answer = self.metadata(address, topics)
            except OSError:
                if address == HOME:
                    raise
                self.drop(address)
                continue
            addresses = {broker.node_id: ACCESS.advertised(broker.host, broker.port, REACHED) for broker in answer.brokers}
            for topic in answer.topics:
                check(topic.error_code)
                partition = topic.partitions[0]
                check(partition.error_code)
                latest[topic.name] = max(latest[topic.name], (partition.leader_epoch, addresses[partition.leader_id]))
            views -= 1
            if views == 0:
                return {topic: address for topic, (_, address) in latest.items()}
        raise ConnectionError("too few nodes answer")

    def read(self, leader: Endpoint, topics: list[str], positions: dict[str, int]) -> list[list[Any]]:
        """All committed messages of topics with this leader, from these offsets on. It advances the offsets."""
        ends = self.ends(leader, topics, READ_COMMITTED)
        messages = []
        while behind := {topic: positions[topic] for topic in topics if positions[topic] < ends[topic]}:
            for topic, partition in self.fetch(leader, behind):
                for offset, value in committed(partition):
                    # A fetch returns whole batches.
                    if offset >= positions[topic]:
                        messages += [] if value is None else [[topic, offset, value]]
                        positions[topic] = offset + 1
        return messages

    def ends(self, leader: Endpoint, topics: list[str], isolation: int) -> dict[str, int]:
        """The offsets behind the last messages that a consumer can get."""
        latest = ListOffsetsRequest.ListOffsetsTopic.ListOffsetsPartition(partition_index=0, timestamp=-1)
        requested = [ListOffsetsRequest.ListOffsetsTopic(name=topic, partitions=[latest]) for topic in topics]
        answer = self.ask(leader, ListOffsetsRequest[3](replica_id=-1, isolation_level=isolation, topics=requested))
        for topic in answer.topics:
            check(topic.partitions[0].error_code)
        return {topic.name: topic.partitions[0].offset for topic in answer.topics}

    def fetch(self, leader: Endpoint, positions: dict[str, int]) -> list[tuple[str, Any]]:
        answer = self.ask(leader, fetch_request(positions, READ_COMMITTED, wait_ms=100))
        for topic in answer.responses:
            check(topic.partitions[0].error_code)
        return [(topic.topic, topic.partitions[0]) for topic in answer.responses]


if __name__ == "__main__":
    functions: Functions[Kafka] = {"send": Kafka.send, "poll": Kafka.poll}
    serve(Kafka, functions | ({"poll-and-send": Kafka.poll_and_send} if HAS_TRANSACTIONS else {}))

"""The client of Kafka and Redpanda: sends messages and polls them, with the requests and records of kafka-python.

Producers and consumers of drivers send again, fetch in advance, and stay with a leader that was deposed. Here an operation is
one attempt: it asks for the leader of a topic, and then that leader. A partition of the workload is a topic with one partition.

    client.py IP:PORT ADVERTISED=REACHED,… ACKS       ACKS is `all`, or a number
"""

import socket
import sys
import time
from typing import Any

from kafka.errors import (
    NoError,
    NotEnoughReplicasError,
    NotLeaderForPartitionError,
    TopicAlreadyExistsError,
    UnknownTopicOrPartitionError,
    for_code,
)
from kafka.protocol.admin import CreateTopicsRequest
from kafka.protocol.consumer import FetchRequest, ListOffsetsRequest
from kafka.protocol.metadata import MetadataRequest
from kafka.protocol.parser import KafkaProtocol
from kafka.protocol.producer import ProduceRequest
from kafka.record import MemoryRecords, MemoryRecordsBuilder
from shakedown_client import ACCESS, Disconnected, Endpoint, NotDone, Operation, run_prefix, serve, tls_context

IP, PORT = sys.argv[1].rsplit(":", 1)
HOME = ACCESS.home(IP, int(PORT))
# The address at which a client reaches each node, by the one that the node advertises.
REACHED = dict(pair.split("=") for pair in sys.argv[2].split(",") if pair)
NODES = list(ACCESS.nodes) or [Endpoint(ip, HOME.port) for ip in REACHED.values()]
ACKS = -1 if sys.argv[3] == "all" else int(sys.argv[3])
# Topics are created in blocks, long before they are used, because that takes all nodes.
BLOCK = 32
created: set[int] = set()
# The topics that a leader has answered for.
served: set[str] = set()


class Node:
    """A connection to a node."""

    def __init__(self, address: Endpoint, timeout_s: float) -> None:
        self.socket = socket.create_connection((address.ip, address.port), timeout_s)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if context := tls_context(address.server_name):
            self.socket = context.wrap_socket(self.socket)
        self.protocol = KafkaProtocol(client_id="shakedown")
        # A proxy accepts connections to a node that is down. An answer shows that the node is there before anything is written.
        self.ask(metadata_of([]), time.monotonic() + timeout_s)

    def ask(self, request: object, deadline: float) -> Any:  # noqa: ANN401 (kafka-python makes these classes at run time)
        self.protocol.send_request(request)
        self.socket.sendall(self.protocol.send_bytes())
        while True:
            self.socket.settimeout(remaining(deadline))
            received = self.socket.recv(1 << 16)
            if not received:
                raise ConnectionResetError("the node closed the connection")
            if answers := self.protocol.receive_bytes(received):
                return answers[0][1]


def remaining(deadline: float) -> float:
    return max(deadline - time.monotonic(), 0.001)


def check(error_code: int) -> None:
    error = for_code(error_code)
    if error is not NoError:
        raise error


class Kafka:
    """The connections of one client."""

    def __init__(self, timeout_s: float) -> None:
        self.timeout_s = timeout_s
        self.deadline = time.monotonic() + timeout_s
        self.nodes = {HOME: Node(HOME, timeout_s)}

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
            self.create(topic, run_prefix(operation))
            self.await_first_leader(topic)
            leader = self.node(self.leaders([topic], views=1)[topic])
        except Exception as error:
            raise Disconnected(f"no leader: {error!r}") from error
        partition = ProduceRequest.TopicProduceData.PartitionProduceData(index=0, records=record(operation["value"]))
        request = ProduceRequest[7](
            transactional_id=None,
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

    def poll(self, operation: Operation) -> list[list[Any]]:
        self.deadline = time.monotonic() + self.timeout_s
        positions: dict[str, int] = operation["value"]
        leaders = self.leaders(list(positions), views=len(NODES) // 2 + 1)
        messages: list[list[Any]] = []
        for leader in set(leaders.values()):
            messages += self.read(leader, {topic: offset for topic, offset in positions.items() if leaders[topic] == leader})
        return messages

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
                self.ends(self.leaders([topic], views=1)[topic], [topic])
                served.add(topic)
            except (NotLeaderForPartitionError, UnknownTopicOrPartitionError):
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

    def read(self, leader: Endpoint, positions: dict[str, int]) -> list[list[Any]]:
        """All messages of topics with this leader, from these offsets on."""
        ends = self.ends(leader, list(positions))
        messages = []
        while behind := {topic: offset for topic, offset in positions.items() if offset < ends[topic]}:
            for topic, records in self.fetch(leader, behind):
                for received in (received for batch in MemoryRecords(records) for received in batch):
                    # A fetch returns whole batches.
                    if received.offset >= positions[topic]:
                        messages.append([topic, received.offset, int(received.value)])
                        positions[topic] = received.offset + 1
        return messages

    def ends(self, leader: Endpoint, topics: list[str]) -> dict[str, int]:
        """The offsets behind the last committed messages."""
        latest = ListOffsetsRequest.ListOffsetsTopic.ListOffsetsPartition(partition_index=0, timestamp=-1)
        requested = [ListOffsetsRequest.ListOffsetsTopic(name=topic, partitions=[latest]) for topic in topics]
        answer = self.ask(leader, ListOffsetsRequest[3](replica_id=-1, isolation_level=1, topics=requested))
        for topic in answer.topics:
            check(topic.partitions[0].error_code)
        return {topic.name: topic.partitions[0].offset for topic in answer.topics}

    def fetch(self, leader: Endpoint, positions: dict[str, int]) -> list[tuple[str, bytes]]:
        limits = {"current_leader_epoch": -1, "log_start_offset": -1, "partition_max_bytes": 1 << 20}
        topics = []
        for topic, offset in positions.items():
            partition = FetchRequest.FetchTopic.FetchPartition(partition=0, fetch_offset=offset, **limits)
            topics.append(FetchRequest.FetchTopic(topic=topic, partitions=[partition]))
        request = FetchRequest[11](
            replica_id=-1,
            max_wait_ms=100,
            min_bytes=1,
            max_bytes=1 << 24,
            isolation_level=1,
            session_id=0,
            session_epoch=-1,
            topics=topics,
            forgotten_topics_data=[],
            rack_id="",
        )
        answer = self.ask(leader, request)
        for topic in answer.responses:
            check(topic.partitions[0].error_code)
        return [(topic.topic, topic.partitions[0].records or b"") for topic in answer.responses]


def metadata_of(topics: list[str]) -> object:
    requested = [MetadataRequest.MetadataRequestTopic(name=topic) for topic in topics]
    return MetadataRequest[7](topics=requested, allow_auto_topic_creation=False)


def record(value: int) -> bytes:
    batch = MemoryRecordsBuilder(magic=2, compression_type=0, batch_size=1 << 10)
    batch.append(timestamp=int(time.time() * 1000), key=None, value=str(value).encode())
    batch.close()
    return bytes(batch.buffer())


serve(Kafka, {"send": Kafka.send, "poll": Kafka.poll})

"""Tests of client programs, with stubs in place of drivers and servers.

python3 test_clients.py
"""

import io
import json
import random
import runpy
import ssl
import struct
import subprocess
import sys
import tempfile
import unittest
from contextlib import nullcontext
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import AsyncMock, MagicMock, patch

import shakedown_client

SYSTEMS = Path(__file__).resolve().parent.parent
TIMEOUT_S = 60.0
CAS = {"f": "cas", "key": "k", "value": [1, 2]}


def answer(system: str, arguments: list[str], drivers: dict[str, Any], operation: shakedown_client.Operation) -> dict[str, Any]:
    """What a client program answers. `drivers` are the modules that it imports."""
    with (
        patch.dict(sys.modules, drivers),
        patch.object(sys, "argv", ["client.py", *arguments]),
        patch.object(sys, "path", [*sys.path, str(SYSTEMS / system)]),
        patch.object(shakedown_client, "serve") as serve,
    ):
        runpy.run_path(str(SYSTEMS / system / "client.py"), run_name="__main__")
    call: Any = serve.call_args
    connect, functions = [*list(call.args), *list(call.kwargs.values())]
    return shakedown_client.Client(lambda: connect(TIMEOUT_S), functions).answer(dict(operation))


def error(name: str, base: type[Exception] = Exception) -> type[Exception]:
    return type(name, (base,), {})


def lost() -> AsyncMock:
    """A request whose answer does not come."""
    return AsyncMock(side_effect=TimeoutError)


class Nats(unittest.TestCase):
    APIError = error("APIError")
    NoStreamResponseError = error("NoStreamResponseError")
    NotFoundError = error("NotFoundError")
    creator = "client"
    nodes = 3

    def answer(self, operation: shakedown_client.Operation, refusals: str = "doubted", **replaced: object) -> dict[str, Any]:
        """The answer of a client whose driver has these functions."""
        stream = MagicMock(publish=AsyncMock(return_value=SimpleNamespace(seq=9)))
        connection = MagicMock(close=AsyncMock(), jetstream=MagicMock(return_value=stream))
        for name, function in replaced.items():
            setattr(connection if name == "request" else stream, name, function)
        errors = (self.APIError, self.NoStreamResponseError, self.NotFoundError)
        drivers = {
            "nats": SimpleNamespace(connect=AsyncMock(return_value=connection)),
            "nats.js": SimpleNamespace(JetStreamContext=object),
            "nats.js.errors": SimpleNamespace(**{kind.__name__: kind for kind in errors}),
        }
        addresses = ",".join(["198.51.100.1=127.0.0.1"] * self.nodes)
        return answer("nats", ["127.0.0.1:4222", "confirmed", refusals, self.creator, addresses, "last"], drivers, operation)

    def test_every_node_has_a_replica_up_to_the_limit(self) -> None:
        for nodes, replicas in [(1, 1), (3, 3), (5, 5), (7, 5)]:
            self.nodes = nodes
            add_stream = AsyncMock()
            publish = AsyncMock(side_effect=self.NoStreamResponseError)
            self.answer({"f": "add", "value": 1}, publish=publish, add_stream=add_stream)
            self.assertEqual(add_stream.call_args.kwargs["num_replicas"], replicas)

    def read_set(self, pages: list[list[int]]) -> dict[str, Any]:
        """Reads a set from a server that lists 3 subjects at a time. Its elements at the time of each page are given."""

        async def request(_: str, payload: bytes, __: float) -> object:
            elements, offset = pages.pop(0), json.loads(payload)["offset"]
            subjects = {f"set.{element}": 1 for element in elements[offset : offset + 3]}
            return SimpleNamespace(data=json.dumps({"total": len(elements), "state": {"last_seq": 9, "subjects": subjects}}))

        return self.answer({"f": "read"}, request=request)

    def test_lost_stream_of_a_sweep_is_an_error_and_is_not_created_again(self) -> None:
        self.creator = "init"
        missing: Any = self.NotFoundError()
        missing.err_code = 10059
        driver = {name: AsyncMock(side_effect=missing) for name in ("get_last_msg", "stream_info")}
        driver["publish"] = AsyncMock(side_effect=self.NoStreamResponseError)
        driver["add_stream"] = AsyncMock()

        for operation in ({"f": "read", "key": "k"}, {"f": "read"}, {"f": "add", "value": "1"}):
            result = self.answer(operation, "doubted", **driver)
            self.assertEqual(result, {"type": "fail", "error": "stream not found"})
        driver["add_stream"].assert_not_called()

    def test_set_of_several_pages_is_read_completely(self) -> None:
        elements = [1, 2, 3, 4, 5, 6, 7]
        self.assertEqual(self.read_set([elements] * 3), {"type": "ok", "value": elements})
        self.assertEqual(self.read_set([[]]), {"type": "ok", "value": []})

    def test_pages_of_different_states_are_no_result(self) -> None:
        self.assertEqual(self.read_set([[1, 3, 4, 5], [1, 2, 3, 4, 5]])["type"], "fail")

    def test_compare_and_set_fails_if_its_read_does(self) -> None:
        cas = CAS | {"value": ["1", "2"]}
        self.assertEqual(self.answer(cas, get_last_msg=lost())["type"], "fail")
        found = AsyncMock(return_value=SimpleNamespace(seq=5, data=b"1"))
        self.assertEqual(self.answer(cas, get_last_msg=found, publish=lost())["type"], "info")

    def test_refused_write_may_have_taken_effect(self) -> None:
        found = AsyncMock(return_value=SimpleNamespace(seq=5, data=b"1"))
        for code in (10071, 10164):
            refusal: Any = self.APIError()
            refusal.err_code = code
            driver = {"get_last_msg": found, "publish": AsyncMock(side_effect=refusal)}
            self.assertEqual(self.answer(CAS | {"value": ["1", "2"]}, "doubted", **driver)["type"], "info")
            self.assertEqual(self.answer(CAS | {"value": ["1", "2"]}, "trusted", **driver)["type"], "fail")
            # These only publish a confirmation.
            self.assertEqual(self.answer(CAS | {"value": ["3", "2"]}, "doubted", **driver)["type"], "fail")
            self.assertEqual(self.answer({"f": "read", "key": "k"}, "doubted", **driver)["type"], "fail")


class Kafka(unittest.TestCase):
    def status(self, responses: list[bytes]) -> str:
        """What node 1 prints if it gets these responses."""
        frames = [struct.pack(">ii", len(body) + 4, 0) + body for body in responses]
        links = [nullcontext(MagicMock(makefile=MagicMock(return_value=io.BytesIO(frame)))) for frame in frames]
        with (
            patch("socket.create_connection", side_effect=links) as connect,
            patch.object(sys, "argv", ["status.py", "127.0.0.1", "9092", "1"]),
            patch.object(sys, "stdout", io.StringIO()) as printed,
        ):
            runpy.run_path(str(SYSTEMS / "kafka/status.py"))

        # Only the node's own controller knows its role during a partition.
        self.assertEqual([call.args[0][1] for call in connect.call_args_list], [9092, 9092, 9093])
        return printed.getvalue().strip()

    def test_status_is_read_from_any_responses(self) -> None:
        def text(value: bytes) -> bytes:
            return struct.pack(">h", len(value)) + value

        def array(items: list[bytes]) -> bytes:
            return struct.pack(">i", len(items)) + b"".join(items)

        chance = random.Random(1)
        for _ in range(100):
            ends = {chance.randbytes(chance.randint(8, 40)): chance.randrange(2**40) for _ in range(chance.randrange(5))}
            leader, epoch = chance.randint(1, 3), chance.randrange(1000)

            replicas = array([bytes(4)] * chance.randrange(4))
            partitions = array([bytes(10) + replicas + replicas] * chance.randrange(3))
            brokers = array([bytes(4) + text(b"host") + bytes(4) + struct.pack(">h", -1)] * chance.randrange(4))
            metadata = brokers + bytes(4) + array([bytes(2) + text(name) + b"\0" + partitions for name in ends])
            offsets = array([text(name) + struct.pack(">iihqq", 1, 0, 0, -1, end) for name, end in ends.items()])
            quorum = b"\0\0\0\2\x13__cluster_metadata\2" + struct.pack(">ihii", 0, 0, leader, epoch)

            records = f"records {sum(ends.values())}"
            role = f"active controller, epoch {epoch}" if leader == 1 else "standby"
            self.assertEqual(self.status([metadata, offsets, quorum]), f"{records}, {role}")
            self.assertEqual(
                self.status([metadata, offsets, quorum[: chance.randrange(len(quorum))]]), f"{records}, no controller"
            )
            # A response that is cut off gives no position at all.
            with self.assertRaises(struct.error):
                self.status([metadata, offsets[: chance.randrange(len(offsets))]])

    def test_only_messages_of_aborted_transactions_are_hidden(self) -> None:
        def batch(offset: int, producer: int, value: bytes) -> MagicMock:
            is_marker = not value.isdigit()
            result = MagicMock(last_offset=offset, producer_id=producer, is_control_batch=is_marker, is_transactional=True)
            result.__iter__.return_value = [SimpleNamespace(offset=offset, value=value, abort=value == b"abort")]
            return result

        names = ("connection", "kafka.errors", "kafka.protocol.metadata", "kafka.protocol.producer")
        drivers = {name: MagicMock() for name in names} | {"kafka.record": MagicMock(MemoryRecords=list)}
        with patch.dict(sys.modules, drivers):
            committed = runpy.run_path(str(SYSTEMS / "kafka/transactions.py"))["committed"]

        log = [(7, b"10"), (7, b"commit"), (7, b"11"), (8, b"12"), (7, b"abort"), (7, b"13"), (8, b"commit"), (7, b"commit")]
        records = [batch(offset, *entry) for offset, entry in enumerate(log)]
        partition = SimpleNamespace(records=records, aborted_transactions=[SimpleNamespace(first_offset=2, producer_id=7)])
        self.assertEqual([message for _, message in committed(partition)], [10, None, None, 12, None, 13, None, None])


class ZooKeeper(unittest.TestCase):
    def test_read_of_a_former_leader_is_no_result(self) -> None:
        """It still answers `sync` and reads, but no majority accepts its writes."""
        timeout = MagicMock(get=MagicMock(side_effect=error("TimeoutError")))
        session = MagicMock(set_async=MagicMock(return_value=timeout))
        session.get_async.return_value.get.return_value = (b"5", MagicMock())
        drivers = {
            "kazoo.client": SimpleNamespace(KazooClient=MagicMock(return_value=session)),
            "kazoo.exceptions": MagicMock(NoNodeError=error("NoNodeError")),
            "kazoo.interfaces": MagicMock(),
            "kazoo.protocol.states": MagicMock(),
            "kazoo.retry": MagicMock(),
        }
        read = {"f": "read", "key": "k"}
        self.assertEqual(answer("zookeeper", ["127.0.0.1:2181", "local"], drivers, read), {"type": "ok", "value": "5"})
        self.assertEqual(answer("zookeeper", ["127.0.0.1:2181", "confirmed"], drivers, read)["type"], "fail")


class Hazelcast(unittest.TestCase):
    def answer(self, operation: shakedown_client.Operation, client: MagicMock, structure: str = "reference") -> dict[str, Any]:
        def connect(**options: Any) -> MagicMock:  # noqa: ANN401 (the options of the driver)
            options["lifecycle_listeners"][0]("CONNECTED")
            return client

        drivers = {"hazelcast": SimpleNamespace(HazelcastClient=connect)}
        return answer("hazelcast", ["127.0.0.1:5701", structure], drivers, operation)

    def with_reference(self, **results: object) -> MagicMock:
        """A driver whose atomic references have functions with these results."""
        client = MagicMock()
        reference = MagicMock(**{name: MagicMock(side_effect=result) for name, result in results.items()})
        client.cp_subsystem.get_atomic_reference.return_value.blocking.return_value = reference
        return client

    def test_write_fails_only_if_it_was_not_sent(self) -> None:
        write = {"f": "write", "key": "k", "value": "5"}
        client = self.with_reference(set=TimeoutError)
        self.assertEqual(self.answer(write, client)["type"], "info")
        client.lifecycle_service.is_running.return_value = False
        self.assertEqual(self.answer(write, client)["type"], "fail")
        client = MagicMock()
        client.cp_subsystem.get_atomic_reference.side_effect = TimeoutError
        self.assertEqual(self.answer(write, client)["type"], "fail")

    def test_add_may_have_taken_effect_after_a_mismatch(self) -> None:
        for reads, expected in (([TimeoutError], "fail"), (["[1]", TimeoutError], "info"), (["[1]", "[1, 5]"], "ok")):
            client = self.with_reference(get=reads, compare_and_set=[False])
            self.assertEqual(self.answer({"f": "add", "value": 5}, client)["type"], expected)

    def test_absent_key_of_a_map_is_created_once(self) -> None:
        for previous, expected in ((None, True), ("1", False)):
            client = MagicMock()
            client.get_map.return_value.blocking.return_value.put_if_absent.return_value = previous
            self.assertEqual(self.answer(CAS | {"value": [None, "2"]}, client, "map"), {"type": "ok", "value": expected})


class Patroni(unittest.TestCase):
    def test_read_of_a_former_primary_is_no_result(self) -> None:
        """It still answers reads, but no standby confirms its writes."""
        lost = error("Error")
        lost.sqlstate = None  # type: ignore[attr-defined]
        cluster = b'{"members": [{"role": "replica", "host": "10.0.0.1"}, {"role": "leader", "host": "10.0.0.2"}]}'
        found = MagicMock(fetchone=MagicMock(return_value=(5, None)))
        for confirmation, expected in ((MagicMock(), "ok"), (lost, "fail")):
            postgres = MagicMock(Error=lost)
            postgres.connect.return_value.execute.side_effect = [found, confirmation]
            patroni = MagicMock()
            patroni.HTTPConnection.return_value.getresponse.return_value = io.BytesIO(cluster)
            sys.modules.pop("postgres_commands", None)
            drivers = {"psycopg": postgres, "http.client": patroni}
            arguments = ["127.0.0.1", "10.0.0.1=127.0.0.1,10.0.0.2=127.0.0.2"]
            self.assertEqual(answer("patroni", arguments, drivers, {"f": "read", "key": "k"})["type"], expected)
            self.assertEqual(postgres.connect.call_args.kwargs["host"], "127.0.0.2")


class MySql(unittest.TestCase):
    ERROR = error("MySQLError")

    def outcome(self, system: str, operation: shakedown_client.Operation, *results: object, commit: object = None) -> object:
        """The type of the answer if the statements and the commit have these results."""
        pymysql = MagicMock(MySQLError=self.ERROR)
        session = self.session = pymysql.connect.return_value
        session.cursor.return_value.execute.side_effect = results
        session.commit.side_effect = commit
        drivers = {"pymysql": pymysql, "pymysql.constants": MagicMock(), "pymysql.cursors": MagicMock()}
        return answer(system, ["127.0.0.1", "3306", "for update"], drivers, operation)["type"]

    def test_only_a_failed_commit_has_an_unknown_outcome(self) -> None:
        txn, lost = {"f": "txn", "value": [["w", "k", 5]]}, self.ERROR(2013)
        for system in ("tidb", "galera"):
            self.assertEqual(self.outcome(system, txn, 1), "ok")
            self.assertEqual(self.outcome(system, txn, lost), "fail")
            self.assertEqual(self.outcome(system, txn, 1, commit=lost), "info")
            self.assertEqual(self.outcome(system, txn, 1, commit=self.ERROR(1180)), "info")

    def test_deadlock_of_galera_fails_only_on_a_node_that_is_still_in_the_cluster(self) -> None:
        deadlock, not_ready = self.ERROR(1213), self.ERROR(1047)
        self.assertEqual(self.outcome("galera", CAS, deadlock, 1), "fail")
        self.assertEqual(self.outcome("galera", CAS, deadlock, not_ready), "info")
        self.assertEqual(self.outcome("galera", CAS, not_ready), "fail")
        self.session.close.assert_called_once()


class RabbitMq(unittest.TestCase):
    ERROR = error("AMQPError")

    def answer(self, function: str, queue: str = "q0", **replaced: object) -> dict[str, Any]:
        """The answer of a client whose channel has these side effects. Only `q0` is declared already."""
        pika = MagicMock(exceptions=SimpleNamespace(AMQPError=self.ERROR))
        self.channel = pika.BlockingConnection.return_value.channel.return_value
        self.channel.basic_get.return_value = (MagicMock(), None, b"5")
        for name, effect in replaced.items():
            getattr(self.channel, name).side_effect = effect
        drivers = {"pika": pika, "pika.adapters.blocking_connection": MagicMock()}
        with patch.object(sys, "path", [str(SYSTEMS / "rabbitmq"), *sys.path]):
            return answer(
                "rabbitmq", ["127.0.0.1", "5672", "1", "confirmed"], drivers, {"f": function, "key": queue, "value": 5}
            )

    def test_message_without_a_confirm_has_an_unknown_outcome(self) -> None:
        self.assertEqual(self.answer("publish")["type"], "ok")
        self.channel.confirm_delivery.assert_called_once()
        self.assertEqual(self.answer("publish", basic_publish=self.ERROR)["type"], "info")

    def test_operation_fails_if_its_queue_cannot_be_declared(self) -> None:
        self.assertEqual(self.answer("publish", "q1", queue_declare=self.ERROR)["type"], "fail")
        self.channel.basic_publish.assert_not_called()

    def test_message_is_received_although_its_acknowledgement_is_lost(self) -> None:
        self.assertEqual(self.answer("receive", basic_ack=self.ERROR), {"type": "ok", "value": 5})

    def test_consumer_without_an_answer_may_have_taken_a_message(self) -> None:
        self.assertEqual(self.answer("receive", basic_get=self.ERROR)["type"], "info")

    def test_returned_message_is_not_acknowledged(self) -> None:
        self.assertEqual(self.answer("requeue"), {"type": "ok", "value": 5})
        self.channel.basic_ack.assert_not_called()
        self.assertTrue(self.channel.basic_reject.call_args.kwargs["requeue"])


class MongoDB(unittest.TestCase):
    """A primary that was deposed, and does not know it yet: it answers what it need not replicate."""

    def answer(self, operation: shakedown_client.Operation) -> dict[str, Any]:
        document = {"_id": "k", "value": 5}
        timeout = error("WTimeoutError")

        def update_one(condition: dict[str, object], change: dict[str, dict[str, object]], upsert: bool = False) -> object:
            matches = condition.items() <= document.items()
            if (matches or upsert) and not change["$set"].items() <= document.items():
                raise timeout
            return SimpleNamespace(matched_count=int(matches))

        client = MagicMock()
        client.admin.command.return_value = {"isWritablePrimary": True}
        client.get_database().__getitem__.return_value = MagicMock(
            update_one=update_one, find_one=MagicMock(side_effect=timeout)
        )
        names = ("DuplicateKeyError", "NotPrimaryError", "ServerSelectionTimeoutError")
        drivers = {
            "bson": SimpleNamespace(ObjectId=object),
            "pymongo": MagicMock(MongoClient=MagicMock(return_value=client)),
            "pymongo.errors": SimpleNamespace(**{name: error(name) for name in names}),
        }
        return answer("mongodb", ["127.0.0.1", "27017", "", "majority", "linearizable"], drivers, operation)

    def test_write_of_the_present_value_is_not_confirmed(self) -> None:
        self.assertEqual(self.answer({"f": "write", "key": "k", "value": 5})["type"], "info")

    def test_old_value_is_no_result_of_a_compare_and_set(self) -> None:
        self.assertEqual(self.answer(CAS)["type"], "fail")


class Redis(unittest.TestCase):
    def test_refused_commands_fail(self) -> None:
        """redis-py reports `LOADING` as a lost connection, and with `master_for` also `READONLY`."""
        response = error("ResponseError")
        read_only, loading = error("ReadOnlyError", response), error("BusyLoadingError")
        for refused in (read_only, loading):
            sentinel = MagicMock(discover_master=MagicMock(return_value=("10.0.0.1", 6379)))
            names = {
                "Redis": MagicMock(return_value=MagicMock(set=MagicMock(side_effect=refused))),
                "ResponseError": response,
                "ReadOnlyError": read_only,
                "BusyLoadingError": loading,
            }
            drivers = {
                "redis": MagicMock(**names),
                "redis.backoff": MagicMock(),
                "redis.retry": MagicMock(),
                "redis.sentinel": SimpleNamespace(Sentinel=MagicMock(return_value=sentinel)),
            }
            arguments = ["10.0.0.1", "10.0.0.1=127.0.0.1", "1"]
            written = answer("redis-sentinel", arguments, drivers, {"f": "write", "key": "k", "value": 5})
            self.assertEqual(written["type"], "fail", refused)


class Neo4j(unittest.TestCase):
    Transient = error("TransientError")

    def answer(self, operation: shakedown_client.Operation, **replaced: object) -> dict[str, Any]:
        """The answer of a client whose transactions have these functions."""
        result = MagicMock(values=AsyncMock(return_value=[["k", 1]]), consume=AsyncMock())
        transaction = MagicMock(run=AsyncMock(return_value=result), commit=AsyncMock(), rollback=AsyncMock())
        transaction.configure_mock(**replaced)
        session = MagicMock(begin_transaction=AsyncMock(return_value=transaction))
        session.__aenter__.return_value = session
        transaction.__aenter__.return_value = transaction
        driver = MagicMock(verify_connectivity=AsyncMock(), close=AsyncMock(), session=MagicMock(return_value=session))
        drivers = {
            "neo4j": SimpleNamespace(AsyncGraphDatabase=MagicMock(driver=MagicMock(return_value=driver))),
            "neo4j.exceptions": SimpleNamespace(ClientError=error("ClientError"), TransientError=self.Transient),
        }
        return answer("neo4j", ["127.0.0.1:7687", "write"], drivers, operation)

    def test_only_a_failed_commit_has_an_unknown_outcome(self) -> None:
        for operation in ({"f": "add", "value": 5}, CAS):
            self.assertEqual(self.answer(operation)["type"], "ok")
            self.assertEqual(self.answer(operation, run=lost())["type"], "fail")
            self.assertEqual(self.answer(operation, commit=lost())["type"], "info")

    def test_commit_during_a_shutdown_has_an_unknown_outcome(self) -> None:
        for code, outcome in (("General.DatabaseUnavailable", "info"), ("Transaction.Outdated", "fail")):
            refusal: Any = self.Transient()
            refusal.code = refusal.message = f"Neo.TransientError.{code}"
            self.assertEqual(self.answer(CAS, commit=AsyncMock(side_effect=refusal))["type"], outcome)
            self.assertEqual(self.answer(CAS, run=AsyncMock(side_effect=refusal))["type"], "fail")


class Cassandra(unittest.TestCase):
    def test_write_without_a_connection_fails(self) -> None:
        no_host = type("NoHostAvailable", (Exception,), {"errors": {"127.0.0.1": "Pool is shutdown"}})
        cluster = MagicMock()
        cluster.return_value.connect.return_value.execute.side_effect = no_host
        drivers = {
            "cassandra": MagicMock(Unavailable=error("Unavailable")),
            "cassandra.cluster": MagicMock(Cluster=cluster, NoHostAvailable=no_host),
            "cassandra.auth": MagicMock(),
            "cassandra.policies": MagicMock(),
            "cassandra.query": MagicMock(),
        }
        arguments = ["127.0.0.1", "9042", "SERIAL"]
        self.assertEqual(answer("cassandra", arguments, drivers, {"f": "write", "key": "k", "value": 5})["type"], "fail")


class ExistingCluster(unittest.TestCase):
    """Whatever a client creates or changes beside its keys has the prefix of the run, too."""

    PREFIX = "shakedown-0123456789ab-"

    def setUp(self) -> None:
        self.driver = MagicMock()

    def perform(self, system: str, arguments: list[str], modules: list[str], function: str, key: str = "k") -> None:
        operation = {"f": function, "key": self.PREFIX + key, "value": "5"}
        answer(system, arguments, dict.fromkeys(modules, self.driver), operation)

    def assert_prefixed(self, names: list[str]) -> None:
        self.assertTrue(names)
        self.assertEqual([name for name in names if not name.startswith(self.PREFIX)], [])

    def test_topics_of_kafka(self) -> None:
        requests = [f"kafka.protocol.{name}" for name in ("admin", "consumer", "metadata", "parser", "producer")]
        modules = ["socket", "kafka.errors", "kafka.record", *requests]
        self.perform("kafka", ["127.0.0.1:9092", "", "all"], modules, "send", "p70")

        topics = [call.kwargs["name"] for call in self.driver.CreateTopicsRequest.CreatableTopic.call_args_list]
        self.assert_prefixed(topics)
        self.assertIn(f"{self.PREFIX}p70", topics)

    def test_confirmation_of_zookeeper(self) -> None:
        self.driver.NoNodeError = error("NoNodeError")
        session = self.driver.KazooClient.return_value
        session.set_async.side_effect = [self.driver.NoNodeError, MagicMock()]
        modules = [f"kazoo.{name}" for name in ("client", "exceptions", "interfaces", "protocol.states", "retry")]
        self.perform("zookeeper", ["127.0.0.1:2181", "confirmed"], modules, "read")

        for write in (session.set_async, session.create_async):
            self.assert_prefixed([call.args[0].removeprefix("/") for call in write.call_args_list])

    def test_stream_and_subjects_of_nats(self) -> None:
        self.driver.NoStreamResponseError = error("NoStreamResponseError")
        stream = AsyncMock(publish=AsyncMock(side_effect=self.driver.NoStreamResponseError))
        stream.get_last_msg.return_value = SimpleNamespace(seq=5, data=b"1")
        self.driver.connect = AsyncMock(return_value=MagicMock(jetstream=MagicMock(return_value=stream)))
        arguments = ["127.0.0.1:4222", "confirmed", "doubted", "client", "", "last"]
        for function in ("read", "write"):
            self.perform("nats", arguments, ["nats", "nats.js.errors"], function)

        created = stream.add_stream.call_args.kwargs
        self.assert_prefixed([created["name"], *created["subjects"], *stream.get_last_msg.call_args.args])
        self.assert_prefixed([call.args[0] for call in stream.publish.call_args_list])

    def test_map_of_hazelcast(self) -> None:
        Hazelcast().answer({"f": "read", "key": f"{self.PREFIX}k"}, self.driver, "map")
        self.assert_prefixed([self.driver.get_map.call_args.args[0]])

    def test_collection_of_mongodb(self) -> None:
        arguments = ["127.0.0.1", "27017", "", "majority", "linearizable"]
        self.perform("mongodb", arguments, ["bson", "pymongo", "pymongo.errors"], "write")

        database = self.driver.MongoClient().get_database()
        self.assert_prefixed([call.args[0] for call in database.__getitem__.call_args_list])

    def test_queue_of_rabbitmq(self) -> None:
        rabbitmq = RabbitMq()
        rabbitmq.answer("publish", f"{self.PREFIX}q0")
        self.assert_prefixed([call.args[0] for call in rabbitmq.channel.queue_declare.call_args_list])


class Access(unittest.TestCase):
    """What drivers get of `SHAKEDOWN_ACCESS`."""

    SCHEMA = "shakedown_0123456789ab"

    def setUp(self) -> None:
        node = {"ip": "127.0.0.1", "port": 7, "server_name": "db.test", "known_as": [["db.test", 9]]}
        tls = {"ca": None, "cert": None, "key": None, "insecure": False}
        given = {"prefix": ExistingCluster.PREFIX, "user": "app", "password": "pw", "tls": tls, "node": node, "nodes": [node]}
        self.enterContext(patch.object(shakedown_client, "ACCESS", shakedown_client.Access(given)))

        shakedown_client.tls_context.cache_clear()
        self.addCleanup(shakedown_client.tls_context.cache_clear)
        self.driver = MagicMock()

    def write(self, system: str, arguments: list[str], modules: list[str]) -> None:
        written = answer(system, arguments, dict.fromkeys(modules, self.driver), {"f": "write", "key": "k", "value": 5})
        self.assertEqual(written["type"], "ok", written)

    def assert_in_schema(self, execute: MagicMock) -> None:
        self.assertGreater(execute.call_count, 1)
        self.assertEqual([call for call in execute.call_args_list if self.SCHEMA not in call.args[0]], [])

    def test_libpq_verifies_the_name_and_uses_the_schema_of_the_run(self) -> None:
        self.write("patroni", ["127.0.0.1", ""], ["psycopg"])

        expected = {"host": "db.test", "hostaddr": "127.0.0.1", "port": 7, "sslmode": "verify-full", "password": "pw"}
        self.assertLessEqual(expected.items(), self.driver.connect.call_args.kwargs.items())
        self.assert_in_schema(self.driver.connect().execute)

    def test_mysql_verifies_certificates_and_uses_the_database_of_the_run(self) -> None:
        self.write("tidb", ["127.0.0.1", "7", ""], ["pymysql", "pymysql.constants", "pymysql.cursors"])

        options = self.driver.connect.call_args.kwargs
        self.assertEqual(options["database"], self.SCHEMA)
        self.assertEqual(options["ssl"].verify_mode, ssl.CERT_REQUIRED)
        self.assert_in_schema(self.driver.connect().__enter__().cursor().execute)

    def test_cassandra_verifies_certificates_and_uses_the_table_of_the_run(self) -> None:
        modules = ["cassandra", "cassandra.auth", "cassandra.cluster", "cassandra.policies", "cassandra.query"]
        self.driver.SimpleStatement.side_effect = lambda text, **_: text
        self.write("cassandra", ["127.0.0.1", "7", "QUORUM"], modules)

        self.assertTrue(self.driver.Cluster.call_args.kwargs["ssl_context"].check_hostname)
        self.assert_in_schema(self.driver.Cluster().connect().execute)

    def test_only_listed_nodes_are_contacted(self) -> None:
        self.assertEqual(shakedown_client.ACCESS.advertised("db.test", 9, {}).port, 7)
        self.assertRaises(LookupError, shakedown_client.ACCESS.advertised, "db.test", 10, {})


class CassandraJava(unittest.TestCase):
    def test_java_without_a_security_manager_is_named(self) -> None:
        for version, expected in (("21.0.4", "openjdk"), ("25", "does not run on Java 25")):
            with tempfile.TemporaryDirectory() as folder:
                java = Path(folder) / "java"
                java.write_text(f"#!/bin/sh\necho 'openjdk version \"{version}\" 2025-09-16' >&2\n")
                java.chmod(0o755)
                environment = {"PATH": f"{folder}:/usr/bin:/bin"}
                ended = subprocess.run([SYSTEMS / "cassandra/java.sh"], env=environment, capture_output=True, text=True)
            self.assertIn(expected, ended.stderr)


class CockroachDB(unittest.TestCase):
    def initialize(self, isolation: str) -> subprocess.CompletedProcess[str]:
        """Initializes a cluster without a licence."""
        with tempfile.TemporaryDirectory() as folder:
            program = Path(folder) / "cockroach"
            program.write_text('#!/bin/sh\ncase "$*" in *isolation*) echo serializable;; *) echo 0;; esac\n')
            program.chmod(0o755)
            script = str(SYSTEMS / "cockroachdb/init.sh")
            command = [script, str(program), "127.0.0.1:26257", "schema.sql", isolation, "3"]
            return subprocess.run(command, capture_output=True, text=True)

    def test_level_that_needs_a_licence_is_reported(self) -> None:
        self.assertEqual(self.initialize("serializable").returncode, 0)
        refused = self.initialize("read committed")
        self.assertEqual(refused.returncode, 1)
        self.assertIn("licence", refused.stderr)


if __name__ == "__main__":
    unittest.main()

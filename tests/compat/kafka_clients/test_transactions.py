"""Transactions of unmodified client libraries: records, offsets, fencing and timeouts."""

from __future__ import annotations

import re
from contextlib import contextmanager

import pytest
from confluent_kafka import Producer
from logd_client import Admin

from tests.compat.kafka_clients import scenario
from tests.compat.kafka_clients.programs import running
from tests.compat.kafka_clients.python.commands import parse
from tests.support.quorum import LONG_SESSIONS, PATIENCE_S, RealCluster, wait_for

pytestmark = pytest.mark.xdist_group("kafka-clients")

PYTHON = ("confluent-classic", "aiokafka")
OTHERS = ("kafka-python", "kafkajs", "java-3.9", "java-classic")
FENCED = re.compile(r"error (47|90|.*fenced.*)")


@contextmanager
def started(name, address, topic, stderr=None):
    """A client that reads what is committed. Its transactional id and its group are `topic`."""
    with running(name, address, stderr, CLIENT_ISOLATION="read_committed") as client:
        client.eventually(f"partitions {topic}", 2)
        client.expect(f"transact {topic} 60000", "ok")
        yield client


def write(topic, number):
    records = " ".join(scenario.record(partition, number) for partition in (0, 1))
    return f"write {topic} {topic} {number + 1} {records}"


def transact(client, topic, numbers):
    """Abort every third transaction; returns the numbers of the others."""
    for number in numbers:
        assert client.ask(write(topic, number)) == "ok", number
        assert client.ask("end abort" if number % 3 == 1 else "end commit") == "ok", number
    return [number for number in numbers if number % 3 != 1]


def expect_read(client, topic, numbers):
    """The last of `numbers` is the last that was written. Offsets are not compared."""
    expected = sorted(scenario.record(partition, n) for partition in (0, 1) for n in numbers)
    last = {scenario.record(partition, numbers[-1]) for partition in (0, 1)}

    def read():
        return sorted(each.partition("@")[0] for each in client.ask("consumed").split())

    wait_for("the last records are read", lambda: last <= set(read()))
    assert read() == expected


def append(address, topic, number):
    """Write outside of any transaction."""
    producer = Producer({"bootstrap.servers": address, "enable.idempotence": True})
    producer.list_topics(topic)
    for partition in (0, 1):
        producer.produce(topic, **parse(scenario.record(partition, number), "timestamp"))
    assert producer.flush(PATIENCE_S) == 0


@pytest.mark.parametrize(
    "name", [*PYTHON, *(pytest.param(name, marks=pytest.mark.long) for name in OTHERS)]
)
def test_only_what_is_committed_counts(node, name):
    topic = f"{name}-transactions"
    with Admin(node.address) as admin:
        admin.create_topic(topic, partitions=2, config={"retention.ms": "-1"})
    with started(name, node.kafka, topic) as client:
        client.expect(f"join {topic} {topic}-readers", "ok")
        committed = transact(client, topic, range(5))

        # A second instance aborts the transaction of the first, and fences it.
        client.expect(write(topic, 5), "ok")
        second = Producer({"bootstrap.servers": node.kafka, "transactional.id": topic})
        second.init_transactions(PATIENCE_S)
        assert FENCED.fullmatch(client.ask("end commit"))

        # A transaction holds the record behind it back until its timeout.
        client.expect(f"transact {topic} 1000", "ok")
        was_in_time = client.ask(write(topic, 6)) == "ok"
        append(node.kafka, topic, 7)
        expect_read(client, topic, [*committed, 7])
        refusal = client.ask("end commit")
        assert FENCED.fullmatch(refusal) if was_in_time else refusal.startswith("error")

        client.eventually(f"committed {topic} {topic}", 4, 4)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    nodes = RealCluster(tmp_path_factory.mktemp("cluster"), settings=LONG_SESSIONS)
    for node in nodes.nodes.values():
        node.with_kafka()
    with nodes:
        yield nodes
    assert not any("Traceback" in node.log_path.read_text() for node in nodes.nodes.values())


@pytest.mark.long
@pytest.mark.timeout(600)
@pytest.mark.parametrize("name", ["kafkajs", "java-3.9", "java-classic", *PYTHON])
def test_1000_transactions_of_which_a_third_are_aborted(cluster, name, tmp_path):
    config = {"retention.ms": "-1"}
    cluster.ask(lambda admin: admin.create_topic(name, partitions=2, config=config))
    address, log = ",".join(node.kafka for node in cluster.nodes.values()), tmp_path / "stderr"
    with log.open("w") as stderr, started(name, address, name, stderr) as client:
        committed = transact(client, name, range(1_000))
        client.expect(f"join {name} {name}-readers", "ok")
        expect_read(client, name, committed)
        client.eventually(f"committed {name} {name}", 1_000, 1_000)
    assert "ERROR" not in log.read_text()

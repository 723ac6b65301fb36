"""Seeded histories give three clients the same last values and end positions on logd and on Kafka.

A reader takes an address, an isolation level, a fetch limit in bytes, and topics. It prints
`TOPIC OFFSET KEY [VALUE]` for each record, and `TOPIC POSITION` at the end.
"""

import asyncio
import subprocess
import sys
from collections import defaultdict
from contextlib import closing
from functools import partial

import pytest
from confluent_kafka.admin import (
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewTopic,
)
from logd_wire import iter_headers

from tests.compat.kafka_clients.histories import ROUNDS, History, Record, Writer
from tests.compat.kafka_clients.programs import HERE, built, java, kafka_broker, python
from tests.compat.kafka_clients.python.read_to_end import read_to_end
from tests.support.kafka import RawClient, fetching
from tests.support.nodes import ROOT, RealNode, environment
from tests.support.quorum import PATIENCE_S, wait_for

pytestmark = [pytest.mark.long, pytest.mark.xdist_group("kafka-histories")]

HISTORIES = [History(seed) for seed in range(16)]
TOPICS = [each.topic for each in HISTORIES]
#: With these, an idle second does what an idle week does with the defaults.
TOPIC_CONFIG = {
    "cleanup.policy": "compact",
    "segment.ms": "1000",
    "delete.retention.ms": "100",
    "min.cleanable.dirty.ratio": "0",
}
NODE_SETTINGS = {
    "LOGD__RETENTION__CHECK__INTERVAL__MS": "1s",
    "LOGD__LOG__CLEANER__BACKOFF__MS": "1s",
}
ISOLATIONS = ("read_committed", "read_uncommitted")
READERS = {
    "librdkafka": partial(python, "read_to_end"),
    "java": partial(java, HERE / "java/ReadToEnd.java"),
    "kafka-go": lambda: [
        built("kafka-go", "go", "build", "-buildvcs=false", "-o", "read") / "read"
    ],
}


def parsed(lines):
    """The records and the position of each topic."""
    records, positions = defaultdict(list), {}
    for topic, offset, *record in map(str.split, lines):
        if record:
            records[topic].append(Record(int(offset), *record))
        else:
            positions[topic] = int(offset)
    return records, positions


def is_compacted(address, round_number, *, with_tombstones):
    """Whether only last records are left of the rounds up to this one."""
    stored, _ = parsed(read_to_end(address, "read_uncommitted", 2**20, *TOPICS))
    for history in HISTORIES:
        end = history.rounds[round_number][-1].end_offset
        left = {each for each in stored[history.topic] if each.offset < end - 1}
        if left - {each for each in history.last_records(end) if each.value or with_tombstones}:
            return False
    return True


def create_topics(address):
    admin = AdminClient({"bootstrap.servers": address, "log_level": 0})
    topics = [NewTopic(topic, 1, config=TOPIC_CONFIG) for topic in TOPICS]
    for created in admin.create_topics(topics).values():
        created.result()


def configure(address, kind, names, setting, value):
    admin = AdminClient({"bootstrap.servers": address, "log_level": 0})
    entry = ConfigEntry(setting, value, incremental_operation=AlterConfigOpType.SET)
    resources = [ConfigResource(kind, name, incremental_configs=[entry]) for name in names]
    for changed in admin.incremental_alter_configs(resources).values():
        changed.result()


def play(kafka, logd):
    with closing(Writer(kafka, TOPICS)) as on_kafka, closing(Writer(logd, TOPICS)) as on_logd:
        for number in range(ROUNDS):
            for history in HISTORIES:
                for step in history.rounds[number]:
                    on_kafka.run(history.topic, step)
                    on_logd.run(history.topic, step)
            is_idle = partial(is_compacted, logd, number, with_tombstones=False)
            wait_for("logd has dropped its tombstones", is_idle, 3 * PATIENCE_S)
    # Kafka closes a segment only at the next write, so the last round stays as it is.
    wait_for("Kafka has compacted", partial(is_compacted, kafka, ROUNDS - 2, with_tombstones=True))


@pytest.fixture(scope="module")
def servers(tmp_path_factory):
    folder = tmp_path_factory.mktemp("histories")
    with (
        kafka_broker(tmp_path_factory.mktemp("kafka")) as kafka,
        RealNode(folder / "first", settings=NODE_SETTINGS).with_kafka() as node,
        RealNode(folder / "restored").with_kafka() as restored,
    ):
        create_topics(kafka)
        create_topics(node.kafka)
        configure(kafka, "broker", ["1"], "log.cleaner.backoff.ms", "200")
        play(kafka, node.kafka)
        # No further batch of Kafka's may become empty while kafka-go reads.
        configure(kafka, "topic", TOPICS, "cleanup.policy", "delete")
        for each, verb in ((node, "create"), (restored, "restore")):
            command = ["logd", "-b", each.address, "backup", verb, folder / "backup"]
            subprocess.run([sys.executable, "-m", *command], env=environment(), check=True)
        yield {"kafka": kafka, "logd": node.kafka, "restored": restored.kafka}


@pytest.mark.parametrize("bytes_max", [1, 2**20])
@pytest.mark.parametrize("isolation", ISOLATIONS)
@pytest.mark.parametrize("reader", READERS)
@pytest.mark.parametrize("server", ["logd", "restored"])
def test_on_logd(servers, server, reader, isolation, bytes_max):
    check(HISTORIES, servers[server], reader, isolation, bytes_max)


@pytest.mark.parametrize("isolation", ISOLATIONS)
@pytest.mark.parametrize("reader", ["librdkafka", "java"])
def test_on_kafka(servers, reader, isolation):
    check(HISTORIES, servers["kafka"], reader, isolation, 2**20)


def test_kafka_go_on_kafka(servers, record_figure):
    """Kafka keeps some empty batches, such as a producer's last. kafka-go may never pass them."""
    kafka = servers["kafka"]
    readable = [each for each in HISTORIES if not asyncio.run(has_empty_batch(kafka, each))]
    record_figure("histories that kafka-go reads on Kafka", len(readable))
    assert len(readable) >= len(HISTORIES) // 4
    for isolation in ISOLATIONS:
        check(readable, kafka, "kafka-go", isolation, 2**20)


async def has_empty_batch(address, history):
    offset = 0
    with closing(await RawClient.connect(address)) as client:
        while offset < history.end_offset:
            response = await client.call("Fetch", 12, **fetching(history.topic, offset))
            batches = response["responses"][0]["partitions"][0]["records"]
            headers = [header for _, header in iter_headers(batches)]
            if not all(each.records_count for each in headers):
                return True
            offset = headers[-1].next_offset
    return False


def check(histories, address, reader, isolation, bytes_max):
    """Every server is held to what the histories must leave, and so to the other servers."""
    ends = {each.topic: each.end_offset for each in histories}
    command = [*READERS[reader](), address, isolation, str(bytes_max), *ends]
    output = subprocess.check_output(
        command, cwd=ROOT, env=environment(), text=True, timeout=PATIENCE_S
    )
    records, positions = parsed(output.splitlines())
    assert positions == ends
    for history in histories:
        read, topic = records[history.topic], history.topic
        assert read == [each for each in history.records if each in read], topic
        # kafka-go delivers aborted records at both levels, until compaction removes them.
        if isolation == "read_committed" and reader != "kafka-go":
            assert history.aborted.isdisjoint(each.offset for each in read), topic
        expected = history.last_records(history.end_offset)
        assert lasting(history, history.newest_of(read)) == lasting(history, expected), topic


def lasting(history, records):
    """The values, and a tombstone that ends the log. Each server drops the others at its pace."""
    return [each for each in records if each.value or each.offset == history.end_offset - 1]


def test_the_histories_end_in_every_way(record_figure):
    last_steps = [each.rounds[-1][-1] for each in HISTORIES]
    assert {step.verb for step in last_steps} == {"send", "commit", "abort"}
    assert {step.records[-1].value is None for step in last_steps if step.records} == {True, False}
    record_figure("histories", len(HISTORIES))
    record_figure("records", sum(len(each.records) for each in HISTORIES))

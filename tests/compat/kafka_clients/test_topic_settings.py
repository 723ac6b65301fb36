"""logd takes, refuses and reads back topic settings and replica assignments as Kafka does."""

from __future__ import annotations

import pytest
from confluent_kafka.admin import (
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewPartitions,
    NewTopic,
)
from logd_client import Admin

from tests.support.quorum import PATIENCE_S, wait_for

pytestmark = pytest.mark.xdist_group("kafka-clients")

MOST = str(2**63 - 1)
#: By name: values that are read back as given, pairs of a spelling and what is read back.
TAKEN = {
    "cleanup.policy": [
        "delete,compact",
        "",
        (" compact , delete", "compact,delete"),
        ("compact,compact", "compact"),
    ],
    "compression.gzip.level": ["-1", "9"],
    "compression.lz4.level": ["17"],
    "compression.type": ["uncompressed", (" lz4 ", "lz4")],
    "compression.zstd.level": ["-131072", "22"],
    "delete.retention.ms": ["0", MOST],
    "file.delete.delay.ms": [MOST],
    "flush.messages": ["1"],
    "flush.ms": ["0"],
    "follower.replication.throttled.replicas": ["*"],
    "index.interval.bytes": ["0"],
    "internal.segment.bytes": ["2048"],
    "leader.replication.throttled.replicas": ["0:1,", (" 0:1 , 0:1", "0:1,0:1")],
    "local.retention.bytes": ["-2", "5"],
    "local.retention.ms": ["-1", MOST],
    "max.compaction.lag.ms": ["1", MOST],
    "max.message.bytes": ["0", "2147483647"],
    "message.timestamp.after.max.ms": ["0", MOST],
    "message.timestamp.before.max.ms": ["0", "86400000"],
    "message.timestamp.type": ["LogAppendTime"],
    "min.cleanable.dirty.ratio": [
        *("1.0E-4", "1.25E-7", "0.001", "0.123456789012", "-0.0", "NaN"),
        *(("1", "1.0"), ("0.", "0.0"), ("+.50d", "0.5"), ("0x1p-2F", "0.25"), ("1e-400", "0.0")),
    ],
    "min.compaction.lag.ms": ["1209600000", MOST],
    "min.insync.replicas": ["3"],
    "preallocate": [(" TRUE", "true")],
    "remote.log.copy.disable": ["true"],
    "remote.log.delete.on.disable": ["true"],
    "remote.storage.enable": ["false"],
    "retention.bytes": ["-99"],
    "retention.ms": [("+5", "5"), ("0" * 30 + "7", "7"), ("\N{ARABIC-INDIC DIGIT FIVE}", "5")],
    "segment.bytes": ["2147483647"],
    "segment.index.bytes": ["4"],
    "segment.jitter.ms": [MOST],
    "segment.ms": ["1", MOST],
    "unclean.leader.election.enable": ["true"],
}
REFUSED = {
    "cleanup.policy": ["Compact", "compact,", ",", "[compact]"],
    "compression.gzip.level": ["0", "10"],
    "compression.lz4.level": ["0", "18"],
    "compression.type": ["LZ4", "none", ""],
    "compression.zstd.level": ["-131073", "23"],
    "flush.messages": ["0"],
    "flush.ms": ["-1"],
    "leader.replication.throttled.replicas": ["0:1,*", "0:", "*,*"],
    "local.retention.ms": ["-3"],
    "max.message.bytes": ["-1", "2147483648"],
    "message.timestamp.before.max.ms": ["-1"],
    "message.timestamp.difference.max.ms": ["5"],
    "message.timestamp.type": ["logappendtime"],
    "min.cleanable.dirty.ratio": ["Infinity", "nan", "0x1p9999", "1.0E1", "0,5"],
    "preallocate": ["1"],
    "remote.storage.enable": ["true"],
    "retention.ms": ["-2", "5.0", "1e3", "0x10", "1_0", "", str(2**63)],
    "segment.index.bytes": ["3"],
    "segment.jitter.ms": ["-1"],
}
CASES = [
    (name, *((each, each) if isinstance(each, str) else each))
    for name, values in TAKEN.items()
    for each in values
]


@pytest.fixture(params=["logd", pytest.param("kafka", marks=pytest.mark.long)])
def admin(request):
    is_logd = request.param == "logd"
    server = request.getfixturevalue("node" if is_logd else "on_kafka")
    return AdminClient({"bootstrap.servers": server.kafka if is_logd else server})


def outcome(futures):
    [future] = futures.values()
    error = future.exception(PATIENCE_S)
    return error.args[0].name() if error else "OK"


def settings(admin, topic):
    """Value, and whether it is the topic's own; nothing until Kafka's broker knows the topic."""
    [future] = admin.describe_configs([ConfigResource("topic", topic)]).values()
    found = {} if future.exception(PATIENCE_S) else future.result()
    return {name: (entry.value, entry.source == 1) for name, entry in found.items()}


def own_settings(admin, topic):
    return {name: value for name, (value, is_own) in settings(admin, topic).items() if is_own}


def edit(admin, topic, **operations):
    entries = [
        ConfigEntry(name, value, incremental_operation=AlterConfigOpType[operation])
        for operation, values in operations.items()
        for name, value in values.items()
    ]
    resource = ConfigResource("topic", topic, incremental_configs=entries)
    return outcome(admin.incremental_alter_configs([resource]))


def test_values_that_are_taken(admin):
    assert outcome(admin.create_topics([NewTopic("taken", 1, 1)])) == "OK"
    wait_for("the topic", lambda: settings(admin, "taken"))
    listed = settings(admin, "taken").keys() - {"flush", "retention.records", "validate"}
    assert listed == TAKEN.keys() - {"internal.segment.bytes"}
    for name, given, read in CASES:
        planned = NewTopic("planned", 1, 1, config={name: given})
        assert outcome(admin.create_topics([planned], validate_only=True)) == "OK", (name, given)
        others = dict.fromkeys({*TAKEN, "unknown.to.both"} - {name})
        assert edit(admin, "taken", SET={name: given}, DELETE=others) == "OK", (name, given)
        wait_for(
            f"{name}={read}", lambda wanted={name: read}: own_settings(admin, "taken") == wanted
        )
    admin.delete_topics(["taken"])["taken"].result(PATIENCE_S)


def test_values_that_are_refused(admin):
    lags = {"min.compaction.lag.ms": "6", "max.compaction.lag.ms": "5"}
    for config in [lags, *({name: each} for name, values in REFUSED.items() for each in values)]:
        made = admin.create_topics([NewTopic("refused", 1, 1, config=config)])
        assert outcome(made) == "INVALID_CONFIG", config


def test_replica_assignments(admin):
    def create(nodes):
        return outcome(admin.create_topics([NewTopic("put", len(nodes), replica_assignment=nodes)]))

    def grow(nodes):
        return outcome(admin.create_partitions([NewPartitions("put", 2 + len(nodes), nodes)]))

    for nodes in ([[1], [2]], [[1, 1]], [[1], [1, 2]]):
        assert create(nodes) == "INVALID_REPLICA_ASSIGNMENT"
    assert create([[1], [1]]) == "OK"
    assert grow([[2]]) == grow([[1, 1]]) == "INVALID_REPLICA_ASSIGNMENT"
    assert grow([[1], [1]]) == "OK"
    assert grow([[1], [1], [1]]) == "INVALID_REPLICA_ASSIGNMENT"
    wait_for("growth", lambda: len(admin.list_topics("put").topics["put"].partitions) == 4)


def test_logd_s_own_client_sets_and_reads_the_same(node):
    config = {name: read for name, _, read in CASES} | {"min.cleanable.dirty.ratio": "0.0001"}
    with Admin(node.address) as own:
        assert own.create_topic("every-setting", config=config).config.items() >= config.items()
        own.delete_topic("every-setting")


def test_kafka_s_client_configures_a_fair_queue(node):
    admin = AdminClient({"bootstrap.servers": node.kafka})
    topic = NewTopic("fair", 1, 1, config={"queue": "true", "queue.fair": "true"})
    assert outcome(admin.create_topics([topic])) == "OK"
    assert edit(admin, "fair", SET={"queue.rate_per_key": "2"}) == "INVALID_CONFIG"
    assert edit(admin, "fair", SET={"queue.rate_per_key": "2/1s"}) == "OK"
    listed = settings(admin, "fair")
    assert (listed["queue.fair"][0], listed["queue.rate_per_key"][0]) == ("true", "2/s")

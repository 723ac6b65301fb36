"""What is measured: groups of lanes. The runs of a group's lanes take turns, round by round."""

from __future__ import annotations

from dataclasses import dataclass, replace

from logd.cli.benchmark import events


@dataclass(frozen=True)
class Lane:
    """One client of one system: how it sends and how it reads."""

    name: str
    system: str
    driver: str
    send: str
    read: str
    client: str

    @property
    def label(self) -> str:
        return f"{self.client} {self.send} / {self.read}"


_CONFLUENT, _RSTREAM = "Kafka, confluent-kafka", "RabbitMQ streams, rstream"
_ON_LOGD = "confluent-kafka on logd"

LANES = {
    lane.name: lane
    for lane in (
        Lane("logd-bulk", "logd", "logd", "send_many", "getmany", "logd"),
        Lane("logd-each", "logd", "logd", "send", "iterate", "logd"),
        Lane("logd-aio", "logd", "logd_aio", "send", "iterate", "logd, asyncio"),
        Lane("logd-tls", "logd-tls", "logd", "send_many", "getmany", "logd, TLS and login"),
        Lane("baseline-bulk", "baseline", "logd", "send_many", "getmany", "baseline"),
        Lane("baseline-each", "baseline", "logd", "send", "iterate", "baseline"),
        Lane("confluent", "kafka", "confluent", "produce", "consume", _CONFLUENT),
        Lane("confluent-each", "kafka", "confluent", "produce", "poll", _CONFLUENT),
        Lane("confluent-logd", "logd-kafka", "confluent", "produce", "consume", _ON_LOGD),
        Lane("aiokafka", "kafka", "aio_kafka", "send", "iterate", "Kafka, aiokafka"),
        Lane("kafka-java", "kafka", "kafka_tools", "java", "java", "Kafka, its perf tools"),
        Lane("rabbit-stream", "rabbitmq", "rabbit_streams", "send_batch", "callback", _RSTREAM),
        Lane("rabbit-stream-each", "rabbitmq", "rabbit_streams", "send", "callback", _RSTREAM),
        Lane(
            "rabbit-quorum",
            "rabbitmq",
            "rabbit_quorum",
            "publish",
            "callback",
            "RabbitMQ quorum queue, aio-pika",
        ),
        Lane("redis", "redis", "redis_streams", "xadd", "xread", "Redis Streams, pipelined"),
        Lane("nats", "nats", "nats_streams", "publish", "fetch", "NATS JetStream, nats-py"),
    )
}


@dataclass(frozen=True)
class Group:
    """Runs that are compared with each other. Sizes are bytes, times seconds.

    `rate` above 0: paced, for latencies; a negative one is that share of the lowest median that
    the group named by `rate_of` reached.
    """

    name: str
    title: str
    comparison: str
    lanes: tuple[str, ...]
    durability: str = "none"
    tuned: bool = True
    nodes: int = 1
    size: int = 100
    key_bytes: int = 0
    compression: str = "none"
    acks: str = "all"
    partitions: int = 1
    workers: int = 1
    rounds: int = 3
    seconds: float = 3.0
    rate: float = 0.0
    rate_of: str = ""
    #: Confluent advises 10 to 100 for throughput; three brokers are clearly fastest at the top.
    linger_ms: float = 100.0
    batch_bytes: int = 256 * 1024
    read_records: int = 500
    everyday: bool = False
    #: No warm-up round of Kafka starts after this time.
    warm_up_limit: float = 240.0


UNSYNCED = "like for like: nobody syncs before an acknowledgement"
SYNCED = "like for like: everybody syncs before every acknowledgement"
SHIPPED = "as shipped: every server and every client with its own defaults"
SERVERS_SHIPPED = "servers as shipped: logd syncs before every acknowledgement, Kafka does not"

#: The same client with the same settings on both servers.
_SAME_CLIENT = ("confluent", "confluent-logd")
_BOTH = ("logd-each", "logd-bulk", "confluent-each", *_SAME_CLIENT)
#: These run only with `--baseline`.
_BASELINE = ("baseline-each", "baseline-bulk")

_EVERYDAY = Group(
    "everyday",
    "Everyday, one node",
    SERVERS_SHIPPED,
    ("logd-each", "logd-aio", "logd-bulk", "confluent-each", *_SAME_CLIENT, "aiokafka", *_BASELINE),
    durability="default",
    size=events.VALUE_BYTES_MEAN,
    key_bytes=events.KEY_BYTES,
    partitions=events.PARTITIONS,
    rounds=5,
    everyday=True,
)
_EVERYDAY_3 = replace(_EVERYDAY, name="everyday-3-nodes", title="Everyday, three nodes", nodes=3)
_ZSTD, _ZSTD_3 = (
    replace(
        each, name=f"{each.name}-zstd", title=f"{each.title}, zstd", compression="zstd", rounds=3
    )
    for each in (_EVERYDAY, _EVERYDAY_3)
)
_LONG = replace(
    _EVERYDAY,
    name="everyday-long",
    title="Everyday, one node, ten times as long",
    lanes=("logd-each", "logd-bulk"),
    rounds=1,
    seconds=10 * _EVERYDAY.seconds,
)
_KEYS = tuple(
    Group(
        f"keys-{count}",
        f"100 B, keys on {count} partitions, one node, not synced",
        UNSYNCED,
        _BOTH,
        key_bytes=16,
        partitions=count,
        rounds=rounds,
    )
    for count, rounds in ((100, 5), (1_000, 3))
)

_MAIN = Group(
    "unsynced",
    "100 B, one node, not synced",
    UNSYNCED,
    (*_BOTH, *_BASELINE, "rabbit-stream", "rabbit-stream-each", "redis"),
    rounds=5,
)
_OTHERS = Group(
    "unsynced-others",
    "100 B, one node, not synced: other clients",
    UNSYNCED,
    ("logd-bulk", "kafka-java", "nats"),
    rounds=1,
)
_SYNCED = Group(
    "synced",
    "100 B, one node, synced",
    SYNCED,
    ("logd-bulk", "logd-each", *_SAME_CLIENT, "redis", "nats", "rabbit-quorum"),
    durability="sync",
    rounds=1,
)
_CLUSTER = Group(
    "synced-3-nodes",
    "100 B, three nodes, acks=all, synced",
    SYNCED,
    (*_BOTH, *_BASELINE),
    durability="sync",
    nodes=3,
    rounds=5,
)
_CLUSTER_UNSYNCED = Group(
    "unsynced-3-nodes",
    "100 B, three nodes, acks=all, not synced",
    UNSYNCED,
    ("logd-bulk", *_SAME_CLIENT),
    nodes=3,
)
_CLUSTER_PACED = replace(
    _CLUSTER,
    name="synced-3-nodes-paced",
    title="100 B, three nodes, acks=all, synced: latency at a quarter of the slower one's maximum",
    lanes=("logd-each", "confluent"),
    rounds=1,
    seconds=4.0,
    rate=-0.25,
    rate_of="synced-3-nodes",
    linger_ms=0.0,
)
_SHIPPED = Group(
    "as-shipped",
    "100 B, one node, as shipped",
    SHIPPED,
    ("logd-bulk", "logd-each", "confluent", "rabbit-stream", "redis", "nats"),
    durability="default",
    tuned=False,
    rounds=1,
)
_PACED = Group(
    "end-to-end",
    "100 B at 1 000 records a second, one node: latency (clients do not linger)",
    UNSYNCED,
    ("logd-each", "baseline-each", *_SAME_CLIENT, "rabbit-stream", "redis"),
    rate=1_000.0,
    linger_ms=0.0,
)
_KIB = Group(
    "1-KiB",
    "1 KiB, one node, not synced",
    UNSYNCED,
    (*_BOTH, *_BASELINE, "rabbit-stream"),
    size=1024,
    rounds=5,
)
_TLS = tuple(
    Group(
        f"tls-{words.replace(' ', '-')}",
        f"{words}, one node, not synced",
        UNSYNCED,
        ("logd-bulk", "logd-tls"),
        size=size,
        rounds=9,
    )
    for words, size in (("100 B", 100), ("1 KiB", 1024))
)

#: Neighbours share servers where they can.
QUICK = (
    _EVERYDAY_3,
    _ZSTD_3,
    _CLUSTER_UNSYNCED,
    _EVERYDAY,
    _ZSTD,
    *_KEYS,
    _MAIN,
    _KIB,
    _PACED,
    _SHIPPED,
    _SYNCED,
    _CLUSTER,
    _CLUSTER_PACED,
    *_TLS,
)

_PAIR = ("logd-bulk", "confluent")


def _grown() -> list[Group]:
    """One setting after the other, the rest as in the first group."""
    base = replace(_MAIN, lanes=_PAIR, rounds=3)
    found = [
        replace(base, name=f"size-{size}", title=f"{size} B values, not synced", size=size)
        for size in (10, 16 * 1024, 1024 * 1024)
    ]
    found += [
        replace(base, name=f"partitions-{count}", title=f"{count} partitions", partitions=count)
        for count in (10, 100, 1_000)
    ]
    found += [
        replace(
            base,
            name=f"workers-{count}",
            title=f"{count} producers, then {count} consumers, 8 partitions",
            workers=count,
            partitions=8,
        )
        for count in (1, 2, 4, 8)
    ]
    found += [
        replace(base, name="keys", title="keys of 16 B, 8 partitions", key_bytes=16, partitions=8),
        replace(
            base, name="zstd", title="zstd, values of which half compresses", compression="zstd"
        ),
        replace(base, name="acks-0", title="acks=0", acks="0"),
        replace(base, name="acks-1", title="acks=1", acks="1"),
        replace(
            base,
            name="synced-1-KiB-3-nodes",
            title="1 KiB, three nodes, synced",
            comparison=SYNCED,
            durability="sync",
            nodes=3,
            size=1024,
        ),
        replace(
            _PACED,
            name="end-to-end-synced",
            title="1 000 records a second, synced: latency",
            comparison=SYNCED,
            durability="sync",
            lanes=("logd-each", *_SAME_CLIENT, "redis"),
        ),
    ]
    return found


FULL = (
    *(replace(each, rounds=max(each.rounds, 5)) for each in (*QUICK, _OTHERS)),
    _LONG,
    *_grown(),
)

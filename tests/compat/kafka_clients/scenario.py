"""One scenario for every client library. The expected replies are those of Kafka 4.3.1.

A client is a program that reads a command from each line of stdin, carries it out with its library,
and prints one line: the result, `ok`, or `error` with Kafka's code or the library's message.

    create TOPIC PARTITIONS NAME VALUE     grow TOPIC PARTITIONS     delete TOPIC
    partitions TOPIC                       the count in the list of all topics; 0: not listed
    config TOPIC NAME                      alter TOPIC NAME VALUE
    produce TOPIC CODEC MODE RECORD...     the offsets; MODE is idempotent or plain
    read TOPIC LAST                        partition 0, from its start to offset LAST
    offset TOPIC TIMESTAMP                 trim TOPIC OFFSET         both in partition 0
    join TOPIC GROUP                       starts one more member in the background
    assigned                               the partition count of each member
    consumed                               what the members have read
    leave                                  closes the members, which commit as they read
    describe GROUP                         state and member count
    committed GROUP TOPIC                  listed GROUP              forget GROUP
    transact ID TIMEOUT_MS                 starts a transactional producer
    write TOPIC GROUP OFFSET RECORD...     begins a transaction, and sends the records and the
                                           group's offset in partitions 0 and 1; not in Go
    end commit, end abort                  ends that transaction

A record is `partition,timestamp,key,value,header`. One that was read has `@offset` appended.
With CLIENT_CA, CLIENT_MECHANISM, CLIENT_USER and CLIENT_PASSWORD in the environment, the programs
of tests/security/test_real_clients.py use SASL over TLS.
"""

from __future__ import annotations

import asyncio
import struct

from tests.support.kafka import RawClient, fetching

#: In the order of their numbers in a batch's attributes.
CODECS = ("none", "gzip", "snappy", "lz4", "zstd")
EPOCH_MS = 1_700_000_000_000
CENTURY_MS = 3_153_600_000_000


def record(partition, number, key=None):
    """The value is compressible: librdkafka sends others uncompressed."""
    return f"{partition},{EPOCH_MS + 10 * number},{key or f'k{number}'},{'v' * 200},h{number}"


def stored(partitions, offsets):
    return [f"{record(partition, n)}@{n}" for partition in partitions for n in offsets]


#: The keys of each batch. Compaction empties the first and third batch and thins the second.
BATCHES_TO_COMPACT = ("ab", "acb", "ab", "ab", "d")
COMPACTED = [f"{record(0, n, key)}@{n}" for n, key in ((3, "c"), (7, "a"), (8, "b"), (9, "d"))]


def fill_compacted(client, **config):
    client.expect("create compacted 1 cleanup.policy compact", "ok")
    client.eventually("partitions compacted", 1)
    for name, value in config.items():
        client.expect(f"alter compacted {name} {value}", "ok")
        client.eventually(f"config compacted {name}", value)
    at = 0
    for keys in BATCHES_TO_COMPACT:
        batch = " ".join(record(0, n, key) for n, key in enumerate(keys, at))
        client.expect(f"produce compacted gzip idempotent {batch}", *range(at, at + len(keys)))
        at += len(keys)


def create(client, topic):
    client.expect(f"create {topic} 2 retention.ms -1", "ok")
    client.eventually(f"partitions {topic}", 2)


def produce(client, topic, partitions, offsets, how="none idempotent"):
    records = " ".join(record(partition, n) for partition in partitions for n in offsets)
    client.expect(f"produce {topic} {how} {records}", *(list(offsets) * len(partitions)))


async def stored_codecs(address, topic):
    raw = await RawClient.connect(address)
    try:
        response = await raw.call("Fetch", 12, **fetching(topic, 0))
    finally:
        raw.close()
    data, codecs = response["responses"][0]["partitions"][0]["records"], set()
    while data:
        length, attributes = struct.unpack_from(">8xi9xh", data)
        codecs.add(CODECS[attributes & 7])
        data = data[12 + length :]
    return codecs


def records(client, topic):
    create(client, topic)
    ways = ["none idempotent", *(f"{codec} plain" for codec in client.codecs)]
    for number, how in enumerate(ways):
        produce(client, topic, [0], range(3 * number, 3 * number + 3), how)
    end = 3 * len(ways)
    assert asyncio.run(stored_codecs(client.address, topic)) == set(client.codecs)
    client.expect(f"read {topic} {end - 1}", *stored([0], range(end)))
    client.expect(f"offset {topic} {EPOCH_MS + 61}", 7)  # inside a compressed batch
    client.expect(f"offset {topic} -1", end)
    client.expect(f"trim {topic} 4", "ok")
    client.expect(f"offset {topic} -2", 4)
    client.expect(f"read {topic} {end - 1}", *stored([0], range(4, end)))
    client.expect("read compacted 9", *COMPACTED)


def groups(client, topic):
    group = f"{topic}-readers"
    create(client, topic)
    client.expect(f"join {topic} {group}", "ok")
    client.expect(f"join {topic} {group}", "ok")
    client.eventually("assigned", 1, 1)
    client.eventually(f"describe {group}", "stable", 2)
    produce(client, topic, [0, 1], range(3))
    client.eventually("consumed", *stored([0, 1], range(3)))
    client.expect("leave", "ok")
    client.expect(f"committed {group} {topic}", 3, 3)
    client.eventually(f"describe {group}", "empty", 0)
    produce(client, topic, [0, 1], range(3, 5))
    client.expect(f"join {topic} {group}", "ok")
    client.eventually("consumed", *stored([0, 1], range(3, 5)))
    client.expect("leave", "ok")
    client.expect(f"committed {group} {topic}", 5, 5)
    client.eventually(f"describe {group}", "empty", 0)
    client.expect(f"listed {group}", "true")
    if client.deletes_groups:
        client.expect(f"forget {group}", "ok")
        client.expect(f"listed {group}", "false")


def topics(client, topic):
    create(client, topic)
    client.expect(f"create {topic} 2 retention.ms -1", "error", 36)
    client.expect(f"create {topic}-bad 2 retention.ms soon", "error", 40)
    client.expect(f"config {topic} retention.ms", -1)
    client.expect(f"config {topic} cleanup.policy", "delete")
    client.expect(f"alter {topic} retention.ms {CENTURY_MS}", "ok")
    client.eventually(f"config {topic} retention.ms", CENTURY_MS)
    client.expect(f"grow {topic} 3", "ok")
    client.eventually(f"partitions {topic}", 3)
    client.expect(f"grow {topic} 1", "error", 37)
    client.expect(f"delete {topic}", "ok")
    client.eventually(f"partitions {topic}", 0)


def run(client):
    for part in (topics, records, groups):
        part(client, f"{client.name}-{part.__name__}")
    client.expect(f"transact {client.name} 60000", "ok")

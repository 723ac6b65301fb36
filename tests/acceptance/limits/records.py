"""Loads of topics, records and transactions."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import os
import time
from collections.abc import Iterable
from typing import Any

from logd_client import aio
from logd_wire import BatchBuilder, Compression, job_headers
from logd_wire.errors import OutcomeUnknownError

from logd.node.limits import TOPICS_MAX
from logd.runtime.transactions.coordinator import partition_of
from tests.acceptance.limits.rig import PATIENCE_MS, Rig, ask, expect, share, until
from tests.support.kafka import fetching, producing

Headers = list[tuple[str, bytes]]


def batch_of(headers: Iterable[Headers] = ([],), value: bytes = b"1", **producer: Any) -> bytes:
    """With a record for each list of headers."""
    builder, now_ms = BatchBuilder(Compression.NONE, 64 << 20), int(time.time() * 1000)
    for number, each in enumerate(headers):
        builder.append(now_ms, b"%d" % number, value, tuple(each))
    return bytes(builder.build(**producer))


async def _read(rig: Rig, topic: str, count: int) -> None:
    rig.phase("consume")
    async with aio.Consumer(
        topic, bootstrap_servers=rig.cluster.bootstrap, auto_offset_reset="earliest"
    ) as consumer:
        while count > 0:
            count -= sum(map(len, (await consumer.getmany(timeout=1)).values()))


async def partitions(rig: Rig, count: int) -> None:
    rig.phase("create")
    await rig.admin.create_topic("wide", partitions=count, config={"file.delete.delay.ms": "1s"})
    rig.phase("produce")
    async with aio.Producer(rig.cluster.bootstrap, delivery_timeout_ms=PATIENCE_MS) as producer:
        for sent in [await producer.send("wide", b"1", partition=n) for n in range(count)]:
            await sent
    await _read(rig, "wide", count)
    rig.phase("describe")
    await rig.admin.describe_topic("wide", copies=True)
    link = await rig.kafka()
    await ask(link, "Metadata", 12, topics=None)
    await ask(link, "DescribeLogDirs", 4, topics=None)
    await rig.scrape()
    rig.phase("alter")
    await rig.admin.alter_topic_config("wide", {"retention.ms": "1d"})
    rig.phase("trim")
    # The leaders wait only ten seconds for their followers, who then go on by themselves.
    with contextlib.suppress(OutcomeUnknownError):
        await rig.admin.delete_records("wide", dict.fromkeys(range(count), 1))
    rig.phase("delete")
    await rig.admin.delete_topic("wide")
    await _files_gone(rig)


async def _files_gone(rig: Rig) -> None:
    def are_few() -> bool:
        files = (name for _, _, names in os.walk(rig.cluster.folder) for name in names)
        return not any(itertools.islice(files, 100 * len(rig.nodes), None))

    await until(lambda: asyncio.to_thread(are_few))


async def erasure(rig: Rig, count: int) -> None:
    keys = [b"%036d" % number for number in range(count)]
    await rig.admin.create_topic("keyed", partitions=3, config={"file.delete.delay.ms": "1s"})
    rig.phase("produce")
    async with aio.Producer(rig.cluster.bootstrap, delivery_timeout_ms=PATIENCE_MS) as producer:
        for sent in [await producer.send("keyed", b"1", key=key) for key in keys]:
            await sent
    rig.phase("erase")
    await rig.admin.erase_keys("keyed", keys, timeout=PATIENCE_MS / 1000)


async def segments(rig: Rig, count: int) -> None:
    await rig.topic("long", 1, **{"segment.bytes": 1024, "file.delete.delay.ms": "1s"})
    rig.phase("produce")
    request = producing("long", batch_of(value=bytes(900)))
    links = [await rig.kafka() for _ in range(20)]
    await share(links, range(count), lambda link, _: ask(link, "Produce", 9, **request))
    rig.phase("Fetch")
    await ask(links[0], "Fetch", 12, **fetching("long", 0))
    rig.phase("remove")
    await rig.admin.alter_topic_config("long", {"retention.bytes": 1000})
    await _files_gone(rig)


async def _checked_batch(rig: Rig, headers: list[Headers]) -> None:
    """A compacted topic and a queue look at each record."""
    link, batch = await rig.kafka(), batch_of(headers)
    for name, config in (("table", {"cleanup.policy": "compact"}), ("queue", {"queue": "true"})):
        await rig.topic(name, 1, **config, **{"max.message.bytes": "8MiB"})
        rig.phase(f"produce to a {name}")
        await ask(link, "Produce", 9, **producing(name, batch))
    await _read(rig, "table", len(headers))
    await rig.admin.queue("queue").page("waiting")


async def batch_records(rig: Rig, count: int) -> None:
    await _checked_batch(rig, [[]] * count)


async def batch_jobs(rig: Rig, count: int) -> None:
    await _checked_batch(rig, [[(job_headers.ID, b"%d" % n)] for n in range(count)])


async def record_headers(rig: Rig, count: int) -> None:
    await _checked_batch(rig, [[(f"h{n}", b"1") for n in range(count)]] * 1_000)


async def pipeline(rig: Rig, count: int) -> None:
    await rig.topic("one")
    link = await rig.kafka()
    producer = await ask(link, "InitProducerId", 4, transactional_id=None)
    rig.phase("Produce")
    for n in range(count):
        batch = batch_of(producer_id=producer["producer_id"], producer_epoch=0, base_sequence=n)
        link.send("Produce", 9, **producing("one", batch))
    for n in range(count):
        (topic,) = (await link.receive())["responses"]
        expect("offset", topic["partition_responses"][0]["base_offset"], n)


async def fetch(rig: Rig, count: int) -> None:
    """Two topics, each filled by one Produce, and five sessions on both."""
    link, half, topics = await rig.kafka(), count // 2, []
    for name in "ab":
        rig.phase("create")
        await rig.topic(name, half)
        rig.phase("Produce")
        await ask(link, "Produce", 9, **producing(name, *[batch_of()] * half))
        topics += fetching(name, *[0] * half)["topics"]
    rig.phase("ListOffsets")
    times = [{"partition_index": n, "timestamp": 1} for n in range(half)]
    await ask(link, "ListOffsets", 7, topics=[{"name": "a", "partitions": times}])
    rig.phase("Fetch")
    for _ in range(5):
        link = await rig.kafka()
        first = await ask(link, "Fetch", 12, topics=topics, session_epoch=0)
        expect("partitions", sum(len(each["partitions"]) for each in first["responses"]), count)
        if session := first["session_id"]:
            await ask(link, "Fetch", 12, session_id=session, session_epoch=1)


def _requests(count: int) -> dict[tuple[str, int], dict[str, Any]]:
    """Each names so many things that do not exist."""
    names, numbers = [f"n{n}" for n in range(count)], list(range(count - 1))
    topics = [{"name": "t", "partitions": [{"partition_index": n} for n in numbers]}]
    epochs = [{"topic": "t", "partitions": [{"partition": n} for n in numbers]}]
    indexes = [{"name": "t", "partition_indexes": numbers}]
    plain = [{"topic": "t", "partitions": numbers}]
    named = [{"name": each} for each in names]
    resources = [{"resource_name": each, "resource_type": 2} for each in names]
    return {
        ("Metadata", 9): {"topics": named, "allow_auto_topic_creation": False},
        ("FindCoordinator", 4): {"coordinator_keys": names},
        ("ListOffsets", 7): {"topics": topics},
        ("OffsetForLeaderEpoch", 4): {"topics": epochs},
        ("OffsetCommit", 8): {"group_id": "g", "topics": topics},
        ("OffsetFetch", 7): {"group_id": "g", "topics": indexes},
        ("OffsetDelete", 0): {"group_id": "g", "topics": topics},
        ("DescribeGroups", 5): {"groups": names},
        ("ConsumerGroupDescribe", 0): {"group_ids": names},
        ("DeleteGroups", 2): {"groups_names": names},
        ("LeaveGroup", 4): {"group_id": "g", "members": [{"member_id": it} for it in names]},
        ("DescribeConfigs", 4): {"resources": resources},
        ("DeleteRecords", 2): {"topics": topics},
        ("DescribeLogDirs", 4): {"topics": plain},
        ("ElectLeaders", 2): {"topic_partitions": plain},
        ("ListPartitionReassignments", 0): {"topics": indexes},
    }


async def elements(rig: Rig, count: int) -> None:
    """Some requests take only a tenth of the limit, and close the connection beyond that."""
    await rig.topic("t")
    node = await rig.coordinator("g")
    for (api, version), fields in _requests(count).items():
        rig.phase(api)
        link = await rig.kafka(node)
        link.send(api, version, **fields)
        # The answer may have too many elements for the codec.
        if await link.is_closed() and count <= TOPICS_MAX:
            raise AssertionError(f"{api} with {count} elements was not answered")


async def connections(rig: Rig, count: int) -> None:
    """A port gets nine tenths of what is left. Those of Kafka wait for the same record."""
    await rig.topic("one")
    rig.phase("connect")
    writer, *readers = [await rig.kafka() for _ in range(count * 9 // 10)]
    for link in readers:
        await ask(link, "ApiVersions", 0)
        link.send("Fetch", 12, **fetching("one", 0, max_wait_ms=PATIENCE_MS))
    for _ in range(count // 10 * 9 // 10):
        await rig.amqp()
    rig.phase("deliver")
    await ask(writer, "Produce", 9, **producing("one", batch_of()))
    for link in readers:
        await link.receive()
    rig.phase("close")


async def _begin(link: Any, name: str) -> dict[str, int]:
    found = await ask(
        link, "InitProducerId", 4, transactional_id=name, transaction_timeout_ms=PATIENCE_MS
    )
    return {key: found[key] for key in ("producer_id", "producer_epoch")}


async def transaction(rig: Rig, count: int) -> None:
    await rig.topic("wide", count)
    leader, numbers = await rig.kafka(), list(range(count))
    link = await rig.kafka(await rig.coordinator("t", of_transaction=True))
    producer = await _begin(link, "t")
    rig.phase("AddPartitionsToTxn")
    topics = [{"name": "wide", "partitions": numbers}]
    added = {"transactional_id": "t", "topics": topics, **producer}
    await ask(link, "AddPartitionsToTxn", 3, **{f"v3and_below_{k}": v for k, v in added.items()})
    rig.phase("Produce")
    batch = batch_of([[]], b"1", **producer, base_sequence=0, transactional=True)
    await ask(leader, "Produce", 9, transactional_id="t", **producing("wide", *[batch] * count))
    rig.phase("DescribeProducers")
    await ask(
        leader, "DescribeProducers", 0, topics=[{"name": "wide", "partition_indexes": numbers}]
    )
    rig.phase("commit")
    await ask(link, "EndTxn", 3, transactional_id="t", committed=True, **producer)

    async def has_ended() -> bool:
        found = await ask(link, "DescribeTransactions", 0, transactional_ids=["t"])
        return bool(found["transaction_states"][0]["transaction_state"] == "CompleteCommit")

    await until(has_ended)


async def transactional_ids(rig: Rig, count: int) -> None:
    """All in one partition of the coordinators."""
    fitting = (name for name in map(str, itertools.count()) if partition_of(name) == 0)
    names = list(itertools.islice(fitting, count))
    node = await rig.coordinator(names[0], of_transaction=True)
    links = [await rig.kafka(node) for _ in range(200)]
    rig.phase("InitProducerId")
    await share(links, names, _begin)
    rig.phase("DescribeTransactions")
    await ask(links[0], "DescribeTransactions", 0, transactional_ids=names[: count // 10])
    rig.phase("list")
    expect("ids", len((await ask(links[0], "ListTransactions", 0))["transaction_states"]), count)
    await rig.admin.list_transactions()

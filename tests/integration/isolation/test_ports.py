"""Isolation in Kafka's Fetch and ListOffsets, in plain reads, and on the command line."""

from __future__ import annotations

import asyncio
from contextlib import AsyncExitStack, closing

import grpc
import pytest
from logd_client import aio
from logd_proto.v1 import log_pb2
from logd_wire import iter_headers

from tests.integration.cli.conftest import Shell, clean_environ
from tests.integration.isolation.test_consumer import write
from tests.support.kafka import RawClient, fetching
from tests.support.nodes import RealNode


@pytest.fixture(scope="module")
def started(tmp_path_factory):
    with RealNode(tmp_path_factory.mktemp("isolation") / "data").with_kafka() as node:
        yield node


@pytest.fixture
async def node(started):
    """A node whose topic has a commit at 0, an abort at 2, and an open transaction at 4."""
    options = {"transactional_id": "a", "transaction_timeout_ms": 900_000}
    async with AsyncExitStack() as stack:
        admin = await stack.enter_async_context(aio.Admin(started.address))
        await admin.create_topic("t", partitions=1)
        stack.push_async_callback(admin.delete_topic, "t")
        producer = await stack.enter_async_context(aio.Producer(started.address, **options))
        await write(producer, b"committed")
        await write(producer, b"aborted", commit=False)
        unfinished = await stack.enter_async_context(AsyncExitStack())
        started.transaction = await unfinished.enter_async_context(producer.transaction())
        await producer.send_and_wait("t", b"open")
        started.commit = unfinished.aclose
        yield started


def only(response):
    (topic,) = response.get("responses") or response["topics"]
    (partition,) = topic["partitions"]
    return partition


def offsets_in(answer):
    return [header.base_offset for _, header in iter_headers(answer["records"])]


async def test_kafkas_readers_get_the_stable_end_and_the_aborted_list(node):
    with closing(await RawClient.connect(node.kafka)) as client:
        await check_kafka(node, client)


async def check_kafka(node, client):
    producer_id = node.transaction.id.producer_id
    aborted = [{"producer_id": producer_id, "first_offset": 2}]
    for version, level in [(4, 1), (12, 0), (12, 1)]:
        answer = only(
            await client.call("Fetch", version, **fetching("t", 0, isolation_level=level))
        )
        assert (answer["last_stable_offset"], answer["high_watermark"]) == (4, 5)
        assert offsets_in(answer) == list(range(5 - level))
        assert answer["aborted_transactions"] == (aborted if level else None)
        latest = [{"name": "t", "partitions": [{"partition_index": 0, "timestamp": -1}]}]
        found = await client.call("ListOffsets", 2, isolation_level=level, topics=latest)
        assert only(found)["offset"] == 5 - level

    at_the_end = fetching("t", 4, isolation_level=1)
    answer = only(await client.call("Fetch", 12, **at_the_end))
    assert (offsets_in(answer), list(answer["aborted_transactions"])) == ([], [])
    client.send("Fetch", 12, **at_the_end, max_wait_ms=60_000)
    await node.commit()
    answer = only(await client.receive())
    assert (offsets_in(answer), answer["last_stable_offset"]) == ([4, 5], 6)


async def test_a_plain_read_is_committed_unless_it_says_otherwise(node):
    async with grpc.aio.insecure_channel(node.address) as channel:
        call = channel.unary_unary(
            "/logd.v1.Log/Read",
            log_pb2.ReadRequest.SerializeToString,
            log_pb2.ReadResponse.FromString,
        )

        async def read(**fields):
            found = await call(log_pb2.ReadRequest(topic="t", **fields))
            return [each.value for each in found.records], found.next_offset, found.high_watermark

        assert await read() == ([b"committed"], 4, 4)
        assert await read(read_uncommitted=True) == ([b"committed", b"aborted", b"open"], 5, 5)
        assert await read(offset=5) == ([], 5, 4)
        waiting = asyncio.create_task(read(offset=4, max_wait_ms=30_000))
        assert await read(offset=4) == ([], 4, 4)
        await node.commit()
        assert await waiting == ([b"open"], 6, 6)


async def test_consume_ends_at_the_stable_end_and_counts_records(node, tmp_path):
    shell = Shell(clean_environ(tmp_path) | {"LOGD_BOOTSTRAP": node.address})

    async def consume(*words):
        done = await asyncio.to_thread(shell.process, "consume", "t", "-e", *words)
        assert done.returncode == 0, done.stderr
        return done.stdout.split()

    assert await consume("-o", "-1") == [b"committed"]
    everything = [b"committed", b"aborted", b"open"]
    assert await consume("-g", "g", "--isolation-level", "read_uncommitted") == everything

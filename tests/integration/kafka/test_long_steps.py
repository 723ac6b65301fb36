"""Large requests and listings pause: no turn of the loop makes many calls."""

from __future__ import annotations

import asyncio
import struct
import sys
from collections import Counter
from functools import partial

from logd.http.exposition import render
from logd.http.snapshot import Snapshot
from logd.kafka.fetch_cache import STALE_MS
from logd.kafka.fetch_table import FetchTable
from logd.node.services.poller import PositionReader
from logd.rpc.edge import Edge
from logd.rpc.methods import build_methods
from logd.runtime.pacing import paced
from tests.integration.kafka.test_fetch_sessions import FetchSession
from tests.support.kafka import fetching, frame
from tests.support.rights import ROOT

CALLS_MAX = 10_000


async def most_calls_in_a_turn(work, watch=sys.setprofile, periodic=()):
    """Calls of Python and C functions, on the loop's thread. `sys.settrace` adds lines.

    Each of the `periodic` tasks has a count of its own: chance decides which of them share a turn.
    """
    counts, turn, loop = Counter(), 0, asyncio.get_running_loop()

    def count(_frame, event, _argument):
        if event in ("call", "c_call", "line"):
            current = asyncio.current_task(loop)
            counts[turn, current if current in periodic else None] += 1
        return count

    task = asyncio.ensure_future(work())
    watch(count)
    try:
        while not task.done():
            await asyncio.sleep(0)
            turn += 1
    finally:
        watch(None)
    await task
    return max(counts.values())


async def exchange(client, request):
    client.writer.write(request)
    await client.reader.readexactly(*struct.unpack(">i", await client.reader.readexactly(4)))


async def large_requests(kafka, partitions, items):
    """By name, a function that makes each request. Responses are not decoded."""
    node, client, clock = kafka.node, await kafka.connect(), kafka.node.ports.clock
    await client.call("FindCoordinator", 3, key="g")
    await node.broker.topics.create_topic("wide", partitions=partitions)
    each = [{"partition_index": n} for n in range(partitions)]
    committed = await client.call(
        "OffsetCommit", 8, group_id="g", topics=[{"name": "wide", "partitions": each}]
    )
    assert {each["error_code"] for each in committed["topics"][0]["partitions"]} == {0}
    methods = build_methods(Edge(node.services, clock, None)).unary

    def by_kafka(api, version, **fields):
        return partial(exchange, client, frame(api, version, **fields))

    def by_grpc(name, **fields):
        method = methods[f"/logd.v1.{name}"]
        return partial(method.handler, method.request_type(**fields), ROOT)

    async def scrape():
        gauges = await paced(clock, node.measure())
        await paced(clock, render(Snapshot("1", 1, True, 1, 1, 0, [], gauges=gauges), {}, ""))

    names = [f"name-{n}" for n in range(items)]
    latest = [{"name": "wide", "partitions": [{"timestamp": -1}] * items}]
    configs = [{"resource_type": 2, "resource_name": "wide"}] * (items // 50)
    return {
        "all topics": by_kafka("Metadata", 12, topics=None),
        "named topics": by_kafka(
            "Metadata",
            12,
            topics=[{"name": name} for name in names],
            allow_auto_topic_creation=False,
        ),
        "offsets": by_kafka("ListOffsets", 7, topics=latest),
        "configs": by_kafka("DescribeConfigs", 4, resources=configs),
        "log dirs": by_kafka("DescribeLogDirs", 4, topics=None),
        "groups": by_kafka("DescribeGroups", 5, groups=names),
        "coordinators": by_kafka("FindCoordinator", 4, coordinator_keys=names),
        "committed": by_kafka("OffsetFetch", 7, group_id="g", topics=None),
        "commit of unknown partitions": by_kafka(
            "OffsetCommit", 8, group_id="g", topics=[{"name": "none", "partitions": each * 12}]
        ),
        "commit of unknown topics": by_kafka(
            "OffsetCommit", 8, group_id="g", topics=[{"name": name} for name in names]
        ),
        "commit of one partition, repeated": by_kafka(
            "OffsetCommit", 8, group_id="g", topics=[{"name": "wide", "partitions": [{}] * 7_000}]
        ),
        "gRPC: lag": by_grpc("Group/GroupLag", group_id="g"),
        "gRPC: all topics": by_grpc("Log/GetMetadata", all_topics=True),
        "gRPC: named topics": by_grpc("Log/GetMetadata", topics=names),
        "gRPC: offsets": by_grpc("Log/ListOffsets", queries=[{"topic": "wide"}] * items),
        "gRPC: descriptions": by_grpc("Admin/DescribeTopics"),
        "gRPC: quorum": by_grpc("Admin/DescribeQuorum"),
        "gRPC: lags": by_grpc("Group/ListGroups", lag=True),
        "metrics": scrape,
    }


async def test_no_large_request_holds_the_loop(kafka):
    measure = partial(most_calls_in_a_turn, periodic=asyncio.all_tasks())
    requests = await large_requests(kafka, partitions=600, items=3_000)
    calls = {name: await measure(work) for name, work in requests.items()}
    assert {name: most for name, most in calls.items() if most > CALLS_MAX} == {}


async def test_metadata_has_no_loop_over_all_names_in_one_turn(kafka):
    names = [{"name": f"name-{n}"} for n in range(10_000)]
    request = frame("Metadata", 12, topics=names, allow_auto_topic_creation=False)
    work = partial(exchange, await kafka.connect(), request)
    assert await most_calls_in_a_turn(work, sys.settrace) < 2 * len(names)


async def test_a_large_fetch_request_is_followed_with_pauses(kafka, monkeypatch):
    """Up to the poll, which here has no news."""
    sizes = []

    def poll(poller, _terms, _now_ms, done):
        sizes.append(len(poller.positions))
        for row in poller.positions:
            row.answer = b""
        done({})

    monkeypatch.setattr(PositionReader, "poll", poll)
    client, many = await kafka.connect(), fetching("t", *[0] * 4_000)
    gone = [{"topic": "t", "partitions": list(range(1, 4_000))}]
    apart = [{"topic": "t", "partitions": [each]} for each in many["topics"][0]["partitions"]]
    for fields in (
        many | {"session_epoch": 0},
        {"session_id": 1, "session_epoch": 1, "forgotten_topics_data": gone},
        {"session_id": 1, "session_epoch": 2, "topics": apart},
        {"session_id": 1, "session_epoch": 3},
        # A small request that follows a small one starts in the callback of the socket.
        fetching("t", 0),
    ):
        work = partial(exchange, client, frame("Fetch", 12, **fields))
        assert await most_calls_in_a_turn(work) <= CALLS_MAX
    assert sizes == [4_000, 1, 4_000, 4_000, 1]


async def test_a_fetch_session_is_not_evicted_during_a_pause(kafka, monkeypatch):
    cache, clock = kafka.server._edge.fetch_cache, kafka.node.ports.clock
    session, update, admitted = FetchSession(await kafka.connect()), FetchTable.update, []

    def update_beside_a_rival(*arguments):
        for _ in update(*arguments):
            admitted.append(
                cache.admit("rival", cache.entries_max, clock.monotonic_ms() + STALE_MS)
            )
            yield

    await session.fetch({("t", 0): 0})
    monkeypatch.setattr(FetchTable, "update", update_beside_a_rival)
    offsets = {("t", number): 0 for number in range(1_000)}
    assert set(await session.fetch(offsets)) == set(offsets) - {("t", 0)}
    assert set(admitted) == {False}


async def test_commits_around_a_large_one_keep_their_order(kafka):
    client = await kafka.connect()
    await client.call("FindCoordinator", 3, key="g")
    for offset, count in enumerate((1, 2_000, 2)):
        topic = {"name": "t", "partitions": [{"committed_offset": offset}] * count}
        client.send("OffsetCommit", 8, group_id="g", topics=[topic])
    for count in (1, 2_000, 2):
        [topic] = (await client.receive())["topics"]
        assert [each["error_code"] for each in topic["partitions"]] == [0] * count
    [lag] = await kafka.node.services.groups.lag(ROOT, "g")
    assert lag.position.offset == 2

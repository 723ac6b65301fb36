"""Large requests and listings pause: no turn of the loop makes many calls."""

from __future__ import annotations

import asyncio
import struct
import sys
from functools import partial

from logd.http.exposition import render
from logd.http.snapshot import Snapshot
from logd.rpc.edge import Edge
from logd.rpc.methods import build_methods
from logd.runtime.pacing import paced
from tests.support.kafka import frame
from tests.support.rights import ROOT

CALLS_MAX = 10_000


async def most_calls_in_a_turn(work):
    """Calls of Python and C functions, on the loop's thread."""
    counts = [0]

    def count(_frame, event, _argument):
        counts[-1] += event in ("call", "c_call")

    task = asyncio.ensure_future(work())
    sys.setprofile(count)
    try:
        while not task.done():
            await asyncio.sleep(0)
            counts.append(0)
    finally:
        sys.setprofile(None)
    await task
    return max(counts)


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

    async def exchange(request):
        client.writer.write(request)
        await client.reader.readexactly(*struct.unpack(">i", await client.reader.readexactly(4)))

    def by_kafka(api, version, **fields):
        return partial(exchange, frame(api, version, **fields))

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
        "gRPC: all topics": by_grpc("Log/GetMetadata", all_topics=True),
        "gRPC: named topics": by_grpc("Log/GetMetadata", topics=names),
        "gRPC: offsets": by_grpc("Log/ListOffsets", queries=[{"topic": "wide"}] * items),
        "gRPC: descriptions": by_grpc("Admin/DescribeTopics"),
        "gRPC: quorum": by_grpc("Admin/DescribeQuorum"),
        "gRPC: lags": by_grpc("Group/ListGroups", lag=True),
        "metrics": scrape,
    }


async def test_no_large_request_holds_the_loop(kafka):
    requests = await large_requests(kafka, partitions=600, items=3_000)
    calls = {name: await most_calls_in_a_turn(work) for name, work in requests.items()}
    assert {name: most for name, most in calls.items() if most > CALLS_MAX} == {}

"""A partition answers as soon as any node has announced it, on the virtual loop."""

import asyncio
from unittest.mock import ANY

import pytest

from logd.kafka.errors import Code
from logd.node.services.new_partitions import WAIT_MS_MAX
from logd.testing import run
from tests.integration.kafka.test_groups import ME
from tests.support.cluster_metadata import broker, formed
from tests.support.kafka import batch, call_in, producing, session_at


def open_slowly(cluster, node, seconds):
    partitions = broker(cluster, node)._partitions
    open_missing = partitions._open_missing

    async def slowly(topics):
        await asyncio.sleep(seconds)
        await open_missing(topics)

    partitions._open_missing = slowly


async def ends_at(cluster, node, *numbers, topic="t"):
    asked = [{"partition_index": number, "timestamp": -1} for number in numbers]
    topics = [{"name": topic, "partitions": asked}]
    response = await call_in(session_at(cluster, node), "ListOffsets", 7, topics=topics)
    return [(each["error_code"], each["offset"]) for each in response["topics"][0]["partitions"]]


@pytest.mark.parametrize("nodes", [1, 3])
def test_lookups_wait_for_created_and_added_partitions(nodes):
    async def scenario(cluster):
        await formed(cluster, *cluster.processes)
        controller = broker(cluster, cluster.leader())
        for change in (
            controller.topics.create_topic("t", partitions=3),
            controller.topics.alter_topic("t", set_config={}, delete_config=(), partitions=6),
        ):
            announced = controller._metadata._news.next
            changing = asyncio.create_task(change)
            await announced.wait()
            states = controller.image.topic_named("t").partitions
            asked = (ends_at(cluster, each.leader_id, each.partition) for each in states)
            assert await asyncio.gather(*asked) == [[(0, 0)]] * len((await changing).partitions)
        assert await ends_at(cluster, 1, 6) == [(Code.UNKNOWN_TOPIC_OR_PARTITION, -1)]

    run(scenario, nodes=nodes)


def test_a_lookup_that_waits_does_not_pass_the_records_that_come_meanwhile():
    async def scenario(cluster):
        topic = await broker(cluster, 1).topics.create_topic("t", partitions=2)
        fields = producing("t", batch(b"v"), batch(b"v"))
        assert await asyncio.gather(
            ends_at(cluster, 1, 0, 1),
            session_at(cluster, 1).edge.services.records.list_offset(ME, "t", 0, "latest"),
            call_in(session_at(cluster, 1), "Produce", 9, **fields),
        ) == [[(0, 0)] * 2, (0, -1, topic.partition(0).leader_epoch), ANY]
        assert await ends_at(cluster, 1, 0, 1) == [(0, 1)] * 2
        await cluster.crash()
        await cluster.restart()
        assert broker(cluster, 1).image.topic_named("t").partition(0).partition_epoch > 0
        assert await ends_at(cluster, 1, 0, 1) == [(0, 1)] * 2

    run(scenario)


def test_a_request_waits_once_for_all_its_partitions():
    async def scenario(cluster):
        open_slowly(cluster, 1, 20)
        creating = asyncio.create_task(broker(cluster, 1).topics.create_topic("t", partitions=3))
        await asyncio.sleep(1)
        async with asyncio.timeout(WAIT_MS_MAX / 1000 + 0.1):
            assert await ends_at(cluster, 1, 0, 1, 2) == [(Code.NOT_LEADER_OR_FOLLOWER, -1)] * 3
        await creating

    run(scenario)


def test_every_leader_takes_records_once_a_creation_is_answered():
    async def scenario(cluster):
        await formed(cluster, 1, 2, 3)
        open_slowly(cluster, 2, 0.5)
        for api, version, asked in (
            ("Metadata", 12, {"name": "auto"}),
            ("CreateTopics", 7, {"name": "t", "num_partitions": 3, "replication_factor": 3}),
            ("CreatePartitions", 3, {"name": "t", "count": 6, "assignments": None}),
        ):
            await call_in(session_at(cluster, 1), api, version, topics=[asked])
            states = broker(cluster, 1).image.topic_named(asked["name"]).partitions
            fields = producing(asked["name"], *[batch(b"v")] * len(states))
            [topic] = (await call_in(session_at(cluster, 2), "Produce", 9, **fields))["responses"]
            taken = [each["error_code"] == 0 for each in topic["partition_responses"]]
            assert taken == [each.leader_id == 2 for each in states]
            assert any(taken[-3:])
        cluster.network.interceptor = lambda _, method, *__: method.endswith("/AwaitMetadata")
        response = await call_in(session_at(cluster, 1), "Metadata", 12, topics=[{"name": "old"}])
        assert response["topics"][0]["error_code"] == 0

    run(scenario, nodes=3, config={"auto.create.topics.enable": "true", "num.partitions": "3"})

"""The leader epochs of a topic that is created again send a Kafka client back to its start."""

from __future__ import annotations

import asyncio

from logd.kafka.edge import KafkaEdge, KafkaSession
from logd.kafka.errors import Code
from logd.node.logins.origin import Origin
from logd.testing import run
from tests.integration.kafka.test_log_offsets import ask
from tests.support.kafka import batch, call_in, producing
from tests.support.rights import services_of
from tests.support.rpc_server import eventually


async def test_a_position_in_the_deleted_topic_is_refused_and_ends_at_the_start(kafka):
    async def fetch(offset, **epochs):
        asked = {"fetch_offset": offset, "partition_max_bytes": 1 << 20, **epochs}
        response = await client.call("Fetch", 12, topics=[{"topic": "t", "partitions": [asked]}])
        return response["responses"][0]["partitions"][0]

    client, broker = await kafka.connect(), kafka.node.broker
    await broker.topics.delete_topic("t")
    await broker.topics.create_topic("t", partitions=1)
    await eventually(lambda: [each.led_epoch for each in broker.local_partitions()] == [1])
    await client.call("Produce", 9, **producing("t", batch(b"a", b"b", b"c")))
    assert (await fetch(2, current_leader_epoch=0))["error_code"] == Code.FENCED_LEADER_EPOCH
    diverged = await fetch(2, last_fetched_epoch=0)
    assert (diverged["diverging_epoch"]["end_offset"], diverged["records"] or b"") == (0, b"")
    assert (await ask(client, "OffsetForLeaderEpoch", 4, leader_epoch=0))["end_offset"] == 0
    assert (await fetch(0, last_fetched_epoch=0))["records"]
    assert (await fetch(2, last_fetched_epoch=1))["records"]


def test_only_a_name_that_was_used_starts_above_its_epochs_also_after_a_restart():
    async def epoch_of(cluster, name):
        session = KafkaSession(KafkaEdge(services_of(cluster), cluster.clock), Origin("test"))
        response = await call_in(session, "Metadata", 12, topics=[{"name": name}])
        return response["topics"][0]["partitions"][0]["leader_epoch"]

    async def scenario(cluster):
        await cluster.create_topic("t")
        await cluster.restart()
        await asyncio.sleep(1)
        before = await epoch_of(cluster, "t")
        await cluster.admin().delete_topic("t")
        await cluster.restart()
        for name in ("t", "other"):
            await cluster.create_topic(name)
        assert await epoch_of(cluster, "t") > before > await epoch_of(cluster, "other") == 0

    run(scenario)

"""What a client asks for on any port has its effect, is refused, or gets one warning."""

import logging

import pytest
from logd_proto.v1.queue_pb2 import ChangeQueueRequest, JobsRequest
from logd_wire.errors import InvalidRequestError

from logd.node.client_warnings import Warnings
from logd.rpc.edge import Edge
from logd.rpc.queue import QueueHandlers
from logd.testing import run
from tests.support.amqp_edge import amqp_node
from tests.support.kafka import kafka_node
from tests.support.rights import ROOT, rpc, services_of


def check_warnings(caplog, *parts):
    found = [text for text in caplog.messages if "has no effect" in text]
    assert len(found) == len(parts), found
    assert all(part in text for part, text in zip(parts, found, strict=True)), found


async def test_amqp_arguments(tmp_path, caplog):
    async with amqp_node(tmp_path) as amqp:
        client = await amqp.open()
        for name in ("a", "b"):
            given = {"x-message-ttl": 5, "x-queue-type": "classic", "x-queue-mode": "lazy"}
            given |= {"x-message-deduplication": True, "forged\nline": 1}
            await client.call("queue.declare", name, *[False] * 5, given)
            given = {"alternate-exchange": "x", "x-delayed-type": "direct"}
            await client.call(
                "exchange.declare", f"{name}1", "x-delayed-message", *[False] * 5, given
            )
            await client.call("exchange.declare", f"{name}2", "direct", *[False] * 5, given)
            given = {"x-priority": 1, "x-stream-offset": "first"}
            await client.call("basic.consume", name, b"", True, False, False, False, given)
    check_warnings(
        caplog,
        "'x-message-deduplication' of queue.declare",
        r"'forged\nline'",
        "'x-delayed-type' of exchange.declare has no effect (first seen for 'a2')",
        "'no-local' of basic.consume",
        "'x-stream-offset'",
    )


async def test_the_retention_time_of_a_kafka_commit(tmp_path, caplog):
    async with kafka_node(tmp_path) as kafka:
        await kafka.node.broker.topics.create_topic("t", partitions=1)
        client = await kafka.connect()
        topics = [{"name": "t", "partitions": [{"partition_index": 0}]}]
        for group, ms in (("a", -1), ("b", 10**10), ("c", 10**10)):
            await client.call("FindCoordinator", 0, key=group)
            answer = await client.call(
                "OffsetCommit", 2, group_id=group, retention_time_ms=ms, topics=topics
            )
            assert answer["topics"][0]["partitions"][0]["error_code"] == 0
    check_warnings(caplog, "retention time in the commits of group 'b'")


def test_topic_settings(caplog):
    async def scenario(cluster):
        admin, unclean = cluster.admin(), "unclean.leader.election.enable"
        for name, codec in (("a", "producer"), ("b", "zstd"), ("c", "lz4")):
            await admin.create_topic(name, config={"compression.type": codec, unclean: "false"})
        await admin.create_topic("q", config={"compression.type": "lz4", "queue": "true"})
        await admin.alter_topic("c", set_config={unclean: "true"})

    run(scenario)
    check_warnings(caplog, "topic 'q': compression.type", "topic 'c': unclean")


def test_the_fields_of_calls_about_jobs():
    async def scenario(cluster):
        async def change(action, **fields):
            request = ChangeQueueRequest(queue="q", action=action, **fields)
            return (await handlers.change(request, ROOT)).count

        handlers = QueueHandlers(Edge(services_of(cluster), cluster.clock, None))
        await cluster.admin().create_topic("q", config={"queue": "true"})
        await rpc(cluster, ROOT, "Log/Append", topic="q", records=[{"value": b"{}"}] * 3)
        with pytest.raises(InvalidRequestError, match=r"offsets has no effect in .*'purge'"):
            await change("purge", states=["waiting"], offsets=[0])
        assert await change("cancel", offsets=[0], delay_ms=0, priority=0) == 1
        with pytest.raises(InvalidRequestError, match=r"delay_ms has no effect in Queue\.Change"):
            await change("retry", offsets=[0], delay_ms=5)
        assert await change("discard", offsets=[0, 1], states=["failed"]) == 1
        with pytest.raises(InvalidRequestError, match=r"id has no effect in Queue\.Jobs"):
            await handlers.jobs(JobsRequest(queue="q", state="waiting", id=b"x"), ROOT)
        page = await handlers.jobs(JobsRequest(queue="q", state="waiting"), ROOT)
        assert [job.offset for job in page.jobs] == [1, 2]

    run(scenario)


def test_ever_new_subjects_fill_neither_log_nor_memory(caplog):
    async def scenario(cluster):
        warn = Warnings(logging.getLogger("test"), cluster.clock)
        for number in range(3_000):
            warn.once(str(number))

    run(scenario)
    assert sum(each.name == "test" for each in caplog.records) == 1_100

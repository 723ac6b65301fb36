"""Writes whose clients ask for no answer, at a quota and at a stop."""

import asyncio
from types import SimpleNamespace

import pytest

from logd.model.ids import TopicPartitionId
from logd.model.quotas import Scope
from logd.node.listeners.catching_up import CATCH_UP_MS, catch_up
from logd.testing import run
from tests.support import amqp_edge, kafka
from tests.support.logins import node_at
from tests.support.rights import ROOT

AMQP = {"listeners.amqp": "127.0.0.1:0"}
COUNT, BODY = 60, bytes(10_000)


async def slow_down(node):
    await node.services.quotas.alter(ROOT, Scope(user="*"), {"produce_rate": 1}, ())


async def until_a_write_waits(node):
    async with asyncio.timeout(30):
        while not any(each.is_waiting for each in node.broker.quotas.rates._throttles):
            await asyncio.sleep(0.02)


async def amqp_client(node):
    host, _, port = node.config.listeners.amqp.rpartition(":")
    return await amqp_edge.RawClient(*await asyncio.open_connection(host, int(port))).open()


@pytest.fixture
def patient(monkeypatch):
    monkeypatch.setattr("logd.node.listeners.catching_up.CATCH_UP_MS", 600_000)


async def test_a_stop_stores_the_amqp_messages_that_wait_in_a_socket(tmp_path, patient):
    async with node_at(tmp_path, AMQP, enforced=False) as node:
        await slow_down(node)
        client = await amqp_client(node)
        await client.declare("q")
        client.write(amqp_edge.publishing("q", BODY) * COUNT)
        await until_a_write_waits(node)
    assert (await client.expect("connection.close"))[0] == 320
    client.writer.close()
    async with node_at(tmp_path, AMQP, enforced=False) as node:
        client = await amqp_client(node)
        assert await client.declare("q") == COUNT
        client.writer.close()


async def test_a_stop_stores_the_kafka_records_that_wait_in_a_socket(tmp_path, patient):
    async with node_at(tmp_path, enforced=False) as node:
        await node.broker.topics.create_topic("t", partitions=1)
        await slow_down(node)
        client = await kafka.RawClient.connect(node.config.listeners.kafka)
        for _ in range(COUNT):
            client.send("Produce", 9, **kafka.producing("t", kafka.batch(BODY), acks=0))
        await until_a_write_waits(node)
        partition = node.broker.find(TopicPartitionId(node.broker.image.topic_ids["t"], 0), -1)
    client.close()
    assert partition.high_watermark == COUNT


def test_a_client_that_goes_on_writing_delays_a_stop_only_briefly():
    async def scenario(cluster):
        begun_ms = cluster.clock.monotonic_ms()
        await catch_up([SimpleNamespace(idle_at=None)], cluster.clock)
        assert cluster.clock.monotonic_ms() - begun_ms == pytest.approx(CATCH_UP_MS, abs=200)

    run(scenario)


def test_the_node_warns_once_of_records_that_a_quota_drops(caplog):
    async def scenario(cluster):
        await cluster.create_topic("t", partitions=1)
        await cluster.producer().send_and_wait("t", BODY)
        await cluster.admin().set_quota(topic="t", stored=1)
        await asyncio.sleep(5)
        producer = cluster.producer(acks=0)
        for _ in range(3):
            await producer.send_and_wait("t", b"lost")
        await producer.close()
        assert caplog.text.count("are dropped: more records in t would exceed the quota") == 1

    run(scenario)

"""A node that is out of service with a hung disk sends the clients of each port away."""

import asyncio
import math

import pytest
from logd_wire.errors import ErrorCode, LogdError

from logd.runtime.cluster.stall import Stall
from logd.testing import run
from logd.testing.cluster import address_of
from tests.sim.sick import faults
from tests.support.amqp_edge import amqp_node
from tests.support.kafka import kafka_node

REASON = "node 1 is out of service: its disk hangs or is full"


async def hang(cluster, node):
    faults.stall(cluster, node, math.inf)
    async with asyncio.timeout(8):
        while not cluster.processes[node].node.broker.stall.is_on:
            await asyncio.sleep(0.1)


@pytest.mark.parametrize("sick", [1, 2])
def test_new_clients_that_know_only_the_stalled_node_use_the_others(sick):
    async def scenario(cluster):
        await hang(cluster, sick)
        await cluster.admin(node=sick).create_topic("later", partitions=1)
        assert [each.name for each in await cluster.admin(node=sick).list_topics()] == ["later"]
        await cluster.producer(node=sick).send_and_wait("later", b"one")
        assert (await cluster.admin(node=sick).describe_quorum()).node_id == sick
        faults.cure(cluster, sick)

    run(scenario, nodes=3)


def test_a_consumer_whose_read_hangs_goes_to_the_next_leader():
    async def scenario(cluster):
        topic = await cluster.admin().create_topic("orders", partitions=1)
        await cluster.producer().send_and_wait("orders", b"one")
        faults.stall(cluster, topic.partitions[0].leader, math.inf)
        consumer = cluster.consumer("orders", auto_offset_reset="earliest")
        assert (await consumer.getone(timeout=8)).value == b"one"
        faults.cure(cluster, topic.partitions[0].leader)

    run(scenario, nodes=3)


async def test_a_stall_fails_calls_and_swallows_no_other_cancellation():
    stall, code = Stall(1), ErrorCode.REQUEST_TIMED_OUT
    calls = [asyncio.create_task(stall.interrupting(asyncio.Future(), code)) for _ in range(2)]
    await asyncio.sleep(0)
    calls[1].cancel()
    stall.update(is_on=True)
    stall.update(is_on=True)
    with pytest.raises(LogdError, match=REASON) as ended:
        await calls[0]
    await asyncio.wait(calls)
    assert ended.value.code is code and calls[1].cancelled()


async def test_kafka_connections_are_closed_until_the_stall_ends(tmp_path):
    async with kafka_node(tmp_path) as kafka:
        client, stall = await kafka.connect(), kafka.node.broker.stall
        await client.call("ApiVersions", 0)
        stall.update(is_on=True)
        assert await client.is_closed()
        assert await (await kafka.connect()).is_closed()
        stall.update(is_on=False)
        assert (await (await kafka.connect()).call("ApiVersions", 0))["error_code"] == 0


async def test_connections_refused_during_a_stall_do_not_count_against_the_limit(tmp_path):
    async with kafka_node(tmp_path) as kafka:
        kafka.node.broker.stall.update(is_on=True)
        assert await (await kafka.connect()).is_closed()
        assert kafka.node.services.connections.used_share == 0


async def test_amqp_connections_are_closed_with_the_reason_until_the_stall_ends(tmp_path):
    async with amqp_node(tmp_path) as amqp:
        client, stall = await amqp.open(), amqp.node.broker.stall
        stall.update(is_on=True)
        code, text, *_ = await client.expect("connection.close")
        assert code == 320 and REASON in str(text)
        assert await (await amqp.connect()).reader.read() == b""
        stall.update(is_on=False)
        await amqp.check_serves()


def test_a_producer_asks_a_silent_leader_for_metadata_again_once_that_answers():
    async def scenario(cluster):
        topic = await cluster.admin().create_topic("orders", partitions=1)
        leader, follower, _ = topic.partitions[0].replicas
        producer = cluster.producer()
        await producer.send_and_wait("orders", b"one")
        faults.stall(cluster, follower, math.inf)
        sending = asyncio.create_task(producer.send_and_wait("orders", b"two"))
        await asyncio.sleep(1.2)
        doubted = producer._life.use().cluster._candidates._failed
        assert address_of(leader) in doubted
        faults.cure(cluster, follower)
        await sending
        assert address_of(leader) not in doubted

    run(scenario, nodes=3)

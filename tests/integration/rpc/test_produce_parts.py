"""Batches in parts, from clients that stall or break the rules."""

from __future__ import annotations

import asyncio

import pytest
from logd_client._transport.methods import PRODUCE
from logd_proto.v1.log_pb2 import ProduceBatch, ProduceRequest
from logd_wire.errors import ErrorCode, InvalidRequestError, OverloadedError
from logd_wire.limits import MIB

from logd.testing import run
from tests.support.cluster_metadata import broker
from tests.support.loops import until

SETTINGS = {"topic_defaults.max.message.bytes": "10MiB", "limits.produce_bytes": "16MiB"}


async def announcing(cluster, size):
    await cluster.create_topic("t")
    topic_id = broker(cluster, 1).image.topic_ids["t"]
    stream = cluster.transport().connect(cluster.address).stream(PRODUCE)
    batch = ProduceBatch(id=7, topic_id=topic_id, leader_epoch=-1, acks=-1, size=size)
    await stream.write(ProduceRequest(batches=[batch]))
    return stream


def arrivals(cluster):
    return cluster.process.node.services.records.arrivals


@pytest.mark.parametrize(
    ("size", "code"),
    [
        (10 * MIB + 1, ErrorCode.BATCH_TOO_LARGE),
        (2**31 - 1, ErrorCode.BATCH_TOO_LARGE),
        (-1, ErrorCode.INVALID_REQUEST),
    ],
)
def test_a_size_is_refused_before_any_part(size, code):
    async def scenario(cluster):
        (result,) = (await (await announcing(cluster, size)).read()).results
        assert (result.id, result.error.code, arrivals(cluster).held) == (7, code, 0)

    run(scenario, config=SETTINGS, limit_s=60)


@pytest.mark.parametrize("size", [0, MIB - 1, 10 * MIB])
def test_a_wrong_part_ends_the_stream(size):
    async def scenario(cluster):
        stream = await announcing(cluster, 9 * MIB)
        await stream.write(ProduceRequest(part=bytes(size)))
        assert (await stream.read()).results[0].error.code == ErrorCode.INVALID_REQUEST
        with pytest.raises(InvalidRequestError, match=f"its next part has {size}"):
            await stream.read()
        assert arrivals(cluster).held == 0

    run(scenario, config=SETTINGS, limit_s=60)


def test_a_stalled_batch_keeps_its_room_only_while_nobody_needs_it():
    async def scenario(cluster):
        stream = await announcing(cluster, 9 * MIB)
        await asyncio.sleep(30)
        assert arrivals(cluster).held == 9 * MIB
        await cluster.producer().send_and_wait("t", bytes(9 * MIB), timeout=10)
        await stream.read()
        with pytest.raises(OverloadedError, match="does not complete its batch"):
            await stream.read()

    run(scenario, config=SETTINGS, limit_s=120)


def test_a_client_that_leaves_gives_its_room_back():
    async def scenario(cluster):
        stream = await announcing(cluster, 9 * MIB)
        await until(lambda: arrivals(cluster).held)
        stream.cancel()
        await until(lambda: not arrivals(cluster).held)

    run(scenario, config=SETTINGS, limit_s=60)

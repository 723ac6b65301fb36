"""A waiting member hears of the batches that compiled code appends and commits."""

from __future__ import annotations

import asyncio

import pytest
from logd_proto.v1 import log_pb2
from logd_wire import WireRecord, encode_batch

from logd.rpc.produce import METHOD
from logd.testing import run
from tests.integration.shares.test_failovers import apart
from tests.support.cluster_metadata import broker
from tests.support.needs import compiled_only
from tests.support.shares import ACCEPT, configure


@compiled_only
@pytest.mark.parametrize("isolation", ["read_uncommitted", "read_committed"])
def test_a_waiting_fetch_gets_each_batch_of_a_tail_at_once(isolation):
    async def scenario(cluster):
        a = await apart(cluster, records=0)
        await configure(cluster, share_isolation_level=isolation)
        tails, clock = broker(cluster, 1).driver.tails, cluster.clock
        stream = cluster.transport().connect(cluster.address).stream(METHOD)
        fields, before = {"topic_id": a.topic_id, "leader_epoch": -1}, tails.appended_batches
        for offset in range(20):
            fetching = asyncio.ensure_future(a.fetch(max_wait_ms=10_000))
            await asyncio.sleep(0.1)
            sent_ms = clock.monotonic_ms()
            records = encode_batch([WireRecord(0, clock.wall_ms(), None, b"v")])
            await stream.write(
                log_pb2.ProduceRequest(batches=[{"acks": -1, "records": records, **fields}])
            )
            [held] = await fetching
            # The survey of each second would find the record too.
            assert held.offset == offset and clock.monotonic_ms() - sent_ms < 300
            assert not await a.say(ACCEPT, held)
            await stream.read()
        stream.cancel()
        assert tails.appended_batches - before >= 15

    run(scenario, nodes=3)

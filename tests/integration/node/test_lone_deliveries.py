"""What a consumer without a prefetch limit tells its queue, and where new jobs come from."""

import asyncio

import pytest
from logd_wire import WireRecord, decode_batch

from logd.model.work import LEASES_MAX
from logd.queues.queue import Queue
from logd.testing import run
from tests.integration.jobs.scenes import in_memory
from tests.integration.runtime.test_idle_queues import calls_in, drivers_of
from tests.support.flows import Queues
from tests.support.message_client import Client
from tests.support.needs import compiled_only


@pytest.mark.parametrize(("settings", "reports"), [({}, 0), ({"rate": "100/1s"}, 1)])
def test_only_a_limited_queue_hears_of_a_delivery_before_its_ack(settings, reports, monkeypatch):
    settled, on_frame = [], Queue.on_frame

    def noted(queue, session, frame, *times):
        settled.append(frame.settled)
        on_frame(queue, session, frame, *times)

    async def scenario(cluster):
        client = Client(cluster)
        queue = await client.declare("q", settings, in_memory=True)
        consumer = await client.consume(queue, LEASES_MAX)
        await client.send(queue, b"a")
        taken = await consumer.receive()
        monkeypatch.setattr(Queue, "on_frame", noted)
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(consumer.receive(), 0.1)
        consumer.ack(taken)
        await consumer.settled()
        assert settled.index((taken[0].offset,)) == reports

    run(scenario)


def test_a_consumer_that_never_acknowledges_gets_a_backlog_without_waiting_for_heartbeats():
    async def scenario(cluster):
        client = Client(cluster)
        queue, left = await client.declare("q", in_memory=True), 4_500
        await client.send(queue, *[b""] * left)
        consumer = await client.consume(queue, LEASES_MAX)
        # The time is simulated.
        async with asyncio.timeout(1):
            while left > 0:
                left -= len(await consumer.receive())
        assert left == 0

    run(scenario)


async def reader_with_two_batches(cluster):
    """Returns it with the offsets of their six jobs, whose values are 0 to 5."""
    queues, offsets = await Queues(cluster).create("q"), []
    # The first batch of a segment enters no tail.
    await queues.add("q", WireRecord(0, 1, None, b""))
    for first in (0, 3):
        added = await queues.add(
            "q", *(WireRecord(0, 1, None, b"%d" % (first + n)) for n in range(3))
        )
        offsets += range(added.base_offset, added.base_offset + 3)
        await queues.jobs("q", "waiting")
    (driver,) = drivers_of(cluster.process)
    return driver.reader, offsets


@compiled_only
@in_memory
async def test_only_a_batch_that_is_leased_whole_is_not_encoded_again(cluster):
    reader, offsets = await reader_with_two_batches(cluster)
    for some, encodings in ((offsets[3:], 0), (offsets[3:5], 1)):
        with calls_in("/runtime/queues/") as calls:
            assert reader.cached_frame(some)[1] == len(some)
        assert calls["frame_of"] == encodings


@compiled_only
@in_memory
async def test_new_jobs_come_from_memory_however_they_are_leased(cluster):
    reader, offsets = await reader_with_two_batches(cluster)
    assert offsets[3] > offsets[2] + 1, "a turn lies between the batches"
    for lease in ([3, 4, 5], [0, 1, 2], [0, 2, 1], [5, 0], [0], [1, 2, 3], [0, 1, 2, 3, 4, 5]):
        frame, count = reader.cached_frame([offsets[each] for each in lease])
        assert [int(each.value) for each in decode_batch(frame)] == lease
        assert count == len(lease)

"""What a consumer without a prefetch limit tells its queue, and how long new jobs are kept."""

import asyncio
from types import SimpleNamespace

import pytest
from logd_wire import WireRecord, decode_batch, encode_batch

from logd.model.work import LEASES_MAX
from logd.queues.queue import Queue
from logd.runtime.queues.delivery import JobReader
from logd.testing import run
from tests.support.message_client import Client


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


def test_a_new_job_outlasts_a_tick_during_its_commit_and_is_freed_by_the_next():
    reader = JobReader(SimpleNamespace(config=SimpleNamespace(uses_append_time=False)), None)
    batch = encode_batch([WireRecord(0, 1, None, b"a")])
    reader.keep(batch, 7)
    reader.keep(batch, 8)
    reader.tick()
    assert reader.cached_frame([7]) == (batch, 1)
    reader.tick()
    assert not reader.keeps_batch


def test_a_larger_batch_outlasts_a_tick_only_if_it_is_kept_alone():
    reader = JobReader(SimpleNamespace(config=SimpleNamespace(uses_append_time=False)), None)
    batch = encode_batch([WireRecord(0, 1, None, bytes(12_000))])
    reader.keep(batch, 7)
    reader.tick()
    assert reader.cached_frame([7]) == (batch, 1)
    reader.keep(batch, 8)
    reader.keep(batch, 9)
    reader.tick()
    assert not reader.keeps_batch


def reader_with_two_batches(**options):
    """Of the jobs 10 to 12 and 14 to 16, whose values are their offsets."""
    reader = JobReader(SimpleNamespace(config=SimpleNamespace(uses_append_time=False)), None)
    for first in (10, 14):
        start = options.get("base_offset", 0)
        records = [WireRecord(start + n, 1, None, b"%d" % (first + n)) for n in range(3)]
        reader.keep(batch := encode_batch(records, **options), first)
    return reader, batch


def test_a_batch_that_is_leased_whole_is_not_encoded_again():
    reader, last = reader_with_two_batches()
    reader.cached_frame([10])
    assert reader.cached_frame([14, 15, 16])[0] is last


@pytest.mark.parametrize("base_offset", [0, 5])
@pytest.mark.parametrize(
    "leases",
    [
        [[14, 15, 16], [10, 11, 12]],
        [[10, 12, 11], [16, 15, 14]],
        [[10], [11, 12, 14], [15, 16]],
        [[10, 11, 12, 14, 15, 16]],
    ],
)
def test_new_jobs_come_from_memory_however_they_are_leased(leases, base_offset):
    reader, _ = reader_with_two_batches(base_offset=base_offset)
    for offsets in leases:
        frame, count = reader.cached_frame(offsets)
        assert [int(each.value) for each in decode_batch(frame)] == offsets
        assert count == len(offsets)
    assert not reader.keeps_batch

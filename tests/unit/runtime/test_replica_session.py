"""One follower's stream at the leader: positions in, chunks out."""

from __future__ import annotations

import asyncio
import errno
from typing import Any

from logd_wire.errors import ErrorCode, NotLeaderError, StorageFailedError

from logd.model.ids import LeaderEpoch, NodeId, TopicPartitionId
from logd.runtime.replica_frames import EpochEnd, ReplicaPosition
from logd.runtime.replication.replica_server import CHUNK_BYTES, NEWS_DELAY_MS
from tests.support.loops import settle
from tests.support.partitions import NODE_EPOCHS, led_by
from tests.support.replica_sessions import KEY, Rig, offsets

# --- positions -----------------------------------------------------------------------------------


async def test_a_position_is_an_acknowledgement_at_once(rig: Rig) -> None:
    answer = rig.bench.produce()
    await rig.bench.synced()
    rig.bench.followers_at(1, 3)
    rig.at(1)
    assert answer.done(), "before anything is sent to the follower"
    assert rig.partition.high_watermark == 1


async def test_a_position_that_does_not_fit_acknowledges_nothing(rig: Rig) -> None:
    answer = rig.bench.produce()
    await rig.bench.synced()
    rig.bench.followers_at(1, 3)
    rig.at(1, last_epoch=3)
    assert (await rig.chunk()).diverging == EpochEnd(-1, 0)
    rig.at(9)
    assert (await rig.chunk()).diverging == EpochEnd(4, 1)
    rig.at(1, leader_epoch=LeaderEpoch(3))
    assert isinstance((await rig.chunk()).error, NotLeaderError)
    rig.at(1, node_epoch=11)
    assert not answer.done() and rig.partition.high_watermark == 0
    rig.at(1)
    assert answer.done()


async def test_whoever_has_no_replica_or_asks_elsewhere_is_refused(rig: Rig) -> None:
    rig.at(0, -1, leader_epoch=LeaderEpoch(3))
    found = await rig.chunk()
    assert found.error is not None and found.error.code is ErrorCode.FENCED_LEADER_EPOCH
    assert (found.partition, found.leader_epoch) == (KEY, 3)
    unknown = TopicPartitionId(KEY.topic_id, 7)
    rig.at(0, -1, partition=unknown)
    found = await rig.chunk()
    assert found.partition == unknown and isinstance(found.error, NotLeaderError)
    rig.session = rig.another(9)
    rig.at(0, -1)
    found = await rig.chunk()
    assert found.error is not None and "node 9 has no replica of orders-0" in found.error.message


async def test_who_comes_before_a_leadership_has_begun_is_heard_as_soon_as_it_has(
    rig: Rig,
) -> None:
    """Whether this node has only not begun, or has not even heard that it leads."""
    await rig.wrote(1)
    waiting = await rig.quiet()
    rig.at(1, leader_epoch=LeaderEpoch(5))
    rig.bench.followers_at(1, 3)
    assert rig.partition.high_watermark == 0, "nothing is acknowledged to another leadership"
    rig.bench.follow(led_by(1, epoch=5, partition_epoch=1))
    rig.session.take_all([ReplicaPosition(KEY, LeaderEpoch(5), 12, 1, 4)])
    await rig.bench.synced()
    assert not waiting.done()
    rig.bench.followers_at(1, 3)
    assert rig.partition.high_watermark == 1
    await rig.wrote(1)
    [chunk] = await waiting
    assert (chunk.leader_epoch, offsets(chunk), chunk.error) == (5, [1], None)


async def test_who_comes_early_is_refused_once_another_node_leads(rig: Rig) -> None:
    rig.at(0, -1, leader_epoch=LeaderEpoch(5))
    waiting = await rig.quiet()
    rig.bench.follow(led_by(3, epoch=5, partition_epoch=1))
    [chunk] = await waiting
    assert isinstance(chunk.error, NotLeaderError)
    assert chunk.leader_epoch == 5
    await rig.quiet()


async def test_who_comes_early_and_goes_is_forgotten(rig: Rig) -> None:
    rig.at(0, -1, leader_epoch=LeaderEpoch(5))
    waiting = await rig.quiet()
    rig.at(0, -1, leader_epoch=LeaderEpoch(5), stop=True)
    await rig.bench.lead(led_by(1, epoch=5, partition_epoch=1))
    await rig.wrote(1)
    await settle()
    assert not waiting.done()
    assert rig.partition.feeds == {}


async def test_the_newest_of_early_positions_counts(rig: Rig) -> None:
    await rig.wrote(1, 1)
    rig.at(0, -1, leader_epoch=LeaderEpoch(5))
    rig.at(1, leader_epoch=LeaderEpoch(5))
    waiting = await rig.quiet()
    await rig.bench.lead(led_by(1, epoch=5, partition_epoch=1))
    assert offsets((await waiting)[0]) == [1]


# --- records -------------------------------------------------------------------------------------


async def test_a_chunk_comes_for_a_position_and_for_nothing_else(rig: Rig) -> None:
    await rig.wrote(2, 1)
    waiting = await rig.quiet()
    rig.at(0, -1)
    [chunk] = await waiting
    assert offsets(chunk) == [0, 2]
    assert (chunk.partition, chunk.leader_epoch, chunk.append_time_ms) == (KEY, 4, 1_000)
    await rig.wrote(1)
    waiting = await rig.quiet()
    rig.at(3)
    assert offsets((await waiting)[0]) == [3]


async def test_records_are_sent_before_they_are_durable_here(rig: Rig) -> None:
    rig.at(0, -1)
    waiting = await rig.quiet()
    rig.bench.produce()
    await settle()
    assert len(rig.bench.disk.syncs) == 1 and rig.partition.view.durable_end_offset == 0
    assert waiting.done(), "the follower syncs at the same time"
    assert offsets(waiting.result()[0]) == [0]


async def test_who_waits_is_woken_by_what_is_written(rig: Rig) -> None:
    rig.at(0, -1)
    waiting = await rig.quiet()
    await rig.wrote(1)
    [chunk] = await waiting
    assert offsets(chunk) == [0]


async def test_the_newest_position_counts(rig: Rig) -> None:
    await rig.wrote(1, 1, 1)
    rig.disk.held = []
    rig.at(0, -1)
    waiting = await rig.quiet()
    rig.at(2)
    [read] = rig.disk.held
    rig.disk.held = None
    read()
    [chunk] = await waiting
    assert offsets(chunk) == [2], "what was read for the position before is thrown away"


async def test_a_chunk_is_bounded_but_a_batch_may_exceed_it(rig: Rig) -> None:
    rig.bench.free_bytes = 1 << 30
    await rig.wrote(1, 1, 1, size=CHUNK_BYTES * 2 // 5)
    await rig.wrote(3, size=CHUNK_BYTES * 2 // 5)
    rig.at(0, -1)
    assert offsets(await rig.chunk()) == [0, 1]
    rig.at(2)
    assert offsets(await rig.chunk()) == [2]
    rig.at(3)
    assert offsets(await rig.chunk()) == [3]


async def test_a_broken_stream_that_ends_late_takes_nothing_from_the_next_one(rig: Rig) -> None:
    await rig.wrote(1)
    state = led_by(1, isr=(1, 3), partition_epoch=1)
    rig.partition.follow(state, {node: epoch for node, epoch in NODE_EPOCHS.items() if node != 2})
    broken, rig.session = rig.session, rig.another(2)
    for session in (broken, rig.session):
        session.take_all([ReplicaPosition(KEY, LeaderEpoch(4), 12, end_offset=1, last_epoch=4)])
    broken.close()
    rig.bench.follow(state)
    [proposal] = rig.bench.proposals
    assert NodeId(2) in dict(proposal.isr)


async def test_a_late_position_of_a_broken_stream_puts_nobody_out_of_sync(rig: Rig) -> None:
    await rig.wrote(1, 1)
    broken, rig.session = rig.session, rig.another(2)
    rig.at(2)
    broken.take_all([ReplicaPosition(KEY, LeaderEpoch(4), 12, end_offset=1, last_epoch=4)])
    assert rig.bench.proposals == []
    assert await broken.next_frames() == ((), ())


async def test_what_cannot_be_read_is_told(rig: Rig) -> None:
    await rig.wrote(1)
    rig.bench.files.before = _fail_reads
    rig.at(0, -1)
    assert isinstance((await rig.chunk()).error, StorageFailedError)
    await rig.quiet()


def _fail_reads(operation: str, *_: Any) -> None:
    if "read" in operation:
        raise OSError(errno.EIO, "segment 0 is damaged")


# --- news ----------------------------------------------------------------------------------------


async def test_news_wait_a_moment_for_records_and_are_told_once(rig: Rig) -> None:
    await rig.wrote(1)
    rig.at(0, -1)
    assert (await rig.chunk()).high_watermark == 0
    rig.at(1)
    waiting = await rig.quiet()
    rig.bench.followers_at(1, 3)
    await settle()
    assert not waiting.done()
    rig.bench.now_ms += NEWS_DELAY_MS
    rig.session._wake.set()
    [chunk] = await waiting
    assert (chunk.records, chunk.high_watermark, chunk.append_time_ms) == (b"", 1, -1)
    rig.at(1)
    rig.bench.now_ms += NEWS_DELAY_MS
    rig.session._wake.set()
    await rig.quiet()


async def test_news_travel_with_records_that_come_in_time(rig: Rig) -> None:
    await rig.wrote(1)
    rig.at(0, -1)
    await rig.chunk()
    rig.at(1)
    rig.bench.followers_at(1, 3)
    waiting = await rig.quiet()
    await rig.wrote(1)
    [chunk] = await waiting
    assert (offsets(chunk), chunk.high_watermark) == ([1], 1)
    rig.bench.now_ms += NEWS_DELAY_MS
    rig.at(2)
    rig.session._wake.set()
    await rig.quiet()


async def test_news_come_by_themselves(rig: Rig) -> None:
    """By the clock, with nobody to wake the session."""
    await rig.wrote(1)
    rig.at(0, -1)
    await rig.chunk()
    loop = asyncio.get_running_loop()
    clock: Any = rig.session._clock
    clock.monotonic_ms = lambda: int(loop.time() * 1000)
    rig.at(1)
    rig.bench.followers_at(1, 3)
    assert (await rig.chunk()).high_watermark == 1


async def test_a_new_leadership_of_the_same_node_tells_its_news_again(rig: Rig) -> None:
    """A follower forgets with the leadership what its leader had told it."""
    await rig.wrote(1)
    rig.bench.followers_at(1, 3)
    rig.at(1)
    waiting = await rig.quiet()
    rig.bench.now_ms += NEWS_DELAY_MS
    rig.session._wake.set()
    assert (await waiting)[0].high_watermark == 1
    await rig.bench.lead(led_by(1, epoch=5, partition_epoch=1))
    rig.at(1, leader_epoch=LeaderEpoch(5))
    waiting = await rig.quiet()
    rig.bench.now_ms += NEWS_DELAY_MS
    rig.session._wake.set()
    async with asyncio.timeout(5):
        assert (await waiting)[0].high_watermark == 1


async def test_what_was_read_in_one_leadership_tells_nothing_of_the_next(rig: Rig) -> None:
    await rig.wrote(1)
    rig.disk.held = []
    rig.at(0, -1)
    waiting = await rig.quiet()
    await rig.bench.lead(led_by(1, epoch=5, partition_epoch=1))
    [read] = rig.disk.held
    rig.disk.held = None
    read()
    assert (await waiting)[0].leader_epoch == 4
    rig.at(1, leader_epoch=LeaderEpoch(5))
    waiting = await rig.quiet()
    rig.bench.now_ms += NEWS_DELAY_MS
    rig.session._wake.set()
    async with asyncio.timeout(5):
        assert (await waiting)[0].leader_epoch == 5


async def test_a_start_that_is_told_again_asks_for_nothing(rig: Rig) -> None:
    await rig.wrote(1)
    rig.bench.followers_at(1, 3, start=1)
    rig.at(1)
    waiting = await rig.quiet()
    rig.partition.log.trim(1)
    rig.partition.start_moved()
    rig.at(1, start_offset=1, again=True)
    assert rig.partition.trimmed_end == 1
    await rig.wrote(1)
    [chunk] = await waiting
    assert offsets(chunk) == [1]
    # It is on its way, and answered with the next position.
    rig.at(1, start_offset=1, again=True)
    await rig.quiet()


# --- positions that do not fit -------------------------------------------------------------------


async def test_logs_that_part_are_told_where(rig: Rig) -> None:
    await rig.wrote(2)
    await rig.bench.lead(led_by(1, epoch=6, partition_epoch=1))
    await rig.wrote(1)
    rig.at(5, 5, leader_epoch=LeaderEpoch(6))
    chunk = await rig.chunk()
    assert (chunk.diverging, chunk.records, chunk.too_low) == (EpochEnd(4, 2), b"", False)
    rig.at(2, 4, leader_epoch=LeaderEpoch(6))
    assert offsets(await rig.chunk()) == [2]


async def test_the_end_of_the_last_chunk_fits_only_with_its_epoch_and_within_the_log(
    rig: Rig,
) -> None:
    rig.at(0, -1)
    await rig.wrote(1)
    await rig.chunk()
    rig.at(1, last_epoch=3)
    assert (await rig.chunk()).diverging == EpochEnd(-1, 0)
    await rig.wrote(1, 1)
    rig.partition.log.trim(2)
    rig.at(1)
    assert (await rig.chunk()).too_low


async def test_who_is_below_the_start_is_told_so(rig: Rig) -> None:
    await rig.wrote(2, 2)
    rig.bench.followers_at(4, 2, 3)
    rig.partition.log.trim(2)
    rig.at(1)
    chunk = await rig.chunk()
    assert chunk.too_low and chunk.diverging is None
    assert (chunk.log_start_offset, chunk.high_watermark) == (2, 4)
    rig.at(2, -1)
    assert offsets(await rig.chunk()) == [2]


# --- ends ----------------------------------------------------------------------------------------


async def test_who_waits_is_told_that_another_node_leads(rig: Rig) -> None:
    rig.at(0, -1)
    waiting = await rig.quiet()
    rig.bench.follow(led_by(3, epoch=5, partition_epoch=1))
    [chunk] = await waiting
    assert isinstance(chunk.error, NotLeaderError)
    assert (chunk.leader_epoch, chunk.records) == (4, b"")
    await rig.quiet()


async def test_a_partition_that_is_not_followed_any_more_is_left_alone(rig: Rig) -> None:
    rig.at(0, -1)
    waiting = await rig.quiet()
    rig.at(0, -1, stop=True)
    await rig.wrote(1)
    await settle()
    assert not waiting.done()
    assert rig.partition.feeds == {}
    rig.at(0, -1)
    assert offsets((await waiting)[0]) == [0]


async def test_a_session_that_is_closed_ends_and_listens_to_nothing(rig: Rig) -> None:
    rig.at(0, -1)
    waiting = await rig.quiet()
    rig.session.close()
    assert not await waiting
    assert rig.partition.feeds == {}
    rig.at(0, -1)
    assert await rig.session.next_frames() == ((), ())
    assert rig.partition.feeds == {}

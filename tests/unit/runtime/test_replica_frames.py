"""How a leader fills the frames for a follower of many partitions."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace

import pytest
from logd_wire import read_header

from logd.model.ids import LeaderEpoch, TopicPartitionId
from logd.runtime.readers.fetch_session import RECENT_MS
from logd.runtime.replica_frames import STEP_PARTITIONS, ReplicaPosition
from logd.runtime.replication.replica_reads import CHUNK_BYTES, FRAME_BYTES, FRAME_READS_MAX
from logd.runtime.replication.replica_server import (
    BACKLOG_WAIT_MS,
    NEWS_JOINS_MS,
    PACED_MS,
    UNPACED_GROWTH_BYTES,
)
from tests.support.loops import settle
from tests.support.partitions import batch_of, led_by
from tests.support.replica_sessions import KEY, Rig, next_chunks, offsets

#: Too large for a tail.
LARGE = 64 * 1024


class _ManyFeeds(dict):
    """Lets one partition stand for several on the same stream."""

    def __setitem__(self, _follower, feed):
        super().__setitem__(feed.key, feed)


@pytest.fixture
def rig(rig: Rig) -> Rig:
    rig.partition.feeds = _ManyFeeds()
    return rig


def ask(rig: Rig, *numbers: int) -> None:
    """The follower asks for these partitions from their start; all of them have the rig's log."""
    for number in numbers:
        key = TopicPartitionId(KEY.topic_id, number)
        rig.found[key] = rig.partition
        rig.at(0, -1, partition=key)


async def next_frame(rig: Rig) -> list[int]:
    chunks = await next_chunks(rig.session)
    assert sum(len(chunk.records) for chunk in chunks) <= FRAME_BYTES
    return [chunk.partition.partition for chunk in chunks]


async def test_small_chunks_of_many_partitions_share_a_frame(rig: Rig) -> None:
    await rig.wrote(1)
    ask(rig, *range(FRAME_READS_MAX + 1))
    assert await next_frame(rig) == list(range(FRAME_READS_MAX))
    assert await next_frame(rig) == [FRAME_READS_MAX]


async def test_partitions_left_out_of_a_full_frame_are_first_in_the_next(rig: Rig) -> None:
    rig.bench.free_bytes = 1 << 30
    await rig.wrote(*[1] * 20, size=CHUNK_BYTES // 20)
    ask(rig, *range(FRAME_READS_MAX + 2))
    assert await next_frame(rig) == [0, 1]
    ask(rig, 0, 1)
    assert await next_frame(rig) == [2, 3]


@pytest.mark.parametrize(
    ("answers_ms", "sizes"),
    [
        ([200, 220, 600, 200], [1, 2, 3, 1.5]),
        ([5, 200, 200, 200], [1, 1, 1, 1]),
        ([900, 900, 900, 900], [1, 1, 1, 1]),
    ],
    ids=["distant", "busy", "slow"],
)
async def test_chunks_grow_for_a_distant_follower(rig, answers_ms, sizes):
    rig.bench.free_bytes = 1 << 30
    await rig.wrote(*[1] * 32, size=CHUNK_BYTES // 4 - 200)
    rig.at(0, -1)
    for answer_ms, size in zip(answers_ms, sizes, strict=True):
        chunk = await rig.chunk()
        assert len(offsets(chunk)) == 4 * size
        rig.bench.now_ms += answer_ms
        rig.at(offsets(chunk)[-1] + 1, chunk.leader_epoch)


async def test_only_what_was_just_written_is_read_on_the_event_loop(rig: Rig) -> None:
    rig.at(0, -1)
    await rig.wrote(1, 1, size=100_000)
    assert offsets(await rig.chunk()) == [0, 1]
    assert rig.disk.recent == [True]

    rig.at(1)
    await rig.chunk()
    assert rig.disk.recent[1:] == [False], "a follower that is behind"

    rig.at(2)
    await rig.wrote(1, size=100_000)
    rig.bench.now_ms += RECENT_MS + 1
    await rig.chunk()
    assert rig.disk.recent[2:] == [False], "a stream that stood still"


# --- a follower that keeps up --------------------------------------------------------------------


def stored(rig: Rig, offset: int) -> bytes:
    view = rig.partition.view
    return view.read(offset, bytes_max=CHUNK_BYTES, limit_offset=view.written_end_offset).records


async def test_a_follower_that_keeps_up_gets_the_stored_bytes(rig: Rig) -> None:
    rig.at(0, -1)
    await rig.wrote(2, 1)
    first = await rig.chunk()
    assert (first.records, first.append_time_ms) == (stored(rig, 0), 1_000)
    await rig.wrote(1)
    await rig.wrote(3)
    rig.at(3)
    assert (await rig.chunk()).records == stored(rig, 3), "written while a chunk was on its way"
    assert rig.disk.recent[0], "from memory or the page cache"


async def test_a_follower_that_asks_again_gets_the_same_records(rig: Rig) -> None:
    rig.at(0, -1)
    await rig.wrote(1)
    await rig.chunk()
    await rig.wrote(1)
    rig.at(0, -1)
    assert (await rig.chunk()).records == stored(rig, 0)


async def test_batches_around_a_large_one_are_read_with_it(rig: Rig) -> None:
    rig.at(0, -1)
    for size in (10, LARGE, 10):
        await rig.wrote(1, size=size)
    assert offsets(await rig.chunk()) == [0, 1, 2]
    assert len(rig.disk.recent) == 1


async def test_batches_of_different_times_are_read_with_their_times(rig: Rig) -> None:
    rig.at(0, -1)
    await rig.wrote(1)
    batch, partition = batch_of(), rig.partition
    later_ms = 2_000
    partition.log.append(batch, read_header(batch), leader_epoch=4, now_ms=later_ms)
    partition.written()
    chunk = await rig.chunk()
    assert (chunk.append_time_ms, chunk.earlier_times) == (later_ms, ((1, 1_000),))


async def test_a_batch_of_the_next_leadership_is_sent_with_its_epoch(rig: Rig) -> None:
    rig.at(0, -1)
    await rig.wrote(1)
    await rig.chunk()
    await rig.bench.lead(led_by(1, epoch=5, partition_epoch=1))
    await rig.wrote(1)
    rig.at(1, leader_epoch=LeaderEpoch(5))
    chunk = await rig.chunk()
    assert chunk.leader_epoch == read_header(chunk.records).leader_epoch == 5


async def test_a_write_reaches_the_feeds_of_any_number_of_partitions(rig: Rig) -> None:
    count = 3 * FRAME_READS_MAX
    ask(rig, *range(count))
    await rig.wrote(1)
    assert [number for _ in range(3) for number in await next_frame(rig)] == list(range(count))


async def test_news_that_has_waited_joins_the_records_of_another_partition(rig: Rig) -> None:
    await rig.wrote(1)
    rig.bench.followers_at(1, 3)
    rig.at(1)
    rig.bench.now_ms += NEWS_JOINS_MS - 1
    ask(rig, 1)
    assert await next_frame(rig) == [1]
    rig.bench.now_ms += 1
    ask(rig, 1)
    records, news = await next_chunks(rig.session)
    assert (offsets(records), news.partition, news.high_watermark) == ([0], KEY, 1)


# --- a follower that catches up ------------------------------------------------------------------


@pytest.fixture
async def behind(rig: Rig):
    """The log of partitions 1 to 5: a chunk that the follower lacks. It keeps up in partition 0."""
    other = Rig()
    other.partition.feeds = _ManyFeeds()
    other.bench.free_bytes = 1 << 30
    await other.bench.lead(led_by(1, isr=(1, 3)))
    await other.wrote(*[1] * 20, size=CHUNK_BYTES // 20)
    rig.at(0, -1)
    for number in range(1, 6):
        key = TopicPartitionId(KEY.topic_id, number)
        rig.found[key] = other.partition
        rig.at(0, -1, partition=key)
    yield other
    await other.bench.spawn.cancel_all()


async def sent_now(rig: Rig) -> list[int]:
    """The partitions whose records leave while the follower says nothing."""
    sent: list[int] = []
    while True:
        waiting = rig.asking()
        await settle()
        if waiting.cancel():
            return sent
        sent += [chunk.partition.partition for chunk in waiting.result() if chunk.records]


@pytest.mark.parametrize("size", [10, LARGE], ids=["small", "large"])
async def test_a_partition_in_sync_does_not_wait_for_the_read_of_a_backlog(rig, behind, size):
    rig.disk.held = held = []
    assert await sent_now(rig) == []
    rig.disk.held = None
    await rig.wrote(1, size=size)
    assert await sent_now(rig) == [0]
    waiting = await rig.quiet()
    held.pop()()
    await settle()
    assert [chunk.partition.partition for chunk in waiting.result()] == [1, 2]


async def test_a_backlog_leaves_chunk_by_chunk_only_beside_other_records(rig, behind):
    await rig.wrote(1)
    assert await sent_now(rig) == [0, 1]
    waiting = await rig.quiet()
    rig.at(20, partition=TopicPartitionId(KEY.topic_id, 1))
    await settle()
    assert [chunk.partition.partition for chunk in waiting.result()] == [2]
    rig.bench.now_ms += BACKLOG_WAIT_MS
    assert await sent_now(rig) == [3], "the follower has not answered"
    rig.bench.now_ms += PACED_MS
    assert await sent_now(rig) == [4, 5]


async def test_a_backlog_that_grows_is_not_held_back(rig, behind):
    await rig.wrote(1)
    assert await sent_now(rig) == [0, 1]
    await behind.wrote(1, size=UNPACED_GROWTH_BYTES)
    assert await sent_now(rig) == [2, 3, 4, 5]
    rig.at(19, partition=TopicPartitionId(KEY.topic_id, 2))
    assert await sent_now(rig) == []


async def test_a_frame_of_many_positions_is_taken_in_steps(rig: Rig) -> None:
    keys = [TopicPartitionId(KEY.topic_id, 1 + number) for number in range(3 * STEP_PARTITIONS)]
    positions, refusals = asyncio.Queue(), asyncio.Queue()
    positions.put_nowait([ReplicaPosition(key, 4, 12, 0, -1) for key in keys])
    positions.put_nowait(None)
    source = SimpleNamespace(read=lambda _: positions.get(), write=lambda it, _: refusals.put(it))
    await rig.service.serve(2, source)
    assert len(refusals.get_nowait()) == STEP_PARTITIONS

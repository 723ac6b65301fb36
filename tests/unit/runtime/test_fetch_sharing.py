"""Readers at one place share a read, need no task or timer, and are served in pieces."""

from __future__ import annotations

import asyncio
from functools import partial

import pytest
from logd_wire.errors import LogdError

from logd.runtime.readers.fetch_once import STEP_POSITIONS, OnceFetcher
from logd.runtime.readers.fetch_positions import FetchOptions, Position
from logd.runtime.readers.reader_listeners import STEP_LISTENERS
from logd.runtime.readers.shared_reads import KEPT_BYTES_MAX
from logd.runtime.readers.waiting_readers import LINGER_MS_MAX, LINGER_PARTITIONS_MIN
from tests.support.loops import settle
from tests.unit.runtime.test_fetch_session import TOPIC, Node, put, read


async def turn():
    passed = asyncio.Event()
    asyncio.get_running_loop().call_soon(passed.set)
    await passed.wait()


def waiting(node, partitions, done, *, epoch=-1, found=None):
    """A fetcher that has been told the ends of `partitions`, and waits there."""
    fetcher = OnceFetcher(
        readers=node.readers, disk=node.disk, clock=node.clock, budget=node.budget
    )

    def find(position):
        if found is not None:
            found.append(position)
        partitions[position.number].check_epoch(position.leader_epoch)
        return partitions[position.number]

    for number in range(len(partitions)):
        fetcher.move(Position("t", number), 0, epoch, 2**20)
    fetcher.fetch(
        find,
        FetchOptions(1, 0, 2**20),
        0,
        lambda _: fetcher.fetch(find, FetchOptions(1, 60_000, 2**20), 0, done),
    )
    return fetcher


async def test_a_crowd_on_both_paths_gets_one_read_and_delays_no_other_partition():
    node, got = Node(), asyncio.Queue()
    crowded, quiet = node.partition(0), node.partition(1)
    session = node.session()
    session.push_to(lambda frames: got.put_nowait(frames[0][1].records) or True)
    session.add(1, TOPIC, 0, 0, -1)
    session.grant(2**20)
    await read(session)
    idle = asyncio.ensure_future(session.next_frames())
    await turn()
    for _ in range(999):
        waiting(node, [crowded], lambda news: got.put_nowait(*news.values()))
    before_quiet = []
    waiting(node, [quiet], lambda _: before_quiet.append(got.qsize()))
    assert len(node.readers._timers) == 1
    put(crowded, size=5_000)
    put(quiet)
    await turn()
    assert 0 < before_quiet[0] <= 10, "a turn reads about so many of the next requests"
    assert got.qsize() <= 20
    records = [await got.get() for _ in range(1_000)]
    assert len(set(map(id, records))) == 1 and len(records[0]) > 5_000
    assert (node.disk.recent, idle.done(), node.traffic.fetched_records) == ([], False, 1_001)
    session.close()
    assert await idle == []


async def test_a_crowd_hears_in_steps_and_in_order_while_news_keeps_coming():
    node, heard = Node(), []
    partition, shared = node.partition(0), node.readers.reads
    listeners = [partial(heard.append, number) for number in range(5 * STEP_LISTENERS)]
    for listener in listeners:
        shared.join(partition, listener)
    put(partition)
    assert len(heard) == STEP_LISTENERS
    shared.leave(partition, listeners.pop())
    while len(heard) < len(listeners):
        before = len(heard)
        put(partition)
        await turn()
        assert 0 < len(heard) - before <= 2 * STEP_LISTENERS, "`turn` spans two steps"
    assert heard[: len(listeners)] == list(range(len(listeners)))
    for listener in listeners:
        shared.leave(partition, listener)
    assert not partition._listeners and not shared.listeners.due


async def test_a_fetch_that_does_not_wait_sees_a_record_before_its_crowd_has_heard():
    node, got = Node(), []
    partition = node.partition(0)
    for _ in range(STEP_LISTENERS):
        node.readers.reads.join(partition, partial(int))
    fetcher = waiting(node, [partition], got.append)
    fetcher.cancel()
    put(partition)
    fetcher.fetch(lambda _: partition, FetchOptions(1, 0, 2**20), 0, got.append)
    assert list(map(bool, got[0].values())) == [True]


async def test_a_fetch_of_many_partitions_takes_several_turns():
    node, got, found = Node(), asyncio.Queue(), []
    partitions = [node.partition(number) for number in range(3 * STEP_POSITIONS)]
    waiting(node, partitions, got.put_nowait, found=found)
    assert len(found) <= STEP_POSITIONS
    while len(found) < len(partitions):
        await turn()
    for partition in partitions:
        put(partition)
    early = []
    asyncio.get_running_loop().call_soon(lambda: early.append(got.qsize()))
    assert list(map(bool, (await got.get()).values())) == [True] * len(partitions)
    assert early == [0]


async def follow_by_fetches(node, partitions, answered):
    def done(news):
        answered(len(news))
        for position in news:
            fetcher.move(position, position.high_watermark, -1, 2**20)
        fetcher.fetch(
            lambda at: partitions[at.number], FetchOptions(1, 60_000, 2**20), node.now_ms, done
        )

    fetcher = waiting(node, partitions, done)
    await asyncio.Event().wait()


async def follow_by_stream(node, partitions, answered):
    session = node.session()
    session.push_to(lambda frames: answered(len(frames)) or True)
    for number in range(len(partitions)):
        session.add(number, TOPIC, number, 0, -1)
    session.grant(2**20)
    await read(session)
    await session.next_frames()


@pytest.mark.parametrize("follow", [follow_by_fetches, follow_by_stream])
@pytest.mark.parametrize(
    ("followed", "rounds", "at_once", "later"),
    [
        (LINGER_PARTITIONS_MIN, [2, 1, 2], [2], [3]),
        (LINGER_PARTITIONS_MIN, [1, 1, 1], [1, 1, 1], []),
        (LINGER_PARTITIONS_MIN - 1, [2, 1, 2], [2, 1, 2], []),
    ],
)
async def test_only_a_busy_reader_of_many_partitions_lingers(
    follow, followed, rounds, at_once, later
):
    node, answers = Node(), asyncio.Queue()
    partitions = [node.partition(number) for number in range(followed)]
    reader = asyncio.ensure_future(follow(node, partitions, answers.put_nowait))
    await settle()
    unwritten = iter(partitions)
    for count in rounds:
        for _ in range(count):
            put(next(unwritten))
        await settle()
    assert [answers.get_nowait() for _ in range(answers.qsize())] == at_once
    node.now_ms += LINGER_MS_MAX
    assert [await answers.get() for _ in later] == later
    node.now_ms += LINGER_MS_MAX
    put(next(unwritten))
    assert await answers.get() == 1
    reader.cancel()


async def test_a_shared_frame_is_not_for_a_reader_of_an_older_leadership():
    node, got = Node(), asyncio.Queue()
    partition = node.partition(0)
    for epoch in (-1, 0):
        waiting(node, [partition], lambda news: got.put_nowait(*news.values()), epoch=epoch)
    put(partition)
    partition.leader_epoch = 1
    assert isinstance(await got.get(), bytes) and isinstance(await got.get(), LogdError)


async def test_each_reader_of_a_large_batch_pays_for_it_until_it_is_sent_or_cancelled():
    node, got = Node(budget_bytes=10_000_000), asyncio.Queue()
    node.disk.read = lambda work: asyncio.ensure_future(_run(work))
    partition = node.partition(0)
    one, other = (
        waiting(node, [partition], lambda news: got.put_nowait(*news.values())) for _ in "ab"
    )
    put(partition, size=500_000)
    assert await got.get() is await got.get()
    held = node.budget.held
    one.memory.sent()
    assert 2 * node.budget.held == held > 500_000
    other.cancel()
    assert node.budget.held == 0


async def _run(work):
    return work()


@pytest.mark.parametrize("readers", [1, 2])
async def test_reads_are_kept_within_a_bound_and_not_for_a_lone_reader(readers):
    node = Node()
    partition, shared = node.partition(0), node.readers.reads
    for _ in range(readers):
        shared.join(partition, partial(int))
    for offset in range(6):
        put(partition, size=1_000_000)
        shared.read(partition, partition.view, offset, 1, offset + 1)
        kept = sum(len(result.records) for result, _ in shared._kept.values())
        assert kept <= KEPT_BYTES_MAX and bool(kept) == (readers > 1)


async def test_lengths_of_wait_that_nobody_uses_keep_few_timers():
    readers = Node().readers
    for wait_ms in range(1_000, 2_000):
        readers.set_deadline(int, 0, wait_ms)
        readers.cancel_deadline(int, wait_ms)
    assert len(readers._timers) <= 16


async def test_a_stream_learns_of_a_topic_that_is_deleted_during_a_read():
    node = Node()
    partition = node.partition(0)
    session = node.session(lambda each: node._find(each.id, -1))
    put(partition)
    session.add(1, TOPIC, 0, 0, -1)
    session.grant(2**20)
    node.disk.held = []
    frames = asyncio.ensure_future(session.next_frames())
    await turn()
    node.partitions.clear()
    partition.stand_back("is deleted")
    node.disk.held.pop()()
    assert [each.error and each.error.code.name for each in await frames] == [None, "UNKNOWN_TOPIC"]

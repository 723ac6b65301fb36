"""Which partitions are told that time has passed."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace

import pytest

from logd.runtime.replication.ticks import PATROL_PARTITIONS, TICK_MS, TICK_PORTION, Ticks
from tests.support.loops import settle
from tests.support.partitions import LAG_MS, ReplicatedBench, led_by


class Ticking:
    """A replicated partition that counts its ticks."""

    state = SimpleNamespace(replicas=(1, 2))
    node_serves = True
    is_damaged = must_report = False

    def __init__(self, number):
        self.id = number
        self.ticks = 0

    def tick(self, now_ms):
        self.ticks += 1
        return False


class Timer:
    """Runs `Ticks`, one round at a time."""

    def __init__(self):
        self.now_ms = 0
        self.pauses = []
        self.repaired = []
        self._rounds = asyncio.Semaphore(0)
        self.ticks = Ticks(self)
        fetcher = SimpleNamespace(repair=self.repaired.append)
        self.task = asyncio.ensure_future(self.ticks.run(fetcher))

    def monotonic_ms(self):
        return self.now_ms

    async def sleep_ms(self, milliseconds):
        self.pauses.append(milliseconds)
        if milliseconds:
            await self._rounds.acquire()

    async def rounds(self, count=1):
        for _ in range(count):
            self._rounds.release()
        await settle()
        assert not self.task.done()

    async def watching(self, count):
        partitions = [Ticking(number) for number in range(count)]
        for each in partitions:
            self.ticks.watch(each)
        await self.rounds()
        return partitions


@pytest.fixture
async def timer():
    made = Timer()
    yield made
    made.task.cancel()


@pytest.fixture
async def bench():
    made = ReplicatedBench()
    yield made
    await made.spawn.cancel_all()


@pytest.mark.parametrize(("count", "pauses"), [(3, 0), (TICK_PORTION, 0), (TICK_PORTION + 1, 1)])
async def test_others_have_their_turn_while_many_partitions_look_at_the_clock(timer, count, pauses):
    partitions = await timer.watching(count)
    assert [each.ticks for each in partitions] == [1] * count
    assert timer.pauses == [TICK_MS, *[0] * pauses, TICK_MS]


async def test_only_partitions_with_activity_are_ticked(timer):
    idle, active = await timer.watching(2)
    active.on_activity(active)
    await timer.rounds(3)
    assert (idle.ticks, active.ticks) == (1, 2)


async def test_a_node_out_of_service_ticks_all_that_are_open(timer):
    closed, *others = await timer.watching(3 * PATROL_PARTITIONS)
    timer.ticks.forget(closed)
    for each in others:
        each.node_serves = False
    await timer.rounds()
    assert closed.ticks == 1 and {each.ticks for each in others} == {2}


async def test_damage_in_an_idle_copy_is_found_in_its_turn(timer):
    partitions = await timer.watching(3 * PATROL_PARTITIONS)
    partitions[0].is_damaged = partitions[0].must_report = True
    await timer.rounds(2)
    assert timer.repaired == []
    await timer.rounds()
    assert timer.repaired == [0]


async def test_a_silent_follower_of_a_partition_that_was_idle_runs_out_of_time(timer, bench):
    timer.ticks.watch(await bench.lead())
    bench.followers_at(0, 2, 3)
    await timer.rounds(2)
    bench.produce()
    await bench.synced()
    bench.followers_at(1, 2)
    await timer.rounds(2)
    assert bench.proposals == []
    timer.now_ms = LAG_MS
    await timer.rounds()
    assert [proposal.isr for proposal in bench.proposals] == [((1, 11), (2, 12))]


async def test_the_only_replica_is_ticked_until_it_leads(timer, bench):
    bench.files.capacity -= bench.files.free_bytes()
    timer.ticks.watch(await bench.lead(led_by(1, replicas=(1,), isr=(1,))))
    for _ in range(2):
        await timer.rounds()
        await bench.synced()
    assert not bench.partition.leads(4)
    bench.files.capacity = 1 << 40
    await timer.rounds()
    await bench.synced()
    assert bench.partition.leads(4)
    await timer.rounds(3)
    assert len(timer.pauses) == 4, "then the timer rests"

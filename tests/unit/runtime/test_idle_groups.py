"""What keeps idle members cheap: timers that heartbeats share, and coordinators that rest."""

import asyncio
from collections import Counter
from types import SimpleNamespace

from logd.runtime.groups.driver import GroupDriver
from logd.runtime.groups.shared_timers import WAITS_MAX, SharedTimers
from logd.runtime.machines.drivers import TICK_MS, Drivers
from logd.testing.loop import VirtualLoop
from tests.unit.runtime.test_group_driver import Bench, turns


def ends_of(*waits):
    """When waits end, from their starts and lengths in seconds."""
    loop, ends = VirtualLoop(), {}
    timers = SharedTimers(SimpleNamespace(monotonic_ms=lambda: round(loop.time() * 1000)))
    waiters = [loop.create_future() for _ in waits]
    for waiter, (start, length) in zip(waiters, waits, strict=True):
        waiter.add_done_callback(lambda done: ends.setdefault(done, round(loop.time())))
        loop.call_at(start, timers.wake_within, waiter, length * 1000)
    loop.run_until_complete(asyncio.gather(*waiters))
    loop.close()
    return [ends[each] for each in waiters]


def test_a_wait_ends_early_by_a_tenth_at_most():
    assert ends_of((0, 50), (1, 20), (5, 50), (6, 50), (56, 50)) == [50, 21, 50, 56, 106]


def test_few_waits_end_together():
    ends = ends_of(*((start, 1_000) for start in range(2 * WAITS_MAX + 1)))
    assert list(Counter(ends).values()) == [WAITS_MAX, WAITS_MAX, 1]


async def test_a_resting_coordinator_ends_a_session_at_the_first_tick():
    async def tick_after(ms):
        bench.clock.now_ms += ms
        ticks.release()
        await turns()

    def spawn(work, _name):
        tasks.append(asyncio.ensure_future(work))

    bench, ticks, tasks = Bench(), asyncio.Semaphore(0), []
    bench.life.cancel()
    bench.log.topic, bench.clock.sleep_ms = "offsets", lambda _ms: ticks.acquire()
    drivers = Drivers("groups", bench.clock, spawn, is_due=GroupDriver.is_due)
    drivers.start()
    drivers.add(bench.driver)
    await bench.loaded()
    joined = bench.beat()
    await turns()
    bench.log.commit()
    for _ in range((await joined).session_timeout_ms // TICK_MS):
        assert bench.driver.rests and not bench.log.pending
        await tick_after(TICK_MS)
    assert not bench.driver.machine.describe("g", bench.clock.now_ms).members
    for task in tasks:
        task.cancel()

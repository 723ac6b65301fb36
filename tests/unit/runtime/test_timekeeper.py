"""A node's clock beside an older controller, and a queue's clock in another cluster."""

from types import SimpleNamespace

import pytest

from logd.model.clocks import HOUR_MS, ClockReading, ClockState, Standing
from logd.queues.steps import ClockMark
from logd.runtime.calendar_clock import CalendarClock
from logd.runtime.cluster.timekeeper import Timekeeper
from logd.runtime.queues.clock import QueueClock
from logd.runtime.steady_clock import SteadyClock
from logd.storage import MemoryFiles
from logd.testing.clock import WALL_START_MS as NOW
from logd.testing.clock import SimClock


def follower(state, age_ms=0):
    machine = SimClock(SimpleNamespace(time=lambda: 0))
    steady = SteadyClock(CalendarClock(machine), MemoryFiles())
    keeper = Timekeeper(steady, None)
    keeper.follow(ClockReading(Standing.RUNNING, state, NOW), age_ms)
    return machine, steady, keeper


def test_a_slow_answer_does_not_set_a_right_clock_back():
    _, steady, _ = follower(ClockState(NOW - 900), age_ms=1_000)
    assert steady.wall_ms() == NOW


def test_a_controller_that_does_not_know_the_time_yet_is_ignored():
    _, steady, keeper = follower(ClockState(NOW))
    keeper.follow(ClockReading(Standing.BOOTED, ClockState(NOW - 200 * HOUR_MS), NOW), 0)
    assert steady.wall_ms() == NOW


@pytest.mark.parametrize(
    ("steps", "cluster", "lag_ms"),
    [(1, b"ours", 5_007), (1, b"else", 37), (3, b"ours", 37), (0, b"", 0)],
)
def test_a_queue_leaves_out_only_the_later_steps_of_its_own_clock(steps, cluster, lag_ms):
    _, steady, _ = follower(ClockState(NOW, steps=2, stepped_ms=9_000))
    queue = QueueClock(steady, b"ours")
    queue.resume(ClockMark(lag_ms=7, steps=steps, stepped_ms=4_000, behind_ms=30, cluster=cluster))
    assert steady.wall_ms() - queue.wall_ms() == lag_ms

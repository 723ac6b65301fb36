"""True time, the clocks of the machines, and the skipping of idle time.

A skip moves true time, and with it every wall clock and boot clock. The monotonic clock stands
still, so sessions last as they would with heartbeats. Each node then does its periodic work once.
"""

from __future__ import annotations

import heapq
from contextlib import contextmanager
from contextvars import copy_context
from functools import partial
from unittest.mock import patch

from logd.runtime.groups import coordinator as group_coordinator
from logd.runtime.ports import BootTime
from logd.runtime.queues import driver as queue_driver
from logd.testing.clock import WALL_START_MS, SimClock
from logd.testing.loop import OWNER, VirtualLoop
from logd.transactions import machine as transaction_machine

MINUTE = 60_000
HOUR = 60 * MINUTE
DAY = 24 * HOUR
WEEK = 7 * DAY

#: A node's timer of this length is the pause of periodic work, and no heartbeat.
_PERIODIC_S = 4.5
_PERIOD_MS = 400


class SkippingLoop(VirtualLoop):
    """A virtual loop that also knows the true time."""

    _skipped_ms = 0

    def true_ms(self):
        return WALL_START_MS + int(self.time() * 1000) + self._skipped_ms

    def skip_idle(self, milliseconds):
        self._skipped_ms += milliseconds
        for index, (when, number, timer, delay) in enumerate(self._scheduled):
            if delay >= _PERIODIC_S and timer._context.get(OWNER):
                sooner = max(self.time(), when - milliseconds / 1000)
                self._scheduled[index] = (sooner, number, timer, delay)
        heapq.heapify(self._scheduled)


class MachineClock(SimClock):
    """The clocks of one machine. Its wall clock is `error_ms` ahead of true time."""

    def __init__(self, loop):
        super().__init__(loop)
        self.boot()

    def boot(self, error_ms=0):
        self.error_ms = error_ms
        self._booted_ms = self._loop.true_ms()

    def wall_ms(self):
        return self._loop.true_ms() + self.error_ms

    def boot_time(self):
        return BootTime(f"boot at {self._booted_ms}", self._loop.true_ms() - self._booted_ms)


def wake_queues(node):
    """After a skip: a queue waits for its next job on the monotonic clock."""
    context = copy_context()
    context.run(OWNER.set, node)
    for driver in node.broker.queues._drivers.running.values():
        if driver._machine is not None:
            context.run(driver._machine.wake)


@contextmanager
def short_periods():
    """Shorten the periods that are counted on the monotonic clock, which no skip moves."""
    settings = partial(group_coordinator.GroupSettings, expiry_interval_ms=_PERIOD_MS)
    with (
        patch.object(group_coordinator, "GroupSettings", settings),
        patch.object(transaction_machine, "EXPIRY_INTERVAL_MS", 1),
        patch.multiple(queue_driver, CHECKPOINT_MS_MAX=_PERIOD_MS, _CHECKPOINT_GRACE_MS=0),
    ):
        yield


def day_of(true_ms):
    return f"day {(true_ms - WALL_START_MS) / DAY:.3f}"

"""Ends several waits in one step of the loop: waking the node costs more than a heartbeat does."""

from __future__ import annotations

import asyncio
from typing import Final, NamedTuple

from logd_wire.shield import wake

from logd.runtime.signal import Monotonic

#: The part of its length by which a wait may end early.
_EARLY: Final = 0.1
#: Heartbeats never wait for a slice, so this many in a row delay other clients.
WAITS_MAX: Final = 16


class _Timer(NamedTuple):
    """A deadline, and the waits that end at it."""

    due_ms: int
    waiters: list[asyncio.Future[None]]


class SharedTimers:
    """Timers that serve several waits of the same length. A wait may end early, but never late."""

    def __init__(self, clock: Monotonic) -> None:
        self._clock = clock
        #: The newest timer for each length.
        self._newest: dict[int, _Timer] = {}

    def wake_within(self, waiter: asyncio.Future[None], wait_ms: int) -> None:
        due_ms, timer = self._clock.monotonic_ms() + wait_ms, self._newest.get(wait_ms)
        if not timer or due_ms - timer.due_ms > wait_ms * _EARLY or len(timer.waiters) == WAITS_MAX:
            timer = self._newest[wait_ms] = _Timer(due_ms, [])
            waiter.get_loop().call_later(wait_ms / 1000, self._ring, wait_ms, timer)
        timer.waiters.append(waiter)

    def _ring(self, wait_ms: int, timer: _Timer) -> None:
        if self._newest.get(wait_ms) is timer:
            del self._newest[wait_ms]
        for waiter in timer.waiters:
            wake(waiter)

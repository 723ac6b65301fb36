"""The deadlines of a node's queue producers, subscriptions and expiring queues, on one task."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Final

from logd.runtime.ports import Clock, Spawn
from logd.runtime.signal import take_wake

#: Deadlines are rounded up to this, so that heartbeats to one node share a frame.
STEP_MS: Final = 100

#: Gets the monotonic time.
Alarm = Callable[[int], None]


class Alarms:
    """A set of functions, each of which is called once at its deadline."""

    def __init__(self, clock: Clock, spawn: Spawn) -> None:
        self._clock = clock
        self._spawn = spawn
        self._deadlines: dict[Alarm, int] = {}
        self._by_deadline: dict[int, dict[Alarm, None]] = {}
        self._changed = asyncio.Event()
        self._is_running = False

    def set(self, alarm: Alarm, due_ms: int = 0) -> None:
        """Call `alarm` by this time, at the next step at the soonest. An earlier time stays."""
        due_ms = (max(due_ms - 1, self._clock.monotonic_ms()) // STEP_MS + 1) * STEP_MS
        if self._deadlines.get(alarm, due_ms + 1) <= due_ms:
            return
        self.cancel(alarm)
        self._deadlines[alarm] = due_ms
        if due_ms not in self._by_deadline:
            self._changed.set()
        self._by_deadline.setdefault(due_ms, {})[alarm] = None
        if not self._is_running:
            self._is_running = True
            self._spawn(self._run(), "messages")

    def cancel(self, alarm: Alarm) -> None:
        if (due_ms := self._deadlines.pop(alarm, None)) is not None:
            del self._by_deadline[due_ms][alarm]
            if not self._by_deadline[due_ms]:
                del self._by_deadline[due_ms]

    async def _run(self) -> None:
        while True:
            due_ms, now_ms = min(self._by_deadline, default=None), self._clock.monotonic_ms()
            if due_ms is None or now_ms < due_ms:
                await take_wake(self._changed, due_ms, self._clock)
                continue
            for alarm in list(self._by_deadline[due_ms]):
                self.cancel(alarm)
                alarm(now_ms)

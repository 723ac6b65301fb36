"""The driver of `Crowd`: it pauses the polling of sockets, and the commits that are replicated."""

from __future__ import annotations

import asyncio
from functools import cached_property

from logd.fairness.crowd import Crowd
from logd.native import compiled
from logd.runtime.ports import Clock


class PollTick:
    """The pauses of one node, which apply while it has many producers."""

    def __init__(
        self,
        hub: compiled.Hub,
        tails: compiled.Tails,
        clock: Clock,
        *,
        tick_ms: int,
        commit_interval_ms: int,
    ) -> None:
        self._hub = hub
        self._tails = tails
        self._clock = clock
        self._tick_ms = tick_ms
        self._interval_ms = commit_interval_ms
        self._crowd = Crowd(clock.monotonic_ms())
        self._released_ms = 0
        self._is_delaying = False
        #: Whether replicated runs were held between the last two censuses.
        self._delays_runs = False
        self._delayed_runs = 0

    @cached_property
    def _loop(self) -> asyncio.AbstractEventLoop:
        """Looking it up is a system call in Python 3.11."""
        return asyncio.get_running_loop()

    def count(self) -> None:
        """Decide whether replicated commits wait. It precedes the taking of requests."""
        now_ms, hub = self._clock.monotonic_ms(), self._hub
        if self._crowd.is_due(now_ms):
            self._crowd.count(now_ms, hub.take_senders(), hub.batches)
            delays = self._pause_ms(self._interval_ms) > 0
            self._tails.on_delayed = self._on_delayed if delays else None
            delayed = self._tails.delayed_runs
            self._delays_runs, self._delayed_runs = delayed > self._delayed_runs, delayed

    def _pause_ms(self, longest_ms: int, *, before_delay: bool = False) -> float:
        unanswered = self._hub.batches - self._hub.settled
        return self._crowd.pause_ms(longest_ms, unanswered, before_delay=before_delay)

    def poll_pause_ms(self) -> float:
        """How long the sockets may wait for their next poll; 0: each request wakes the loop."""
        # Whoever has turned the wait of replicated writes off wants none of any kind.
        if not self._interval_ms:
            return 0
        if not (pause_ms := self._pause_ms(self._tick_ms, before_delay=self._delays_runs)):
            return 0
        # No request may come that would begin the next census.
        self.count()
        return pause_ms

    def _on_delayed(self) -> None:
        if not self._is_delaying:
            self._is_delaying = True
            due_ms = self._released_ms + self._pause_ms(self._interval_ms)
            self._loop.call_later(max(due_ms - self._clock.monotonic_ms(), 0) / 1000, self._release)

    def _release(self) -> None:
        self._is_delaying, self._released_ms = False, self._clock.monotonic_ms()
        self._tails.release()

"""The verdict on time: in true time, nothing ends early, and whatever is due does end."""

from __future__ import annotations

import math
from typing import NamedTuple

from tests.sim.year.clocks import DAY, HOUR, day_of

#: A node may doubt a clock for a day, and then count all ages anew.
_DOUBT_MS = DAY + HOUR
#: Nodes that take the time from each other are off by the delays of their messages.
_EARLY_MS = 2_000
_LATE_MS = 2 * HOUR


class Lifetime(NamedTuple):
    """When something began, and the least and most milliseconds that it may last."""

    began_ms: int
    least_ms: float
    most_ms: float


class Lifetimes:
    """Everything that has yet to end, by kind and name. Verdicts raise AssertionError."""

    def __init__(self, world):
        self._now_ms, self._sometimes = world.loop.true_ms, world.sometimes
        self._open = {}
        self._disturbed_ms = self._settled_ms = 0
        self.ended = 0

    def begin(self, kind, name, lifetime):
        self.of(kind)[name] = lifetime

    def of(self, kind):
        return self._open.setdefault(kind, {})

    def disturb(self, for_ms=0):
        """A node may count ages anew. That excuses a late end, and never an early one."""
        self._disturbed_ms = max(self._disturbed_ms, self._now_ms() + for_ms)
        self._settled_ms = math.inf

    def observe(self, kind, present):
        """Judge one kind, of which only the names in `present` have not ended."""
        now_ms, lifetimes = self._now_ms(), self.of(kind)
        if now_ms >= self._disturbed_ms + _DOUBT_MS:
            self._settled_ms = min(self._settled_ms, now_ms)
        for name, (began_ms, _, most_ms) in list(lifetimes.items()):
            if name not in present:
                self.end(kind, name)
            elif now_ms > max(began_ms, self._settled_ms) + most_ms + _LATE_MS:
                raise AssertionError(f"overdue: {self._describe(kind, name)}")

    def end(self, kind, name):
        if lifetime := self.of(kind).get(name):
            if self._now_ms() < lifetime.began_ms + lifetime.least_ms - _EARLY_MS:
                raise AssertionError(f"early: {self._describe(kind, name)}")
            del self.of(kind)[name]
            self.ended += 1
            self._sometimes(f"{kind} ended")

    def _describe(self, kind, name):
        began_ms, least_ms, most_ms = self.of(kind)[name]
        return (
            f"{kind} {name} of {day_of(began_ms)}, on {day_of(self._now_ms())}; "
            f"it should last {least_ms / DAY:.3f} to {most_ms / DAY:.3f} days"
        )

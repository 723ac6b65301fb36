"""The timestamps that a replay asks for."""

from __future__ import annotations

from typing import NamedTuple

from logd_wire.batch import INT64_MAX, INT64_MIN


class TimeRange(NamedTuple):
    """Milliseconds since 1970, from `since_ms` up to but not including `until_ms`."""

    since_ms: int = INT64_MIN
    until_ms: int = INT64_MAX

    def holds(self, timestamp_ms: int) -> bool:
        return self.since_ms <= timestamp_ms < self.until_ms

    def overlaps(self, lowest_ms: int, highest_ms: int) -> bool:
        """Whether it holds any time between these two, both included."""
        return max(lowest_ms, self.since_ms) < min(highest_ms + 1, self.until_ms)

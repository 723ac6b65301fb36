"""The measured lags of one group, which can be brought up to date without reading a log.

While a committed offset stays, so does its first unread record. Its lag then follows from the
partition's start and end, which all groups share.
"""

from __future__ import annotations

from array import array
from collections.abc import Sequence
from typing import NamedTuple

from logd.model.ids import TopicPartitionId
from logd.runtime.groups.lag import Lag
from logd.runtime.pacing import SMALL_ITEMS_AT_ONCE, Pausing


class Extent(NamedTuple):
    """A partition as a reader at its start sees it."""

    start: int
    end: int
    records: int
    #: Of the first record; -1: unknown.
    appended_ms: int
    #: A queue's end also moves for decisions, which are no lag.
    is_queue: bool


class LagTable:
    """A row for each partition, in arrays, because a node may have millions. -1: unknown."""

    def __init__(
        self, partitions: tuple[TopicPartitionId, ...], offsets: Sequence[int], version: object
    ) -> None:
        self.partitions = partitions
        self.offsets = array("q", offsets)
        #: Of the group's offsets; None: the table is for one round only.
        self.version = version
        unknown = array("q", [-1]) * len(offsets)
        self._records, self._appended_ms = unknown[:], unknown[:]
        self._starts, self._ends = unknown[:], unknown[:]
        self._lost = array("q", [0]) * len(offsets)
        #: What all rows are up to date with.
        self._extents: Sequence[Extent | None] = ()
        self._totals: tuple[int, int, int] | None = None

    def put(self, row: int, lag: Lag) -> None:
        """Take a measurement."""
        self._extents, self._totals = (), None
        self._records[row], self._lost[row] = lag.records, lag.lost
        if (bounds := lag.bounds) is not None:
            self._starts[row], self._ends[row] = bounds.start_offset, bounds.high_watermark
            self._appended_ms[row] = bounds.append_time_ms

    def advance(self, extents: Sequence[Extent | None]) -> Pausing[list[int]]:
        """Follow the partitions; returns the rows to measure again. None: no leader answers."""
        stale: list[int] = []
        if extents == self._extents:
            return stale
        self._extents, self._totals = extents, None
        records, lost, starts, ends = self._records, self._lost, self._starts, self._ends
        for row, extent in enumerate(extents):
            if row and not row % SMALL_ITEMS_AT_ONCE:
                yield
            if extent is None:
                records[row], lost[row] = -1, 0
                continue
            start, end, from_start, appended_ms, is_queue = extent
            growth = end - ends[row]
            is_cut = start > self.offsets[row] and start != starts[row]
            if records[row] < 0 or growth < 0 or start < starts[row]:
                stale.append(row)
            elif lost[row]:
                lost[row] += start - starts[row]
                records[row], self._appended_ms[row] = from_start, appended_ms
            elif is_cut or (growth and (is_queue or not records[row])):
                stale.append(row)
            else:
                records[row] += growth
            starts[row], ends[row] = start, end
        return stale

    def row(self, row: int, wall_ms: int) -> tuple[int, int, int]:
        """The lag in records and in milliseconds, and the lost records."""
        records = self._records[row]
        lag_ms = _age_ms(self._appended_ms[row], wall_ms) if records > 0 else records
        return records, lag_ms, self._lost[row]

    def total(self, wall_ms: int) -> tuple[int, int, int]:
        """As `row`: the sums of records, and the longest time. See `at_least` for unknown rows."""
        if self._totals is None:
            unknown = self._records.count(-1)
            records = at_least(sum(self._records) + unknown, is_whole=not unknown)
            rows = zip(self._records, self._appended_ms, strict=True)
            oldest_ms = min([ms for count, ms in rows if count > 0 and ms >= 0], default=-1)
            self._totals = records, oldest_ms, sum(self._lost)
        records, oldest_ms, lost = self._totals
        return records, _age_ms(oldest_ms, wall_ms) if records else 0, lost


def at_least(known: int, *, is_whole: bool) -> int:
    """A summary of what is known, so that alerts fire. It is 0 only if nothing is unknown."""
    return known if known > 0 or is_whole else -1


def _age_ms(appended_ms: int, wall_ms: int) -> int:
    return -1 if appended_ms < 0 else max(wall_ms - appended_ms, 0)

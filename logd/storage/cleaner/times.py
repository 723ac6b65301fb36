"""Carries the append times of segments over to the segment that they become.

A time index divides its segment into *stretches* of batches, and bounds the append times of each
from both sides. A batch that stays keeps the bounds of its stretch, so no record gets younger.

Neighbours share a stretch if their times lie in one *cell*, which is at most 1/128 of their age
wide. The index therefore grows with the logarithm of a log's age. Cells are aligned powers of two,
so a later cell contains the earlier ones, and many passes blur no more than one.
"""

from __future__ import annotations

from bisect import bisect_right
from typing import Final, NamedTuple

from logd.storage.cleaner.plan import CleaningPlan, Source
from logd.storage.files import Files
from logd.storage.segment import Segment, SegmentIndex

_CELLS_PER_AGE: Final = 128


class Stretch(NamedTuple):
    """The batches between two index entries: where they end, their bytes, and their times."""

    next_offset: int
    size: int
    earliest_ms: int
    latest_ms: int


class SourceTimes:
    """The stretches of one source. Without its time index, it is a single one."""

    def __init__(self, files: Files, plan: CleaningPlan, source: Source) -> None:
        self.source = source
        segment = Segment(plan.directory, source.base_offset)
        segment.size = source.size
        segment.load_index(files, plan.identity)
        self._index = segment.index or segment.read_times(files, plan.identity)

    def stretch_at(self, offset: int) -> Stretch:
        source, index = self.source, self._index
        relative = offset - source.base_offset
        at = bisect_right(index.relative, relative)
        is_last = at == len(index.relative)
        return Stretch(
            source.next_offset if is_last else source.base_offset + index.relative[at],
            _bytes_before_entry(index, at, source.size),
            index.append_time_before(relative, source.first_append_ms),
            index.append_time_after(relative, source.last_append_ms),
        )


def _bytes_before_entry(index: SegmentIndex, at: int, segment_bytes: int) -> int:
    positions = index.positions
    if not positions:
        return segment_bytes
    end = positions[at] if at < len(positions) else segment_bytes
    return end - (positions[at - 1] if at else 0)


class TimeKeeper:
    """Adds the index entries of a cleaned segment. Ages count back from `newest_ms`.

    They go only between stretches: inside of one, no time is known to separate the batches.
    """

    def __init__(self, segment: Segment, index_interval: int, newest_ms: int) -> None:
        self._segment = segment
        self._index_interval = index_interval
        self._newest_ms = newest_ms
        #: The lower bound of the segment's first batch.
        self.first_ms = -1
        # The lower bound of the batches behind the last entry.
        self._earliest_ms = -1

    def begin(self, stretch: Stretch) -> None:
        """Prepare for batches of the next stretch, of which at least one must follow."""
        segment = self._segment
        if not segment.batches:
            self.first_ms = self._earliest_ms = stretch.earliest_ms
            return
        fits = segment.size - segment.indexed_position + stretch.size <= self._index_interval
        if fits and self._share_a_cell(self._earliest_ms, stretch.latest_ms):
            return
        self._earliest_ms = last_ms = segment.last_append_ms
        segment.add_entry(segment.next_offset, segment.size, last_ms)
        if stretch.earliest_ms > last_ms and not self._share_a_cell(last_ms, stretch.earliest_ms):
            # One time cannot both end the stretch before a pause and begin the one after it.
            self._earliest_ms = stretch.earliest_ms
            segment.add_entry(segment.next_offset, segment.size, stretch.earliest_ms)

    def _share_a_cell(self, earlier_ms: int, later_ms: int) -> bool:
        width_ms = max((self._newest_ms - later_ms) // _CELLS_PER_AGE, 1)
        shift = width_ms.bit_length() - 1
        return earlier_ms >> shift == later_ms >> shift

"""Jobs that are kept after their end, oldest first. Results and errors stay in the log."""

from __future__ import annotations

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Sequence
from itertools import compress, islice, repeat, takewhile
from typing import Final, NamedTuple

from logd.model.queue_config import Keep

_REMOVED: Final = -1


class Ending(NamedTuple):
    """When a job has ended, and where its outcome is logged."""

    at_ms: int
    #: Offset of the turn that ended the job; minus the turn's number until it is written.
    turn: int


class Ended:
    """The done or the failed jobs, as rows of serial number, offset, time and turn.

    A removed row stays until half of them are.
    """

    COLUMNS: Final = ("serials", "offsets", "times", "turns")

    def __init__(self, columns: Iterable[Iterable[int]] = ((), (), (), ())) -> None:
        self._take(columns)
        self._serial_of = dict(zip(self._offsets, self._serials, strict=True))

    def _take(self, columns: Iterable[Iterable[int]]) -> None:
        self._serials, self._offsets, self._times, self._turns = (array("q", c) for c in columns)
        #: The rows below are removed.
        self._head = 0

    def __len__(self) -> int:
        return len(self._serial_of)

    def __contains__(self, offset: int) -> bool:
        return offset in self._serial_of

    def columns(self) -> list[array[int]]:
        """Without removed rows."""
        return [array("q", column) for column in self.snapshot()]

    def snapshot(self) -> Sequence[Iterable[int]]:
        """Copies of the columns, which leave out removed rows while they are read."""
        columns = self._serials, self._offsets, self._times, self._turns
        copies = [column[self._head :] for column in columns]
        if len(offsets := copies[1]) == len(self):
            return copies
        return [compress(each, (offset != _REMOVED for offset in offsets)) for each in copies]

    def extend(self, offsets: Sequence[int], first_serial: int, ending: Ending) -> None:
        serials = range(first_serial, first_serial + len(offsets))
        self._serial_of.update(zip(offsets, serials, strict=True))
        self._serials.extend(serials)
        self._offsets.extend(offsets)
        self._times.extend(repeat(ending.at_ms, len(offsets)))
        self._turns.extend(repeat(ending.turn, len(offsets)))

    def placed(self, number: int, offset: int) -> None:
        """The turn with this number lies at this offset. Turns are placed in their order."""
        turns = self._turns
        if not turns or turns[-1] >= 0:
            return
        if turns[-1] == -number and len(turns) > 1 and turns[-2] >= 0:
            turns[-1] = offset
        else:
            start = bisect_left(turns, True, key=lambda turn: turn <= -number)
            size = turns[start:].count(-number)
            turns[start : start + size] = array("q", [offset]) * size

    def ending(self, offset: int) -> Ending:
        row = bisect_left(self._serials, self._serial_of[offset])
        return Ending(self._times[row], self._turns[row])

    @property
    def oldest_ms(self) -> int | None:
        return self._times[self._head] if self._serial_of else None

    def _rows(self) -> Iterator[int]:
        offsets = self._offsets
        return (row for row in range(self._head, len(offsets)) if offsets[row] != _REMOVED)

    def oldest_first(self) -> Iterator[int]:
        return map(self._offsets.__getitem__, self._rows())

    def latest_until(self, until_ms: int) -> Iterator[int]:
        """The jobs that had ended by that time, latest first."""
        rows = range(self._head, bisect_right(self._times, until_ms, self._head))
        return filter(_REMOVED.__ne__, map(self._offsets.__getitem__, reversed(rows)))

    def surplus(self, keep: Keep, wall_ms: int, at_most: int) -> int:
        """How many of the oldest jobs exceed `keep`. Those too old are counted up to `at_most`."""
        too_old = self.count_until(wall_ms - keep.age_ms, at_most) if keep.age_ms >= 0 else 0
        return max(too_old, len(self) - keep.jobs if keep.jobs >= 0 else 0)

    def count_until(self, until_ms: int, at_most: int) -> int:
        rows = takewhile(lambda row: self._times[row] <= until_ms, self._rows())
        return len(list(islice(rows, at_most)))

    def pop(self, count: int) -> list[int]:
        """Remove the oldest jobs."""
        rows = slice(self._head, self._head + count)
        oldest = self._offsets[rows].tolist()
        if _REMOVED in oldest:
            return self._remove_rows(list(islice(self._rows(), count)))
        for offset in oldest:
            del self._serial_of[offset]
        self._offsets[rows] = array("q", [_REMOVED]) * len(oldest)
        self._move_head(self._head + len(oldest))
        return oldest

    def remove(self, offsets: Iterable[int]) -> None:
        self._remove_rows([bisect_left(self._serials, self._serial_of[each]) for each in offsets])

    def _remove_rows(self, rows: list[int]) -> list[int]:
        offsets = self._offsets
        removed = [offsets[row] for row in rows]
        for row in rows:
            del self._serial_of[offsets[row]]
            offsets[row] = _REMOVED
        self._move_head(self._head)
        return removed

    def _move_head(self, head: int) -> None:
        offsets = self._offsets
        while head < len(offsets) and offsets[head] == _REMOVED:
            head += 1
        self._head = head
        if 2 * len(self) < len(offsets):
            self._take(self.columns())

    def before(self, serial: int) -> Iterator[tuple[int, int]]:
        """Serial numbers and offsets, latest first."""
        for row in reversed(range(self._head, bisect_left(self._serials, serial))):
            if self._offsets[row] != _REMOVED:
                yield self._serials[row], self._offsets[row]

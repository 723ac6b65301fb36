"""Jobs that are kept after their end, oldest first. Results and errors stay in the log."""

from __future__ import annotations

from bisect import bisect_right
from collections import OrderedDict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import chain, islice, takewhile
from operator import itemgetter
from typing import Final, NamedTuple

from logd.model.queue_config import Keep
from logd.queues.containers.offset_rows import RECENT_BYTES, Column, joined

#: So many jobs stay Python objects, so that a queue that keeps few never packs any.
UNPACKED_MAX: Final = 4_096


class Ending(NamedTuple):
    """When a job has ended, and where its outcome is logged."""

    at_ms: int
    #: Offset of the turn that ended the job; minus the turn's number until it is written.
    turn: int


@dataclass(slots=True)
class _SharedEnding:
    """The `Ending` of all jobs of one step, which changes when its turn is written."""

    at_ms: int
    turn: int


class Ended:
    """The done or the failed jobs, as rows of serial number, offset, time and turn.

    The latest rows are in a dict. Older ones are packed into columns once their turn is written.
    """

    COLUMNS: Final = ("serials", "offsets", "times", "turns")

    def __init__(self, unpacked_max: int = UNPACKED_MAX) -> None:
        self._unpacked_max = unpacked_max
        #: By offset: the serial number and the ending.
        self.recent: OrderedDict[int, tuple[int, _SharedEnding]] = OrderedDict()
        self.unwritten: list[_SharedEnding] = []
        #: In the order of `COLUMNS`. The first is by offset, and the others are by serial number.
        self.packed = Column(), Column(), Column(), Column()
        self._serials, self._offsets, self._times, self._turns = self.packed

    def __len__(self) -> int:
        return len(self.recent) + (len(self._serials) if self._serials.chunks else 0)

    def __contains__(self, offset: int) -> bool:
        return offset in self.recent or bool(self._serials.chunks and self._serials.has(offset))

    @property
    def nbytes(self) -> int:
        return len(self.recent) * RECENT_BYTES + sum(each.nbytes for each in self.packed)

    # --- changing ----------------------------------------------------------------------------

    def extend(self, offsets: Sequence[int], first_serial: int, ending: Ending) -> None:
        """These jobs end in a turn that is not written yet."""
        shared, recent = _SharedEnding(*ending), self.recent
        self.unwritten.append(shared)
        for serial, offset in enumerate(offsets, first_serial):
            recent[offset] = serial, shared

    def placed(self, number: int, offset: int) -> None:
        """The turn with this number lies at this offset. Turns are placed in their order."""
        for ending in self.unwritten:
            if ending.turn == -number:
                ending.turn = offset
        self.unwritten = [each for each in self.unwritten if each.turn < -number]
        if len(self.recent) > self._unpacked_max:
            oldest = islice(self._recent_rows(), len(self.recent) - self._unpacked_max * 7 // 8)
            self._pack_recent(list(takewhile(lambda row: row[3] >= -number, oldest)))

    def _pack_recent(self, rows: Sequence[tuple[int, ...]]) -> None:
        for row in rows:
            del self.recent[row[1]]
        if rows:
            self._pack(*zip(*rows, strict=True))

    def _pack(self, serials: Sequence[int], *others: Sequence[int]) -> None:
        self._serials.extend(*zip(*sorted(zip(others[0], serials, strict=True)), strict=True))
        for column, values in zip(self.packed[1:], others, strict=True):
            column.extend(serials, values)

    def pop(self, count: int) -> list[int]:
        """Remove the oldest jobs."""
        oldest = list(islice(self.oldest_first(), count))
        self.remove(oldest)
        return oldest

    def remove(self, offsets: Iterable[int]) -> None:
        """Raises KeyError for a job that is not kept, as `ending` does."""
        if packed := [offset for offset in offsets if not self.recent.pop(offset, None)]:
            serials = list(map(self._packed_serial, packed))
            self._serials.discard(packed)
            for column in self.packed[1:]:
                column.discard(serials)

    # --- reading -----------------------------------------------------------------------------

    def _packed_serial(self, offset: int) -> int:
        if (serial := self._serials.get(offset)) or self._serials.has(offset):
            return serial
        raise KeyError(offset)

    def ending(self, offset: int) -> Ending:
        if found := self.recent.get(offset):
            return Ending(found[1].at_ms, found[1].turn)
        serial = self._packed_serial(offset)
        return Ending(self._times.get(serial), self._turns.get(serial))

    def _all_times(self) -> Iterator[int]:
        if self._times.chunks:
            yield from map(itemgetter(1), self._times.starting_at(0))
        for _, ending in self.recent.values():
            yield ending.at_ms

    @property
    def oldest_ms(self) -> int | None:
        if self._times.chunks:
            return self._times.first()[1]
        return next(iter(self.recent.values()))[1].at_ms if self.recent else None

    def oldest_first(self) -> Iterator[int]:
        if not self._offsets.chunks:
            return iter(self.recent)
        return chain(map(itemgetter(1), self._offsets.starting_at(0)), self.recent)

    def latest_until(self, until_ms: int) -> Iterator[int]:
        """The jobs that had ended by that time, latest first."""
        recent, times = takewhile(lambda row: row[2] <= until_ms, self._recent_rows()), self._times
        yield from reversed([row[1] for row in recent])
        if times.chunks and times.first()[1] <= until_ms:
            serials = range(times.last()[0] + 1)
            end = bisect_right(serials, until_ms, key=lambda at: next(times.starting_at(at))[1])
            yield from map(itemgetter(1), self._offsets.before(end))

    def surplus(self, keep: Keep, wall_ms: int, at_most: int) -> int:
        """How many of the oldest jobs exceed `keep`. Those too old are counted up to `at_most`."""
        too_old = self.count_until(wall_ms - keep.age_ms, at_most) if keep.age_ms >= 0 else 0
        return max(too_old, len(self) - keep.jobs if keep.jobs >= 0 else 0)

    def count_until(self, until_ms: int, at_most: int) -> int:
        if (oldest_ms := self.oldest_ms) is None or oldest_ms > until_ms:
            return 0
        return len(list(islice(takewhile(until_ms.__ge__, self._all_times()), at_most)))

    def before(self, serial: int) -> Iterator[tuple[int, int]]:
        """Serial numbers and offsets, latest first."""
        recent = ((n, offset) for offset, (n, _) in reversed(self.recent.items()) if n < serial)
        return chain(recent, self._offsets.before(serial))

    # --- checkpoints -------------------------------------------------------------------------

    def _recent_rows(self) -> Iterator[tuple[int, ...]]:
        return ((n, offset, it.at_ms, it.turn) for offset, (n, it) in self.recent.items())

    def rows(self, *, with_packed: bool = True) -> Iterator[tuple[int, ...]]:
        """A snapshot, which any thread may read later."""
        return chain(joined(self.packed[1:]) if with_packed else (), list(self._recent_rows()))

    def load(self, columns: Sequence[Sequence[int]]) -> None:
        """Append some thousands of stored rows, given as `COLUMNS`."""
        turns = columns[3]
        written = len(turns) - len(list(takewhile(lambda turn: turn < 0, reversed(turns))))
        if written:
            self._pack_recent(list(self._recent_rows()))
            self._pack(*(column[:written] for column in columns))
        for serial, offset, at_ms, turn in zip(*(it[written:] for it in columns), strict=True):
            self.extend([offset], serial, Ending(at_ms, turn))

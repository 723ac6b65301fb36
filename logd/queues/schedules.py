"""The schedules of a partition, ordered by their next tick. Their timing stays in their records."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from heapq import heapify, heappop, heappush
from typing import Final

from logd_wire.job_headers import RUN_INFIX

from logd.queues.steps import Ticked

_SET_BACK_MS: Final = 1_000
_LEADERS_APART_MS: Final = 3_600_000
#: Bounds the work of a tick. Earlier jobs start before these, so the latest ones suffice.
_EXTRA_JOBS_MAX: Final = 1_000
#: The digest of a chain. That of a declaration is never negative.
CHAIN: Final = -1


@dataclass(slots=True)
class Schedule:
    """What a queue remembers of one schedule."""

    name: bytes
    #: Tells its declaration from others.
    digest: int
    #: 0: it has no further tick.
    next_ms: int
    ticks: int = 0
    #: The latest tick with a job, also of the schedules that it has replaced; 0: none.
    last_ms: int = 0
    #: The ticks that it has left out to avoid an overlap.
    skipped: int = 0
    #: The offsets of its jobs that were run or retried by hand. Ticks drop those that have ended.
    extra_jobs: list[int] = field(default_factory=list)

    @property
    def is_chain(self) -> bool:
        """Whether clients add its jobs, so that it never ticks; see `logd.queues.chains`."""
        return self.digest == CHAIN


class Schedules:
    """The schedules by offset and by name, and a heap of their next ticks.

    An outdated entry stays in the heap until it is first, or until half of the entries are.
    """

    def __init__(self) -> None:
        #: In the order of the offsets.
        self.by_offset: dict[int, Schedule] = {}
        self.names: dict[bytes, int] = {}
        self._heap: list[tuple[int, int]] = []
        #: Those that this leader cannot run. That is not logged, so the next one tries again.
        self.suspended: set[int] = set()
        #: Ticks are calendar times. This leader's calendar is so far ahead of the clock of jobs.
        self.calendar_offset_ms = 0
        #: Those whose next tick was computed before the calendar went back.
        self.doubted: list[int] = []

    def follow_calendar(self, offset_ms: int) -> None:
        if offset_ms < self.calendar_offset_ms - _SET_BACK_MS:
            self.doubted = [at for at, each in self.by_offset.items() if not each.is_chain]
        self.calendar_offset_ms = offset_ms

    def doubt_future_ticks(self, wall_ms: int) -> None:
        """At a new leader: the calendar of an earlier one may have been far ahead."""
        bound_ms = wall_ms + self.calendar_offset_ms + _LEADERS_APART_MS
        self.doubted += [at for at, each in self.by_offset.items() if each.last_ms > bound_ms]

    def add(self, offset: int, schedule: Schedule) -> None:
        if schedule.name in self.names:
            before = self.names[schedule.name]
            if not schedule.is_chain:
                replaced = self.by_offset[before]
                schedule.last_ms, schedule.extra_jobs = replaced.last_ms, replaced.extra_jobs
            self.remove(before)
        self.by_offset[offset], self.names[schedule.name] = schedule, offset
        self.set_next(offset, schedule.next_ms)

    def remove(self, offset: int) -> None:
        del self.names[self.by_offset.pop(offset).name]
        self.suspended.discard(offset)

    def note_runs(self, first: int, job_ids: Iterable[bytes]) -> None:
        """Remember the runs by hand among the records that arrive from the offset `first` on."""
        for offset, job_id in enumerate(job_ids if self.names else (), first):
            if RUN_INFIX in job_id:
                self._note_extra_job(offset, job_id)

    def note_retries(self, offsets: Iterable[int], id_of: Callable[[int], bytes | None]) -> None:
        for offset in offsets if self.names else ():
            self._note_extra_job(offset, id_of(offset) or b"")

    def _note_extra_job(self, offset: int, job_id: bytes) -> None:
        schedule = self.by_offset.get(self.names.get(job_id.rpartition(b"@")[0], -1))
        if schedule and schedule.next_ms and not schedule.is_chain:
            schedule.extra_jobs.append(offset)
            del schedule.extra_jobs[:-_EXTRA_JOBS_MAX]

    def advance(self, step: Ticked, has_ended: Callable[[int], bool]) -> None:
        for offset, tick_ms, next_ms in step.ticks:
            self.set_next(offset, next_ms)
            schedule = self.by_offset[offset]
            if tick_ms:
                schedule.ticks, schedule.last_ms = schedule.ticks + 1, tick_ms
            while schedule.extra_jobs and has_ended(schedule.extra_jobs[-1]):
                schedule.extra_jobs.pop()
        for offset in step.skipped:
            self.by_offset[offset].skipped += 1

    def pending_job(self, offset: int) -> int | None:
        """The offset of the latest job of the chain at this offset, unless the chain has ended."""
        found = self.by_offset.get(offset)
        return offset + 1 if found and found.is_chain and found.next_ms else None

    def set_next(self, offset: int, next_ms: int) -> None:
        self.by_offset[offset].next_ms = next_ms
        if next_ms and not self.by_offset[offset].is_chain:
            heappush(self._heap, (next_ms, offset))
        if len(self._heap) > 2 * len(self.by_offset):
            self._heap = list(filter(self._holds, self._heap))
            heapify(self._heap)

    def _holds(self, entry: tuple[int, int]) -> bool:
        next_ms, offset = entry
        found = self.by_offset.get(offset)
        return found is not None and found.next_ms == next_ms and offset not in self.suspended

    @property
    def next_ms(self) -> int:
        """The soonest tick; 0: none."""
        heap = self._heap
        while heap and not self._holds(heap[0]):
            heappop(heap)
        return heap[0][0] if heap else 0

    @property
    def due_ms(self) -> int:
        """The soonest tick by the clock of jobs; 0: none."""
        next_ms = self.next_ms
        return next_ms and max(next_ms - self.calendar_offset_ms, 1)

    def has_work(self, wall_ms: int) -> bool:
        return bool(self.doubted) or 0 < self.due_ms <= wall_ms

    def due(self, wall_ms: int, at_most: int) -> list[int]:
        """The schedules whose tick has come, soonest first."""
        found: list[tuple[int, int]] = []
        while len(found) < at_most and 0 < self.due_ms <= wall_ms:
            found.append(heappop(self._heap))
        for entry in found:
            heappush(self._heap, entry)
        return [offset for _, offset in found]

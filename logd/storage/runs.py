"""Appends by the run: adjacent batches of one log that share a write.

    plan_run or plan_copy, for each log -> write_runs -> add_run, for each log

A plan changes nothing that a reader sees, so a failed write has only its bytes to take back.
Nothing else may happen to a log between its plan and `add_run`.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Sequence
from dataclasses import dataclass

from logd_wire import BatchHeader, Buffer
from logd_wire.batch import INT64_MAX
from logd_wire.errors import LogdError
from logd_wire.runs import Run, RunCounts, SegmentEnd, Sequenced, copied_run, stamp_run

from logd.storage.config import LogConfig
from logd.storage.files import Files, Write
from logd.storage.producers import ProducerState
from logd.storage.segment import RELATIVE_OFFSET_MAX
from logd.storage.segment_list import SegmentList
from logd.storage.sync import SyncState
from logd.storage.tail_cache import Recent, with_run
from logd.storage.writing import Appended, BatchWriter, roll_is_due


@dataclass(slots=True)
class PlannedRun:
    """A run, and the write that puts it into its segment."""

    data: bytes
    #: Where each batch lies; empty for copied batches.
    places: Sequence[Appended]
    sequenced: list[Sequenced]
    append_ms: int
    counts: RunCounts
    files: Files
    write: Write
    #: The bytes that `write_runs` has written, or its error. `add_run` writes the rest.
    written: int | OSError = 0

    @property
    def next_offset(self) -> int:
        return self.counts[2]


def write_runs(plans: Sequence[PlannedRun]) -> None:
    """Write the runs of different logs of one data directory, at least one."""
    results = plans[0].files.pwrite_each([plan.write for plan in plans])
    for plan, written in zip(plans, results, strict=True):
        plan.written = written


class RunLog(ABC):
    """The part of `PartitionLog` that appends runs. It stores what `append` would."""

    written_end: int
    leader_epoch: int
    _config: LogConfig
    _files: Files
    _producers: ProducerState
    _segments: SegmentList
    _sync: SyncState
    _version: int
    _writer: BatchWriter

    @property
    def producer_state(self) -> ProducerState:
        """What the log remembers of its producers. A cut replaces the object."""
        return self._producers

    @abstractmethod
    def append(
        self, batch: Buffer, header: BatchHeader, *, leader_epoch: int, now_ms: int
    ) -> Appended:
        """Append one batch of any kind."""

    def append_run(
        self,
        batches: list[Buffer],
        headers: Sequence[BatchHeader],
        epoch: int,
        now_ms: int,
        plan: PlannedRun | None = None,
    ) -> list[Appended | LogdError]:
        """Append verified batches; return for each what `append` returns or refuses it with.

        `plan`: of the first ones. A full disk refuses a run as a whole. Raises OSError.
        """
        results: list[Appended | LogdError] = []
        while (at := len(results)) < len(batches):
            plan = plan or self.plan_run(batches, at, epoch, now_ms)
            try:
                results += (
                    self.add_stamped(plan, batches, at)
                    if plan
                    else [self.append(batches[at], headers[at], leader_epoch=epoch, now_ms=now_ms)]
                )
            except LogdError as error:
                results += [error] * (len(plan.places) if plan else 1)
            plan = None
        return results

    def plan_run(
        self, batches: list[Buffer], start: int, leader_epoch: int, now_ms: int
    ) -> PlannedRun | None:
        """Plan the append of verified batches from `start` on; None: that one needs `append`."""
        producers = self._producers
        if (
            leader_epoch != self.leader_epoch
            or self._config.uses_append_time
            or producers.ids_max <= 0
            or (end := self._segment_end(now_ms, INT64_MAX)) is None
        ):
            return None
        known, opened = producers.by_id, producers.transactions.by_producer
        plan = self._planned(stamp_run(batches, start, end, known, opened, Appended))
        if (idle := producers.idle) and idle.count and self._recall(plan):
            # The first plan took them for new producers, which may send any sequence.
            return self.plan_run(batches, start, leader_epoch, now_ms)
        return plan

    def plan_copy(
        self, batches: bytes, start: int, append_ms: int, offset_max: int = INT64_MAX
    ) -> PlannedRun | None:
        """As `plan_run`, for another replica's batches from the byte `start` on; verifies them."""
        end = self._segment_end(append_ms, offset_max)
        plan = None if end is None else self._planned(copied_run(batches, start, end))
        if (idle := self._producers.idle) and idle.count:
            self._recall(plan)
        return plan

    def _recall(self, plan: PlannedRun | None) -> bool:
        return plan is not None and self._producers.recall(each[0] for each in plan.sequenced)

    def _segment_end(self, now_ms: int, offset_max: int) -> SegmentEnd | None:
        """None: the next batch may do more than continue the active segment and its epoch."""
        segment, config = self._segments.active, self._config
        if (
            self._sync.failed
            or segment.index is None
            or not segment.batches
            or segment.next_offset != self.written_end
            or segment.epoch_starts[-1][0] != self.leader_epoch
            or roll_is_due(segment, config, now_ms)
        ):
            return None
        last_offset, last_ms = segment.base_offset + RELATIVE_OFFSET_MAX, segment.last_append_ms
        return SegmentEnd(
            self.written_end,
            last_offset if last_offset < offset_max else offset_max,
            segment.size,
            config.segment_bytes,
            segment.indexed_position,
            config.index_interval_bytes,
            segment.max_timestamp,
            self.leader_epoch,
            now_ms if now_ms > last_ms else last_ms,
            segment.header_crc,
        )

    def _planned(self, run: Run | None) -> PlannedRun | None:
        if run is None:
            return None
        segment = self._segments.active
        data, places, sequenced, append_ms, counts = run
        write = Write(self._writer.open(segment).file, data, segment.size)
        return PlannedRun(data, places, sequenced, append_ms, counts, self._files, write)

    def add_stamped(
        self, plan: PlannedRun, batches: list[Buffer], start: int
    ) -> Sequence[Appended]:
        """As `add_run`, with the arguments of `plan_run`; returns where the batches lie."""
        segment, data, places = self._segments.active, plan.data, plan.places
        recent = with_run(segment.recent, data, places, batches, start) if self._sync.staged else ()
        self.add_run(plan, recent)
        return places

    def add_run(self, plan: PlannedRun, recent: Recent = ()) -> None:
        """Finish the write of a run, and count it; not durable yet.

        Raises StorageFullError (nothing was changed), and OSError (the log writes no more).
        """
        segment, data = self._segments.active, plan.data
        assert plan.write.position == segment.size, "nothing is appended after a run is planned"
        self._writer.write(segment, (data,), len(data), plan.written)
        segment.add_run(plan.counts, len(data), plan.append_ms)
        segment.recent = recent
        if plan.sequenced:
            self._producers.remember(plan.sequenced, plan.append_ms)
        self.written_end = segment.next_offset
        self._version += 1

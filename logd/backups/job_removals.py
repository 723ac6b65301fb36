"""Decides from a queue's saved log whether jobs were removed before their end."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

from logd_proto.v1.queue_record_pb2 import QueueTurn
from logd_wire import BatchHeader, decode_batch

from logd.backups.losses import LossKind
from logd.model.queue_config import Keep
from logd.runtime.replicas.id_gaps import is_id_gap
from logd.runtime.writer.control_types import QUEUE_TURN


@dataclass
class JobTally:
    """The counts of what has happened to jobs in a stretch of a queue's log."""

    #: Jobs from this offset on are in no earlier backup.
    saved_end: int
    #: Whether retention has removed a part of the stretch.
    has_gap: bool
    added: int = 0
    done: int = 0
    failed: int = 0
    purged: int = 0
    #: Saved jobs that have failed because the node could not read them.
    unreadable: int = 0
    #: A purge and `queue.keep_failed` log the same step.
    failed_dropped: int = 0

    def read(self, batches: Iterable[tuple[BatchHeader, bytes]]) -> None:
        for header, batch in batches:
            if not header.records_count:
                self.has_gap |= not is_id_gap(header)
            elif not header.is_control:
                self.added += header.records_count
            elif (record := decode_batch(batch, verify=False)[0]).key == QUEUE_TURN.key:
                # Not `decode_turn`, which builds every step and refuses those of later releases.
                for step in QueueTurn.FromString(record.value or b"").steps:
                    self._count(step)

    def _count(self, step: Any) -> None:
        match step.WhichOneof("kind"):
            case "settled":
                self.done += len(step.settled.offsets)
            case "failed":
                self.failed += len(step.failed.jobs)
                self.unreadable += sum(
                    job.reason == "unreadable" and job.offset < self.saved_end
                    for job in step.failed.jobs
                )
            case "discarded" if set(step.discarded.states) != {"done"}:
                self.purged += sum(offset < self.saved_end for offset in step.discarded.offsets)
            case "dropped" if step.dropped.state == "failed":
                self.failed_dropped += step.dropped.size
            case "dropped" if step.dropped.state != "done":
                self.purged += step.dropped.size

    @property
    def is_drained(self) -> bool:
        """Of a whole log: whether every job is done."""
        return not self.has_gap and self.done >= self.added

    def loss(self, keep_failed: Keep) -> LossKind | None:
        if self.purged:
            return LossKind.PURGED
        if self.failed_dropped and keep_failed.jobs != 0:
            if keep_failed.age_ms >= 0:
                return LossKind.UNCERTAIN
            # A limit on their number drops one job for each that fails.
            if keep_failed.jobs < 0 or self.failed_dropped > self.failed:
                return LossKind.PURGED
        return LossKind.UNCERTAIN if self.has_gap or self.unreadable else None

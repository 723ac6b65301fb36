"""Appends by the run: adjacent batches of one log that share a write.

    plan_run or plan_copy, for each log -> write_runs -> add_run, for each log

`PartitionLog` plans and adds a run, and stores what its `append` would.
A plan changes nothing that a reader sees, so a failed write has only its bytes to take back.
Nothing else may happen to a log between its plan and `add_run`.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from logd_wire.runs import RunCounts, Sequenced

from logd.storage.files import Files, Write
from logd.storage.writing import Appended


@dataclass(slots=True)
class PlannedRun:
    """A run, and the write that puts it into its segment."""

    data: bytes
    #: Where each batch lies. Empty for copied batches; for joined ones, the tail cache after them.
    places: Sequence[Appended]
    sequenced: list[Sequenced]
    append_ms: int
    counts: RunCounts
    files: Files
    write: Write
    #: The bytes that `write_runs` has written, or its error. `add_run` writes the rest.
    written: int | OSError = 0
    #: Whether it is written whole, and a frame that was planned with it makes it durable.
    is_journaled: bool = False

    @property
    def next_offset(self) -> int:
        return self.counts[2]


@dataclass(slots=True)
class PlannedWrite:
    """Bytes that are written with runs, and belong to no log."""

    data: bytes
    files: Files
    write: Write
    written: int | OSError = 0


def write_runs(plans: Sequence[PlannedRun | PlannedWrite]) -> None:
    """Write the runs of different logs of one data directory, at least one."""
    results = plans[0].files.pwrite_each([plan.write for plan in plans])
    for plan, written in zip(plans, results, strict=True):
        plan.written = written

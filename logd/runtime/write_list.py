"""The writes of a round, planned by the loop as one value."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from logd.runtime.ports import AfterWrite
from logd.storage import Frame, PlannedRun, PlannedWrite, write_runs


@dataclass(slots=True)
class WriteList:
    """A `WriteJob` that is only system calls, so that a disk may execute it without Python.

    Each run is written to its segment, and the journal grows if it must. If all that went in whole,
    the frame is written and synced.
    """

    runs: Sequence[PlannedRun]
    frame: Frame | None
    on_done: Callable[[WriteList, BaseException | None], None]
    computes = False

    @property
    def before_frame(self) -> Sequence[PlannedRun | PlannedWrite]:
        growth = self.frame and self.frame.growth
        return [*self.runs, growth] if growth else self.runs

    @property
    def is_whole(self) -> bool:
        return not [each for each in self.before_frame if each.written != len(each.data)]

    def write(self) -> AfterWrite:
        if writes := self.before_frame:
            write_runs(writes)
        return (self.frame.run if self.frame and self.is_whole else None), False

    def written(self) -> None:
        """Not called, because `write` never asks for it."""

    def done(self, error: BaseException | None) -> None:
        self.on_done(self, error)

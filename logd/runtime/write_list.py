"""The writes of a round, planned by the loop as one value."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from logd.runtime.ports import AfterWrite
from logd.storage import Frame, PlannedWrite


@dataclass(slots=True)
class WriteList:
    """A `WriteJob` that is only system calls, so that a disk may execute it without Python.

    Each of the `writes` gets its own result. The frame is then written and synced in any case.
    """

    writes: Sequence[PlannedWrite]
    frame: Frame | None
    on_done: Callable[[WriteList, BaseException | None], None]
    computes = False

    def write(self) -> AfterWrite:
        for each in self.writes:
            each.run()
        return (self.frame.run if self.frame else None), False

    def written(self) -> None:
        """Not called, because `write` never asks for it."""

    def done(self, error: BaseException | None) -> None:
        self.on_done(self, error)

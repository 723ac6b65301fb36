"""A write that the loop prepares, so that a thread can do it without Python."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from logd.storage.files import File, is_no_space


@dataclass(slots=True)
class PlannedWrite:
    """Bytes for a position of a file. `on_written` is called once they are all there."""

    file: File
    data: bytes
    position: int
    on_written: Callable[[], None]
    #: How many have been written, or the error.
    written: int | OSError = 0

    def run(self) -> None:
        try:
            self.written = self.file.pwrite((self.data,), self.position)
        except OSError as error:
            self.written = error

    def finish(self) -> bool:
        """Return whether it is whole. Raises its OSError, except for want of space."""
        if isinstance(self.written, OSError) and not is_no_space(self.written):
            raise self.written
        if self.written != len(self.data):
            return False
        self.on_written()
        return True

"""A thread that writes and syncs files, and never needs the GIL.

A Python thread needs the GIL to take its work, after each system call, and to report. Beside a busy
event loop, it waits longer for that than for the disk.
"""

from __future__ import annotations

import os
import sys
import threading
from io import FileIO
from typing import Final

from logd.native import IS_COMPILED, compiled

HAS_WRITE_THREAD: Final = IS_COMPILED and hasattr(os, "eventfd")
_EVENT: Final = (1).to_bytes(8, sys.byteorder)


def _new_event() -> FileIO:
    # A pipe or socket would make Linux run the woken thread on the core of the one that wakes it.
    return FileIO(os.eventfd(0))  # type: ignore[attr-defined, unused-ignore]


class WriteThread:
    """A thread that executes one list of writes at a time. It needs `HAS_WRITE_THREAD`."""

    def __init__(self, name: str) -> None:
        """Raises OSError if the process is out of descriptors."""
        self._slot = compiled.write_slot()
        self._wakes, self._reports = _new_event(), _new_event()
        #: Becomes readable when a list has been executed.
        self.descriptor = self._reports.fileno()
        self._thread = threading.Thread(target=self._serve, name=name, daemon=True)
        self._thread.start()

    def _serve(self) -> None:
        compiled.serve_slot(self._slot, self._wakes.fileno(), self.descriptor)

    def start(self, writes: list[tuple[int, bytes, int]], *, commits: bool) -> None:
        """Begin one pwrite for each (descriptor, data, position).

        With `commits`, the last one is written whole and synced, whatever becomes of the others.
        """
        compiled.fill_slot(self._slot, writes, commits)
        os.write(self._wakes.fileno(), _EVENT)

    def results(self) -> list[int]:
        """Return the count of each write, or minus its errno, once `descriptor` is readable.

        In place of a count, a commit has the microseconds of its sync.
        """
        os.read(self.descriptor, len(_EVENT))
        return compiled.empty_slot(self._slot)

    def close(self) -> None:
        """End the thread. No list may be under way."""
        os.write(self._wakes.fileno(), _EVENT)
        self._thread.join()
        self._wakes.close()
        self._reports.close()

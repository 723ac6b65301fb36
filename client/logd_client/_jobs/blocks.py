"""The `with` blocks of one App, which may follow each other, nest, or overlap in threads."""

from __future__ import annotations

import threading

from logd_client import _fork


class Blocks:
    """A count of an App's open blocks, of which the last one to end closes the App.

    `lock` is held to open or to close the App, and never during a wait.
    """

    def __init__(self) -> None:
        self.lock = threading.RLock()
        self._open = 0
        #: The calls of `close` that are about to come from the end of a block.
        self._closes_due = 0
        _fork.watch(self)

    def forked(self) -> None:
        _fork.free(self.lock)

    def enter(self) -> None:
        with self.lock:
            self._open += 1

    def leave(self) -> bool:
        """Whether the caller has to call `close`."""
        with self.lock:
            self._open = max(0, self._open - 1)
            self._closes_due += not self._open
            return not self._open

    def may_close(self) -> bool:
        """False if a block has begun between the end of the last one and its call of `close`."""
        with self.lock:
            if not self._closes_due:
                return True
            self._closes_due -= 1
            return not self._open

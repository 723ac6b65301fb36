"""Reads that give up where they would wait for the disk, so that an event loop may try them.

A batch that was just written is nearly always in memory, and reading it takes less time than a
change of threads. But a loop that waits for a hung disk once stops all of the node.
"""

from __future__ import annotations

import threading
from collections.abc import Callable
from typing import Final, TypeVar, TypeVarTuple

T = TypeVar("T")
Arguments = TypeVarTuple("Arguments")


class WouldWait(Exception):
    """The read needs the disk, and has to be repeated on a thread that may wait.

    It is no OSError, which readers would report as a failure of the disk.
    """


class _ThisThread(threading.local):
    """Whether the current thread is outside `without_waiting`."""

    may_wait = True


THIS_THREAD: Final = _ThisThread()


def without_waiting(read: Callable[[*Arguments], T], *arguments: *Arguments) -> T:
    """Call `read` with only open files, loaded indexes and cached pages, or raise WouldWait."""
    THIS_THREAD.may_wait = False
    try:
        return read(*arguments)
    finally:
        THIS_THREAD.may_wait = True

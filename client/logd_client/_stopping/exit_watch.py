"""Ends a stopped process although its handlers or threads go on.

Python's exit waits for the threads of every executor, and for all that are no daemons. Work that
was given up would run on in them, beside its next run in another process.
"""

from __future__ import annotations

import atexit
import contextlib
import logging
import math
import os
import sys
import threading
import time
from _queue import Empty, SimpleQueue
from typing import Final, NoReturn

from logd_client import _threads
from logd_client._process_end import raise_last_signal

logger = logging.getLogger("logd.client")

#: Idle threads end within this time.
_JOIN_S: Final = 0.5
_EXIT_FUNCTIONS_S: Final = 15.0


class ExitWatch:
    """A watchdog that ends the process with `code`, after its `atexit` functions.

    `kills_children`: those of multiprocessing do not outlive it.
    """

    def __init__(self, code: int, *, kills_children: bool = True) -> None:
        self._code, self._kills_children = code, kills_children
        self._deadline_s = self._threads_deadline_s = math.inf
        self._are_threads_joined = False
        self._changes: SimpleQueue[None] = SimpleQueue()
        self._forced: SimpleQueue[None] = SimpleQueue()
        atexit.register(self._on_threads_joined, os.getpid())
        # An interpreter that is exiting starts no threads.
        _threads.thread(self._run, "logd-client-exit").start()
        _threads.thread(self._bound_exit_functions, "logd-client-exit").start()

    def end_within(self, seconds: float) -> None:
        self._deadline_s = min(self._deadline_s, time.monotonic() + seconds)
        self._changes.put(None)

    def bound_threads(self, seconds: float) -> None:
        """Once the main thread has ended, wait only so long for the others."""

        def begin() -> None:
            self._threads_deadline_s = time.monotonic() + max(seconds, _JOIN_S)
            self._changes.put(None)

        try:
            threading._register_atexit(begin)  # type: ignore[attr-defined]
        except RuntimeError:
            # It has ended already.
            begin()

    def _on_threads_joined(self, process: int) -> None:
        self._are_threads_joined = True
        if self._code and process == os.getpid():
            self._kill_children()

    def _seconds_left(self) -> float:
        for_threads_s = math.inf if self._are_threads_joined else self._threads_deadline_s
        return min(self._deadline_s, for_threads_s) - time.monotonic()

    def _run(self) -> None:
        while (left_s := self._seconds_left()) > 0:
            with contextlib.suppress(Empty):
                self._changes.get(timeout=min(left_s, 3600))
        self._forced.put(None)
        if not self._are_threads_joined:
            logger.warning("exiting although code of a handler or a thread still runs")
            self._kill_children()
            atexit._run_exitfuncs()
            for stream in (sys.stdout, sys.stderr):
                with contextlib.suppress(Exception):
                    stream.flush()
            self._exit()

    def _bound_exit_functions(self) -> None:
        self._forced.get()
        _threads.sleep_native(_EXIT_FUNCTIONS_S)
        self._exit()

    def _exit(self) -> NoReturn:
        raise_last_signal()
        os._exit(self._code)

    def _kill_children(self) -> None:
        """The exit would wait for the processes of multiprocessing and of process pools too."""
        processes = sys.modules.get("multiprocessing.process")
        for child in processes.active_children() if processes and self._kills_children else ():
            child.kill()

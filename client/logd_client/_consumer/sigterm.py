"""SIGTERM during `run`: every run ends cleanly, and then the signal ends the process."""

from __future__ import annotations

import contextlib
import os
import signal
import sys
from collections.abc import Callable
from concurrent.futures import Future
from contextvars import ContextVar
from typing import Any, Final

from logd_wire.platform.forks import register_at_fork

from logd_client import _threads
from logd_client._process_end import before_termination_of_worker, sigterm_ends_process
from logd_client._runtime import deliver_rest

#: An event loop sleeps through a signal that reaches another thread, so waits are this short.
WAIT_SECONDS_MAX: Final = 1.0

#: True in handlers and listeners. A run in there is part of what the outer run must finish.
is_inside_run: ContextVar[bool] = ContextVar("logd_inside_run", default=False)


class SigtermWatch:
    """The runs of this process, and the signal handler that ends them.

    The handler takes no lock, because it may interrupt any of the methods.
    """

    def __init__(self) -> None:
        self._wakeups: list[Callable[[], None]] = []
        self._replaced: Any = signal.SIG_DFL
        #: Set by the signal, and done when the process has outlived it, as process 1 does.
        self.ending: Future[None] | None = None

    def add(self, wakeup: Callable[[], None]) -> None:
        """Have SIGTERM call `wakeup`, unless the application handles or ignores the signal."""
        self._wakeups.append(wakeup)
        if self.ending is not None:
            wakeup()
            return
        # A producer that starts during the run would find the signal taken, and not do this.
        before_termination_of_worker(deliver_rest)
        if sigterm_ends_process():
            # Only the main thread can set a handler.
            with contextlib.suppress(ValueError):
                self._replaced = signal.signal(signal.SIGTERM, self._handle)

    def remove(self, wakeup: Callable[[], None]) -> Future[None] | None:
        """After the signal, the last run ends the process, and the others get what to wait for."""
        if wakeup not in self._wakeups:
            return None
        self._wakeups.remove(wakeup)
        ending = self.ending
        if not self._wakeups:
            self._restore()
            self.ending = None
            if ending is not None:
                _end_process()
                ending.set_result(None)
        return ending

    def shortened(self, seconds: float | None) -> float | None:
        """How long to wait at a time."""
        if self._wakeups and (seconds is None or seconds > WAIT_SECONDS_MAX):
            return WAIT_SECONDS_MAX
        return seconds

    def forked(self) -> None:
        self._wakeups, self.ending = [], None
        is_inside_run.set(False)
        self._restore()

    def _is_in_charge(self) -> bool:
        return signal.getsignal(signal.SIGTERM) == self._handle

    def _restore(self) -> None:
        if self._is_in_charge():
            with contextlib.suppress(ValueError):
                signal.signal(signal.SIGTERM, self._replaced)

    def _handle(self, number: int, _frame: object) -> None:
        # An application's handler may call the one that it has replaced.
        if not self._is_in_charge():
            return
        if not self._wakeups:
            self._restore()
            os.kill(os.getpid(), number)
            return
        # A second signal ends the process at once.
        signal.signal(number, signal.SIG_DFL)
        self.ending = _threads.future()
        for wakeup in list(self._wakeups):
            wakeup()


def _end_process() -> None:
    for stream in (sys.stdout, sys.stderr):
        # What a handler has printed belongs to records that are committed.
        with contextlib.suppress(Exception):
            stream.flush()
    signal.raise_signal(signal.SIGTERM)


sigterm = SigtermWatch()
register_at_fork(after_in_child=sigterm.forked)

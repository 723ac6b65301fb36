"""Holds a job's answer back until what its handler has sent is stored."""

from __future__ import annotations

import contextlib
from collections import deque
from collections.abc import Callable
from functools import partial

from logd_wire.errors import LogdError

from logd_client._core.jobs.work_session import RETURNED, JobRun
from logd_client._core.sends import Sends, when_done
from logd_client._engine.jobs.worker import Worker
from logd_client._jobs.handlers import Handler


class StoringJobs:
    """The jobs that have left their slots, and wait for their sends. Any thread may add one.

    They keep their leases, so the worker's windows bound their number. `on_failed` is called, on
    any thread, when there is something in `failed`.
    """

    def __init__(self, worker: Worker, on_failed: Callable[[], None]) -> None:
        self._worker, self._on_failed = worker, on_failed
        #: Whoever pops a run answers it.
        self._waiting: dict[Sends, JobRun] = {}
        self.failed: deque[tuple[JobRun, Handler, LogdError]] = deque()

    def add(self, run: JobRun, handler: Handler, result: bytes, sends: Sends) -> None:
        self._waiting[sends] = run
        when_done(sends.pending(), partial(self._conclude, handler, result, sends))

    def _conclude(self, handler: Handler, result: bytes, sends: Sends) -> None:
        if (run := self._waiting.pop(sends, None)) is None:
            return
        if (error := sends.error()) is None:
            self._worker.answer(run, result)
        else:
            self.failed.append((run, handler, error))
            self._on_failed()

    def give_back(self) -> None:
        """The worker waits no longer. The jobs run again, and have used no attempt."""
        with contextlib.suppress(KeyError):
            while True:
                self._worker.answer(self._waiting.popitem()[1], RETURNED)
        while self.failed:
            self._worker.answer(self.failed.popleft()[0], RETURNED)

"""What one unit of a worker's concurrency holds, and what catches the errors of its run."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from typing import Any

from logd_client._core.jobs.work_session import JobRun, RunResult
from logd_client._core.sends import Sends
from logd_client._jobs.executor_calls import ExecutorCalls
from logd_client._jobs.handler_thread import HandlerThread

logger = logging.getLogger("logd.client.worker")

#: What a handler has returned, and what it has raised.
Outcome = tuple[Any, BaseException | None]
#: `ProcessPool.run`, which lacks only the trace.
InChild = Callable[[dict[str, str]], Awaitable[tuple[RunResult | None, Any, BaseException | None]]]


class Slot:
    """One unit of concurrency: a task, and a thread for functions."""

    def __init__(self, thread: HandlerThread) -> None:
        self.thread = thread
        self.task: asyncio.Task[None]
        #: The run whose coroutine or process is under way.
        self.run: JobRun | None = None
        #: The run that it has started last.
        self.latest: JobRun | None = None
        #: What that run has sent.
        self.sends = Sends()
        #: The calls in threads of a run that is under way or stopped.
        self.calls: ExecutorCalls | None = None
        #: For a task with `process=True`: how to run the job, and the child's answer.
        self.in_child: InChild | None = None
        self.answer: RunResult | None = None


class RunCatcher:
    """Fails a run with what one of its tasks or callbacks would end the loop with."""

    __slots__ = ("calls", "error", "run", "slot")

    def __init__(self, slot: Slot, run: JobRun) -> None:
        self.run = run
        #: None once the run has ended.
        self.slot: Slot | None = slot
        self.error: BaseException | None = None
        self.calls = slot.calls = ExecutorCalls()

    def __call__(self, error: BaseException) -> None:
        if (slot := self.slot) is None:
            log_stray(error)
        elif self.error is None:
            self.error = error
            if slot.run is self.run:
                slot.task.cancel()


def log_stray(error: BaseException) -> None:
    logger.error("a task or callback that no run waits for has raised", exc_info=error)

"""Loads the children of the parents that a worker has leased, before their handlers start."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from typing import Final

from logd_wire import job_headers
from logd_wire.errors import InvalidRequestError, LogdError

from logd_client._core.jobs.work_session import Failed, JobRun, Retried, RunResult
from logd_client._engine.jobs.queue_admin import QueueCalls

logger = logging.getLogger("logd.client.worker")

_MARK: Final = job_headers.CHILDREN.encode()
_LOADS_MAX: Final = 16
_RETRY_MS: Final = 1_000


class ChildLoader:
    """The runs of one worker that wait for their children. It runs on the I/O loop."""

    def __init__(self, calls_of: Callable[[str], QueueCalls]) -> None:
        self._calls_of = calls_of
        self._loading: dict[JobRun, asyncio.Task[None]] = {}
        self._room = asyncio.Semaphore(_LOADS_MAX)

    def hold_parents(
        self, runs: list[JobRun], batch: bytes, then: Callable[[JobRun, RunResult | None], None]
    ) -> list[JobRun]:
        """Return the runs of `batch` that are no parents.

        Each parent goes to `then` later: with None if it may start, or else with its answer.
        """
        if _MARK not in batch:
            return runs
        for run in runs:
            if is_parent(run):
                work = self._pass_on(run, then)
                self._loading[run] = asyncio.create_task(work, name="logd-client children")
        return [run for run in runs if run not in self._loading]

    def give_up(self) -> list[JobRun]:
        """Stop loading, and return the runs that `then` will not get."""
        loading, self._loading = self._loading, {}
        for task in loading.values():
            task.cancel()
        return list(loading)

    async def _pass_on(self, run: JobRun, then: Callable[[JobRun, RunResult | None], None]) -> None:
        answer: RunResult | None = None
        try:
            await self.load(run)
            if not run.children:
                # The job is gone, and this worker has yet to hear that its lease is over.
                answer = Retried(_RETRY_MS, counts=False)
        except InvalidRequestError as error:
            answer = Failed("invalid", f"its children cannot be read: {error}"[:500])
        except LogdError as error:
            logger.warning("%s: a parent goes back unstarted: %s", run.session.queue, error)
            answer = Retried(_RETRY_MS, counts=False)
        if self._loading.pop(run, None) is not None:
            then(run, answer)

    async def load(self, run: JobRun) -> None:
        """Set `run.children`. Raises LogdError."""
        calls = self._calls_of(run.session.queue)
        async with self._room:
            run.children = await calls.children(run.session.partition, run.offset)


def is_parent(run: JobRun) -> bool:
    return any(name == job_headers.CHILDREN for name, _ in run.record.headers)

"""Holds a handler in this process to its time limit."""

from __future__ import annotations

import asyncio
import inspect
import logging
import math
from collections.abc import Awaitable, Callable
from typing import Any

from logd_client._core.job_policy import Fail, TimeLimitError
from logd_client._jobs.hooks import HookCaller
from logd_client._jobs.outcomes import named
from logd_client.jobs import Job

logger = logging.getLogger("logd.client.worker")


def exceeded(limit_ms: int) -> TimeLimitError:
    return TimeLimitError(f"the run has exceeded its time limit of {limit_ms / 1000:g} s")


class TimedRun:
    """One call of a handler under a time limit. Make it when the handler starts."""

    def __init__(self, job: Job, limit_ms: int) -> None:
        self._job, self._limit_ms = job, limit_ms
        self._now_ms = job._worker.now_ms
        self._stop_ms = job._run.stop_ms = self._now_ms() + limit_ms
        self._ended_ms = -math.inf

    async def result(
        self,
        caller: HookCaller,
        function: Callable[[], Any],
        finish: Callable[[Any], Awaitable[Any]],
    ) -> Any:
        """Call `function`, and give a coroutine that it returns to `finish`.

        Raises TimeLimitError if that ends too late, whatever it returns or raises. The error is
        final if the handler has come to its end without noticing the limit.
        """
        try:
            warning = asyncio.get_running_loop().call_later(self._limit_ms / 1000, self._warn)
            try:
                value = await caller.call(self._call, function)
            finally:
                warning.cancel()
            if inspect.iscoroutine(value):
                value = await self._await(finish(value))
        except Exception as error:
            self._check(has_finished=isinstance(error, Fail))
            raise
        self._check(has_finished=True)
        return value

    def _call(self, function: Callable[[], Any]) -> Any:
        try:
            return function()
        finally:
            # Read in the handler's thread, because a coroutine may be blocking the loop.
            self._ended_ms = self._now_ms()

    async def _await(self, coroutine: Awaitable[Any]) -> Any:
        timeout = asyncio.timeout((self._stop_ms - self._now_ms()) / 1000)
        try:
            async with timeout:
                return await coroutine
        finally:
            self._ended_ms = math.inf if timeout.expired() else self._now_ms()

    def _check(self, *, has_finished: bool) -> None:
        if self._ended_ms < self._stop_ms:
            self._job._run.stop_ms = math.inf
            return
        error = exceeded(self._limit_ms)
        was_stopped = self._ended_ms == math.inf or self._job._run.saw_cancel
        if has_finished and not was_stopped:
            error = TimeLimitError(f"{error}; it has run to its end, so it is not retried")
            error.is_final = True
        raise error

    def _warn(self) -> None:
        if self._ended_ms == -math.inf:
            logger.warning(
                "%s is past its time limit, and a thread cannot be stopped (check job.cancelled "
                "in the handler, or use process=True)",
                named(self._job),
            )

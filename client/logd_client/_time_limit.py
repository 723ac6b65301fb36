"""Holds one call of a handler, for a job or for a stream, to its time limit."""

from __future__ import annotations

import asyncio
import math
from collections.abc import Awaitable, Callable
from typing import Any

from logd_client._core.job_policy import TimeLimitError


def exceeded(limit_ms: int) -> TimeLimitError:
    return TimeLimitError(f"the run has exceeded its time limit of {limit_ms / 1000:g} s")


class TimedCall:
    """The deadline of one call. Make it when the handler starts."""

    def __init__(self, limit_ms: int, now_ms: Callable[[], float]) -> None:
        self._limit_ms, self._now_ms = limit_ms, now_ms
        self.stop_ms = now_ms() + limit_ms
        self._ended_ms = -math.inf

    @property
    def has_returned(self) -> bool:
        """Whether `call` has ended."""
        return self._ended_ms > -math.inf

    def is_overdue(self) -> bool:
        return self._now_ms() >= self.stop_ms

    def call(self, function: Callable[..., Any], *arguments: object) -> Any:
        try:
            return function(*arguments)
        finally:
            # Read in the handler's thread, because a coroutine may be blocking the loop.
            self._ended_ms = self._now_ms()

    async def wait_for(self, coroutine: Awaitable[Any]) -> Any:
        """Await it, and cancel it at the deadline."""
        timeout = asyncio.timeout((self.stop_ms - self._now_ms()) / 1000)
        try:
            async with timeout:
                return await coroutine
        finally:
            self._ended_ms = math.inf if timeout.expired() else self._now_ms()

    def check(self, *, has_finished: bool) -> None:
        """Raise TimeLimitError if the call has ended too late.

        The error is final if the handler `has_finished` its work, and was not cancelled.
        """
        if self._ended_ms < self.stop_ms:
            return
        error = exceeded(self._limit_ms)
        if has_finished and self._ended_ms < math.inf:
            error = TimeLimitError(f"{error}; it has run to its end, so it is not retried")
            error.is_final = True
        raise error

"""The `stop_timeout` of a run in a task."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable
from contextvars import Context

from logd_client._consumer import stop_timer


class StopTimer(stop_timer.StopTimer):
    """A timer on the running loop, which interrupts its block by cancelling the task."""

    def __init__(
        self,
        timeout_s: float | None,
        ring: Callable[[], None],
        handler_loop: Callable[[], asyncio.AbstractEventLoop | None],
    ) -> None:
        super().__init__(timeout_s, ring, handler_loop)
        task = asyncio.current_task()
        assert task is not None
        self._task, self._loop = task, task.get_loop()
        self._requests, self._has_cancelled = task.cancelling(), False

    def __exit__(self, _type: object, error: BaseException | None, _traceback: object) -> None:
        self._is_in_block = False
        is_own = self._has_cancelled and self._task.uncancel() <= self._requests
        if is_own and isinstance(error, asyncio.CancelledError):
            raise stop_timer.RunAbandoned

    def _expire_after(self, seconds: float) -> None:
        with contextlib.suppress(RuntimeError):
            self._loop.call_soon_threadsafe(self._loop.call_later, seconds, self.expire)

    def _interrupt(self) -> None:
        # In the context of a handler that has called `wakeup`, it would pass for that one's own.
        self._loop.call_soon_threadsafe(self._cancel, context=Context())

    def _cancel(self) -> None:
        if self._is_in_block:
            self._has_cancelled = self._task.cancel()

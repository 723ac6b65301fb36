"""Tells a stop of the reading task or thread from a failure of the application's code.

Each can look like the other. A `finally` that raises hides a cancellation or Ctrl-C behind its own
error. And awaiting a cancelled task raises CancelledError: if that passed through `run`, its task
would count as cancelled, which nothing reports.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import sys
from collections.abc import Callable
from contextvars import ContextVar
from typing import Any, Final

from logd_client._shield import is_scope_cancelled
from logd_client._stopping.interruptions import interruption_behind

logger = logging.getLogger("logd.client.consumer")

#: The blocks that the caller is in, or that have scheduled it.
_INSIDE: Final[ContextVar[tuple[_Requests, ...]]] = ContextVar("logd_guards", default=())


def stray_failure(name: str, cancelled: BaseException) -> RuntimeError:
    failure = RuntimeError(f"{name} has raised CancelledError: what it waited for was cancelled")
    failure.__cause__ = cancelled
    return failure


def log_failed_cleanup(name: str, error: BaseException) -> None:
    logger.warning("%s has raised while it was interrupted; the stop goes on", name, exc_info=error)


class _Requests:
    """The requests to cancel one task during a block.

    The task's count does not tell who has asked. A TaskGroup before Python 3.13, and the timeouts
    of older libraries, cancel their own task and leave that counted. They do so from a callback
    or a task that the block has started, so this stands in for the task's methods to see who calls.
    """

    __slots__ = ("_before", "_cancel", "_own", "_task", "_token", "_uncancel", "text")

    def __init__(self, task: Any) -> None:
        self._task = task
        self._cancel: Callable[[object], bool] = task.cancel
        self._uncancel: Callable[[], int] = task.uncancel
        # One that is yet to be raised is new.
        self._before = task.cancelling() - getattr(task, "_must_cancel", False)
        self._own = 0
        #: The message of the last request that had one. anyio knows its own by it.
        self.text: object = None
        # A task of another library may take no attributes. Every request then counts as a stop.
        with contextlib.suppress(AttributeError):
            self._task.cancel, self._task.uncancel = self.cancel, self.uncancel
        self._token = _INSIDE.set((*_INSIDE.get(), self))

    def cancel(self, msg: object = None) -> bool:
        if self in _INSIDE.get() and asyncio.current_task(self._task.get_loop()) is not self._task:
            self._own += 1
        self.text = msg or self.text
        return self._cancel(msg)

    def uncancel(self) -> int:
        self._own = max(0, self._own - 1)
        return self._uncancel()

    @property
    def count(self) -> int:
        return int(self._task.cancelling() - self._before)

    @property
    def has_stop(self) -> bool:
        return self.count > self._own or (self.count > 0 and is_scope_cancelled())

    def close(self) -> None:
        task = self._task
        with contextlib.suppress(AttributeError):
            del task.cancel, task.uncancel
            if task.cancel != self._cancel:
                # They are those of a block around this one.
                task.cancel, task.uncancel = self._cancel, self._uncancel
        # The collector may close an abandoned coroutine in another context.
        with contextlib.suppress(ValueError):
            _INSIDE.reset(self._token)

    def withdraw_own(self) -> None:
        """Before Python 3.11.3, a request that stays counted turns each timeout into a stop."""
        if self._own and not self.has_stop:
            for _ in range(self.count):
                self._task.uncancel()


class CancellationGuard:
    """A block of the application's code that raises an Exception if it fails, and none if stopped.

    An error during a stop becomes that stop again, and any other CancelledError a RuntimeError.
    If a failure `ends_run` anyway, code may replace Ctrl-C with `raise ... from`, as click does.
    """

    __slots__ = ("_ends_run", "_handled", "_name", "_requests")

    def __init__(self, name: str, *, ends_run: bool = False) -> None:
        self._name, self._ends_run = name, ends_run

    def __enter__(self) -> None:
        task = asyncio.current_task() if asyncio._get_running_loop() else None
        self._requests = None if task is None else _Requests(task)
        self._handled = sys.exception()

    def __exit__(self, _type: object, error: BaseException | None, _traceback: object) -> None:
        requests = self._requests
        if requests is not None:
            requests.close()
            if error is None or isinstance(error, Exception):
                requests.withdraw_own()
        if isinstance(error, Exception):
            stop = interruption_behind(error, self._handled)
            if stop and self._ends_run and error.__suppress_context__ and error.__context__ is stop:
                return
            if stop is None and requests is not None and requests.has_stop:
                stop = asyncio.CancelledError(*filter(None, [requests.text]))
            if stop is not None:
                log_failed_cleanup(self._name, error)
                raise stop
        elif isinstance(error, asyncio.CancelledError) and not (requests and requests.count > 0):
            raise stray_failure(self._name, error)

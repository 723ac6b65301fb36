"""Tells a cancellation of the reading task from one that the application's code lets escape.

Awaiting a cancelled task raises CancelledError too. If that passed through `run`, its task would
count as cancelled, which nothing reports.
"""

from __future__ import annotations

import asyncio


def stray_failure(name: str, cancelled: BaseException) -> RuntimeError:
    failure = RuntimeError(f"{name} has raised CancelledError: what it waited for was cancelled")
    failure.__cause__ = cancelled
    return failure


class CancellationGuard:
    """A block whose CancelledError becomes a RuntimeError, unless its own task is cancelled."""

    __slots__ = ("_before", "_name", "_task")

    def __init__(self, name: str) -> None:
        self._name = name
        self._task = asyncio.current_task() if asyncio._get_running_loop() else None
        # A failed TaskGroup may leave a request counted. One that is yet to be raised is new.
        self._before = self._requests() - getattr(self._task, "_must_cancel", False)

    def _requests(self) -> int:
        return 0 if self._task is None else self._task.cancelling()

    def __enter__(self) -> None:
        return None

    def __exit__(self, _type: object, error: BaseException | None, _traceback: object) -> None:
        if isinstance(error, asyncio.CancelledError) and self._requests() <= self._before:
            raise stray_failure(self._name, error)

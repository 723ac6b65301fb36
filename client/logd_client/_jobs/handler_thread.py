"""A thread for functions that may block. Unlike an executor's, it does not hold up the exit."""

from __future__ import annotations

import asyncio
import contextlib
from _queue import SimpleQueue
from collections.abc import Callable
from concurrent.futures import Future
from typing import Any, TypeVar

from logd_client import _threads

T = TypeVar("T")


class HandlerThread:
    """A thread that runs the functions it is given, one at a time.

    It is started by its first call. `in_place`: there is no thread, as on a virtual loop.
    """

    def __init__(self, *, in_place: bool) -> None:
        self._in_place = in_place
        self._started = self._closed = False
        self._calls: SimpleQueue[tuple[Callable[[], Any], asyncio.Future[Any]] | None]
        self._calls = SimpleQueue()
        #: Only the loop writes the first, and only the thread the second.
        self._submitted = self._finished = 0
        #: Done when it has ended after `close`.
        self.ended: Future[None] = _threads.future()

    @property
    def is_busy(self) -> bool:
        return self._submitted != self._finished

    def start(self) -> None:
        """Raises RuntimeError if the system allows no more threads."""
        if not (self._started or self._in_place):
            _threads.thread(self._run, "logd-client-handler").start()
            self._started = True

    async def call(self, function: Callable[[], T]) -> T:
        if self._in_place:
            return function()
        if self._closed:
            raise asyncio.CancelledError
        self.start()
        done: asyncio.Future[tuple[T, BaseException | None]]
        done = asyncio.get_running_loop().create_future()
        self._submit(function, done)
        value, error = await done
        if error is not None:
            raise error
        return value

    def _submit(self, function: Callable[[], Any], done: asyncio.Future[Any]) -> None:
        self._submitted += 1
        self._calls.put((function, done))

    def close(self) -> None:
        """End the thread after the call that it is in. Later calls are cancelled."""
        self._closed = True
        self._calls.put(None)

    def _run(self) -> None:
        for function, done in iter(self._calls.get, None):
            outcome = outcome_of(function)
            self._finished += 1
            # The loop may have been closed by now.
            with contextlib.suppress(RuntimeError):
                done.get_loop().call_soon_threadsafe(resolve, done, outcome)
        self.ended.set_result(None)


def outcome_of(function: Callable[[], T]) -> tuple[T | None, BaseException | None]:
    """What it returns, and what it raises."""
    try:
        return function(), None
    except BaseException as raised:
        return None, raised


def resolve(done: asyncio.Future[Any], outcome: object) -> None:
    if not done.done():
        done.set_result(outcome)

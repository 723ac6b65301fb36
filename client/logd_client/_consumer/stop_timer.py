"""The `stop_timeout` of a consumer's `run`."""

from __future__ import annotations

import asyncio
import contextlib
import threading
from _queue import Empty, SimpleQueue
from collections.abc import Callable

from logd_client import _threads
from logd_client._stopping.main_thread import main_thread


class RunAbandoned(KeyboardInterrupt):
    """Unwinds a run whose time to stop is over. Handlers and drivers treat it as Ctrl-C."""


class StopTimer:
    """Calls `ring` when a run has been stopping for `timeout_s`.

    A `with` block of it is interrupted then, if it is in the main thread or runs a coroutine on
    `handler_loop()`. `start` and `expire` suit any thread, and signal handlers.
    """

    def __init__(
        self,
        timeout_s: float | None,
        ring: Callable[[], None],
        handler_loop: Callable[[], asyncio.AbstractEventLoop | None],
    ) -> None:
        self.timeout_s, self._ring, self._handler_loop = timeout_s, ring, handler_loop
        self._has_started = self.has_expired = self._is_in_block = False
        self._is_in_main_thread = threading.current_thread() is threading.main_thread()
        self._closed: SimpleQueue[None] = SimpleQueue()

    def start(self) -> None:
        if self.timeout_s is not None and not self._has_started:
            self._has_started = True
            self._expire_after(min(self.timeout_s, threading.TIMEOUT_MAX / 2))

    def expire(self) -> None:
        if not self.has_expired:
            self.has_expired = True
            self._ring()
            # The loop may have been closed by now.
            with contextlib.suppress(RuntimeError):
                self._interrupt()

    def check(self) -> None:
        if self.has_expired:
            raise RunAbandoned

    def close(self) -> None:
        self._closed.put(None)

    def __enter__(self) -> None:
        self._is_in_block = True

    def __exit__(self, _type: object, error: BaseException | None, _traceback: object) -> None:
        self._is_in_block = False

    def _expire_after(self, seconds: float) -> None:
        def wait() -> None:
            try:
                self._closed.get(timeout=seconds)
            except Empty:
                self.expire()

        _threads.start_native(wait)

    def _interrupt(self) -> None:
        if (loop := self._handler_loop()) is not None and loop.is_running():
            loop.call_soon_threadsafe(self._raise)
        elif self._is_in_block and self._is_in_main_thread:
            main_thread.call(self._raise)

    def _raise(self) -> None:
        if self._is_in_block:
            self._is_in_block = False
            raise RunAbandoned

"""Runs functions in the main thread of a child process, where they may use signals."""

from __future__ import annotations

import asyncio
from _queue import SimpleQueue
from collections import deque
from collections.abc import Callable
from typing import Any

from logd_client import _threads
from logd_client._jobs import own_loop
from logd_client._jobs.handler_thread import HandlerThread, outcome_of, resolve


class MainThread(HandlerThread):
    """The main thread as a HandlerThread. The event loop runs there between the calls.

    Coroutines thus have the main thread too. During a call another thread runs the loop, so that
    background tasks go on and the function may wait for them.
    """

    def __init__(self) -> None:
        super().__init__(in_place=False)
        self._waiting: deque[tuple[Callable[[], Any], asyncio.Future[Any]]] = deque()
        self._lent: SimpleQueue[asyncio.AbstractEventLoop] = SimpleQueue()
        self._returned: SimpleQueue[None] = SimpleQueue()
        self._is_lent = False

    def start(self) -> None:
        # What gevent has patched cannot move between threads, so there the loop pauses.
        if not (self._started or _threads.are_green()):
            _threads.thread(self._run_lent_loop, "logd-client-loop").start()
            self._started = True

    def _submit(self, function: Callable[[], Any], done: asyncio.Future[Any]) -> None:
        self._waiting.append((function, done))
        done.get_loop().stop()

    def close(self) -> None:
        """It outlives the slots, for the hooks of `on_stop`."""

    def run_calls(self, loop: asyncio.AbstractEventLoop) -> None:
        """For the main thread, whenever the loop has stopped."""
        while self._waiting:
            function, done = self._waiting.popleft()
            if self._started:
                self._is_lent = True
                self._lent.put(loop)
            outcome = outcome_of(function)
            if self._started:
                loop.call_soon_threadsafe(self._take_back, loop)
                self._returned.get()
            resolve(done, outcome)

    def _take_back(self, loop: asyncio.AbstractEventLoop) -> None:
        self._is_lent = False
        loop.stop()

    def _run_lent_loop(self) -> None:
        while True:
            loop = self._lent.get()
            while self._is_lent:
                own_loop.run_until_stopped(loop)
            self._returned.put(None)

"""The pass in which connections send the results of their writes."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from functools import cached_property
from typing import Final

#: Each is a system call; together they take about 2 ms.
SENDS_PER_ITERATION: Final = 192


class AnswerPass:
    """A queue of connections that have something to send, which one callback serves.

    It runs after the round that brought the results, so the next round does not wait for sockets.
    """

    def __init__(self) -> None:
        self._sends: deque[Callable[[], None]] = deque()
        self._is_due = False

    @cached_property
    def _loop(self) -> asyncio.AbstractEventLoop:
        """Looking it up is a system call in Python 3.11."""
        return asyncio.get_running_loop()

    def add(self, send: Callable[[], None], is_complete: bool) -> None:
        """Call `send` in a later iteration of the loop.

        `is_complete`: no other result could join it. The first of an iteration then leaves at once.
        """
        if not self._is_due:
            self._is_due = True
            self._loop.call_soon(self._run)
            if is_complete:
                send()
                return
        self._sends.append(send)

    def _run(self) -> None:
        sends = self._sends
        try:
            for _ in range(min(len(sends), SENDS_PER_ITERATION)):
                sends.popleft()()
        finally:
            self._is_due = bool(sends)
            if sends:
                self._loop.call_soon(self._run)

"""The pass in which the small writes of all connections reach the broker."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from functools import cached_property
from typing import Generic, TypeVar

from logd_wire.errors import LogdError

T = TypeVar("T")

#: Takes a write, the time in ns, and why the node takes no writes, if so.
HandOver = Callable[[T, int, LogdError | None], object]


class WritePass(Generic[T]):
    """The writes that one iteration of the loop has accepted, which one callback hands over.

    They share one check that the node serves. They also run back to back, without a socket's read
    between them, which keeps the broker's code in the CPU's caches.
    """

    def __init__(self, check_writable: Callable[[], None], now_ns: Callable[[], int]) -> None:
        self._check_writable = check_writable
        self._now_ns = now_ns
        self._writes: deque[tuple[HandOver[T], T]] = deque()
        self._is_due = False

    @cached_property
    def _loop(self) -> asyncio.AbstractEventLoop:
        """Looking it up is a system call in Python 3.11."""
        return asyncio.get_running_loop()

    def add(self, hand_over: HandOver[T], write: T) -> None:
        """Hand the first write of an iteration over at once, and the others at its end.

        A lone client thus waits for no pass. `_end_iteration` is scheduled before that first
        write schedules a round, so the round begins after the pass and takes all of its writes.
        """
        self._writes.append((hand_over, write))
        if not self._is_due:
            self._is_due = True
            self._loop.call_soon(self._end_iteration)
            self.flush()

    def flush(self) -> LogdError | None:
        """Hand over all that waits. Returns why the node takes no writes, if so."""
        writes, now_ns, refusal = self._writes, self._now_ns(), None
        try:
            self._check_writable()
        except LogdError as error:
            refusal = error.with_traceback(None)
        while writes:
            hand_over, write = writes.popleft()
            hand_over(write, now_ns, refusal)
        return refusal

    def _end_iteration(self) -> None:
        self._is_due = False
        if self._writes:
            self.flush()

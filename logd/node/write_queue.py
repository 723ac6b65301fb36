"""Small writes of all connections, on their way to the broker. See docs/internals/loop.md."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from functools import cached_property
from typing import Final, Generic, TypeVar

from logd_wire.errors import LogdError

T = TypeVar("T")

#: Enough for all that the longest slice reads, so that those writes share a round.
PASS_WRITES_MAX: Final = 800

#: Gets a write, the time in nanoseconds, and the node's refusal of all writes, if any.
HandOver = Callable[[T, int, LogdError | None], object]


class WriteQueue(Generic[T]):
    """A queue whose writes leave in order, and share one check of the node in each pass."""

    def __init__(self, check_writable: Callable[[], None], now_ns: Callable[[], int]) -> None:
        self._check_writable = check_writable
        self._now_ns = now_ns
        self._writes: deque[tuple[HandOver[T], T]] = deque()
        self._is_scheduled = False

    @cached_property
    def _loop(self) -> asyncio.AbstractEventLoop:
        """Looking it up is a system call in Python 3.11."""
        return asyncio.get_running_loop()

    def add(self, hand_over: HandOver[T], write: T) -> None:
        """Hand `write` over in the next pass, or at once if none is due."""
        if self._is_scheduled:
            self._writes.append((hand_over, write))
        else:
            # The pass must precede the round that this write asks for.
            self._schedule()
            hand_over(write, self._now_ns(), self.refusal())

    def refusal(self) -> LogdError | None:
        """Return why the node takes no writes, or None if it does."""
        try:
            self._check_writable()
        except LogdError as error:
            return error.with_traceback(None)
        return None

    def flush(self) -> None:
        """Hand over all that waits, but nothing that is added meanwhile."""
        self._drain(len(self._writes))

    def _drain(self, count: int) -> None:
        if not count:
            return
        writes, now_ns, refusal = self._writes, self._now_ns(), self.refusal()
        # The answer to a refusal may flush the rest.
        while count and writes:
            count -= 1
            hand_over, write = writes.popleft()
            hand_over(write, now_ns, refusal)

    def _schedule(self) -> None:
        self._is_scheduled = True
        self._loop.call_soon(self._run_pass)

    def _run_pass(self) -> None:
        try:
            self._drain(min(len(self._writes), PASS_WRITES_MAX))
        finally:
            self._is_scheduled = False
            if self._writes:
                self._schedule()

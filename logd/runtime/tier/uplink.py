"""How much a node uploads at a time.

Puts share one link and each has a timeout, so together they may all fail where one would succeed.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager
from typing import Final

from logd_wire.errors import LogdError

from logd.runtime.ports import Clock
from logd.runtime.signal import Signal

#: In full objects, each of which is held in memory.
_WINDOW_MAX: Final = 4.0
_WINDOW_MIN: Final = 1 / 16
#: A put that fails sooner has not waited for the link.
_SLOW_MS: Final = 1_000
#: So many puts in a row must succeed before the window doubles.
_WIDENING_PUTS: Final = 8


class Uplink:
    """A window that narrows after a slow failure: to one put, and then to smaller objects."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._window = _WINDOW_MAX
        self._taken = self._successes = 0
        self._turn = asyncio.Lock()
        self._freed = Signal()

    @property
    def object_share(self) -> float:
        """How much of a full object the next one may have."""
        return min(self._window, 1)

    @property
    def is_busy(self) -> bool:
        return self._turn.locked() or self._taken >= self._window

    @asynccontextmanager
    async def slot(self) -> AsyncIterator[None]:
        """Room for one object."""
        async with self._turn:
            while self._taken >= self._window:
                await self._freed.next.wait()
            self._taken += 1
        try:
            yield
        finally:
            self._taken -= 1
            self._freed.set()

    @contextmanager
    def watching(self) -> Iterator[None]:
        """Learn from the outcome of one put."""
        window, began_ms = self._window, self._clock.monotonic_ms()
        try:
            yield
        except LogdError:
            if self._clock.monotonic_ms() - began_ms >= _SLOW_MS:
                self._window = max(min(window / 2, self._window, 1), _WINDOW_MIN)
                self._successes = 0
            raise
        self._successes += 1
        if self._successes >= _WIDENING_PUTS:
            self._window, self._successes = min(2 * self._window, _WINDOW_MAX), 0

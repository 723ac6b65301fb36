"""The memory of large frames between their first byte and the node's produce budget.

A frame is charged step by step as it arrives, so announcing one takes little from other clients.
The oldest frame is not charged: it can always complete, and half-received frames never deadlock.
"""

from __future__ import annotations

import asyncio


class Arrivals:
    """At most `bytes_max`, plus one frame."""

    def __init__(self, bytes_max: int) -> None:
        self._bytes_max = bytes_max
        self._total = 0
        #: By owner, the oldest first.
        self._held: dict[object, int] = {}
        self._released = asyncio.Event()
        #: How many frames wait for memory.
        self.waiting = 0

    async def acquire(self, owner: object, count: int) -> None:
        """Add `count` bytes to the frame of `owner`, who calls `release` in any case."""
        self._held.setdefault(owner, 0)
        while not self._fits(owner, count):
            self.waiting += 1
            self._released.clear()
            try:
                await self._released.wait()
            finally:
                self.waiting -= 1
        self._held[owner] += count
        self._total += count

    def release(self, owner: object) -> None:
        """End the frame of `owner`, if it has one."""
        if owner in self._held:
            self._total -= self._held.pop(owner)
            self._released.set()

    def _fits(self, owner: object, count: int) -> bool:
        oldest, its_bytes = next(iter(self._held.items()))
        return owner is oldest or self._total - its_bytes + count <= self._bytes_max

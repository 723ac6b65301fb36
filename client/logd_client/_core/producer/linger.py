"""When the open batches for one node leave: together, so that they share a request.

A request costs both sides as much as ten small batches. While a node has not answered what it was
sent, batches that are not full therefore gather. They leave with its last answer, or after
`linger_ms`. The slower a node answers, the fewer and larger are the requests that it gets.
"""

from __future__ import annotations

import math
from itertools import accumulate
from typing import Final, Generic, Protocol, TypeVar

#: More open batches than this, with more bytes together, are a bulk flow. Its batches wait for all
#: of `linger_ms`, since their size decides its rate.
BULK_BATCHES_MIN: Final = 8
BULK_BYTES_MIN: Final = 64 * 1024


class Filling(Protocol):
    """The queue of a partition."""

    def open_bytes(self) -> int: ...


Q = TypeVar("Q", bound=Filling)


class Linger(Generic[Q]):
    """The wait of the open batches for one node.

    While it `holds`, callers add to `gathered`. That and the end of the wait need the lock.
    """

    __slots__ = ("awaited", "gathered", "holds", "until_ms")

    def __init__(self) -> None:
        #: Whether open batches wait. The sender then looks by itself, and need not be woken.
        self.holds = False
        self.until_ms = math.inf
        #: Sent since the last wait ended, and not answered. Older batches do not count, so a
        #: partition whose answers are slow holds the others up only once.
        self.awaited: set[object] = set()
        self.gathered: dict[Q, None] = {}

    def begin(self, until_ms: float) -> None:
        """The node was sent something. A wait that is under way does not get longer."""
        self.holds = True
        self.until_ms = min(self.until_ms, until_ms)

    def gather(self, queue: Q, until_ms: float) -> None:
        """The open batch of `queue` waits, no longer than until then."""
        self.gathered[queue] = None
        self.until_ms = min(self.until_ms, until_ms)

    def end_if_over(self, now_ms: float) -> dict[Q, None]:
        """Return the queues that wait no more."""
        if not self.holds or (now_ms < self.until_ms and (self.awaited or self._is_bulk())):
            return {}
        self.holds, self.until_ms = False, math.inf
        self.awaited.clear()
        gathered, self.gathered = self.gathered, {}
        return gathered

    def _is_bulk(self) -> bool:
        if len(self.gathered) <= BULK_BATCHES_MIN:
            return False
        sizes = accumulate(queue.open_bytes() for queue in self.gathered)
        return any(size > BULK_BYTES_MIN for size in sizes)

"""When the open batches for one node leave: together, so that they share a request.

A request costs both sides as much as ten small batches. While a node has not answered what it was
sent, batches that are not full therefore gather. They leave with its last answer, or after
`linger_ms`. The slower a node answers, the fewer and larger are the requests that it gets.
"""

from __future__ import annotations

import math
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from logd_client._core.batch import PartitionQueue, ProducerBatch


class Linger:
    """The wait of the open batches for one node. Callers only read `holds`."""

    __slots__ = ("awaited", "gathered", "holds", "until_ms")

    def __init__(self) -> None:
        #: Whether open batches wait. The sender then looks by itself, and need not be woken.
        self.holds = False
        self.until_ms = math.inf
        #: Sent since the last wait ended, and not answered. Older batches do not count, so a
        #: partition whose answers are slow holds the others up only once.
        self.awaited: set[ProducerBatch] = set()
        self.gathered: dict[PartitionQueue, None] = {}

    def begin(self, until_ms: float) -> None:
        """The node was sent something. A wait that is under way does not get longer."""
        self.holds = True
        self.until_ms = min(self.until_ms, until_ms)

    def gather(self, queue: PartitionQueue, until_ms: float) -> None:
        """The open batch of `queue` waits, no longer than until then."""
        self.gathered[queue] = None
        self.until_ms = min(self.until_ms, until_ms)

    def end_if_over(self, now_ms: float) -> dict[PartitionQueue, None]:
        """Return the queues that wait no more."""
        if not self.holds or (self.awaited and now_ms < self.until_ms):
            return {}
        self.holds, self.until_ms = False, math.inf
        self.awaited.clear()
        gathered, self.gathered = self.gathered, {}
        return gathered

"""Batches that wait until the high watermark has passed them."""

from __future__ import annotations

from heapq import heappop, heappush
from typing import Any

from logd_wire.errors import LogdError

from logd.runtime.writer.disk_operations import Reply

#: Next offset, a number that tells apart those of one offset, the outcome, and who waits for it.
_Waiting = tuple[int, int, Any, Reply[Any]]


class Acknowledgements:
    """The waiting batches of one partition, in the order of their offsets."""

    __slots__ = ("_heap", "_number")

    def __init__(self) -> None:
        self._heap: list[_Waiting] = []
        self._number = 0

    def __len__(self) -> int:
        return len(self._heap)

    def wait(self, next_offset: int, outcome: Any, reply: Reply[Any]) -> None:
        """Call `reply` with `outcome` once everything below `next_offset` is committed."""
        self._number += 1
        heappush(self._heap, (next_offset, self._number, outcome, reply))

    def release(self, high_watermark: int) -> None:
        """Answer what is committed."""
        while self._heap and self._heap[0][0] <= high_watermark:
            _, _, outcome, reply = heappop(self._heap)
            reply(outcome)

    def fail(self, error: LogdError) -> None:
        """Answer everything that waits with `error`."""
        heap, self._heap = self._heap, []
        for _, _, _, reply in heap:
            reply(error)

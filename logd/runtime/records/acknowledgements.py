"""Batches that wait until the high watermark has passed them."""

from __future__ import annotations

import asyncio
from heapq import heappop, heappush
from typing import Any

from logd_wire.errors import LogdError

#: Next offset, a number that tells apart those of one offset, the outcome, and who waits for it.
_Waiting = tuple[int, int, Any, asyncio.Future[Any]]


class Acknowledgements:
    """The waiting batches of one partition, in the order of their offsets."""

    def __init__(self) -> None:
        self._heap: list[_Waiting] = []
        self._number = 0

    def __len__(self) -> int:
        return len(self._heap)

    def wait(self, next_offset: int, outcome: Any, future: asyncio.Future[Any]) -> None:
        """Answer `future` with `outcome` once everything below `next_offset` is committed."""
        self._number += 1
        heappush(self._heap, (next_offset, self._number, outcome, future))

    def release(self, high_watermark: int) -> None:
        """Answer what is committed."""
        heap = self._heap
        while heap and heap[0][0] <= high_watermark:
            _, _, outcome, future = heappop(heap)
            if not future.done():
                future.set_result(outcome)

    def fail(self, error: LogdError) -> None:
        """Answer everything that waits with `error`."""
        heap, self._heap = self._heap, []
        for _, _, _, future in heap:
            if not future.done():
                future.set_exception(error)

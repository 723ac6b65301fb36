"""The limit on starts in a sliding window.

A lease occupies its places until one period after the worker has said that it started the jobs. A
commit or a delivery that takes longer than the next one therefore cannot crowd a window.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable
from heapq import heappop, heappush
from typing import Final

#: Without word from its worker, a job counts as started this long after its lease is committed.
START_MS: Final = 1_000


class RateLimiter:
    """The count of the places that leases occupy in the window. Times are monotonic."""

    def __init__(self) -> None:
        self._occupied = 0
        #: The places of each lease. Those of earlier leaders are under their negated `until_ms`.
        self._places: dict[int, int] = {}
        #: Oldest first: lease, session and period.
        self._uncommitted: deque[tuple[int, int, int]] = deque()
        #: By lease, oldest first: session, period and when its jobs count as started.
        self._unconfirmed: dict[int, tuple[int, int, int]] = {}
        #: A heap of when which of `_places` become free.
        self._frees: list[tuple[int, int]] = []

    def inherit(
        self, starts: Iterable[tuple[int, int]], period_ms: int, now_ms: int, wall_ms: int
    ) -> None:
        """Count an earlier leader's leases, which are as in `Jobs.starts`."""
        for until_ms, jobs in starts:
            wait_ms = min(max(until_ms - wall_ms, 0) + START_MS, period_ms)
            heappush(self._frees, (now_ms + wait_ms + 1, -until_ms))
            self._add_places(-until_ms, jobs)

    def leased(self, lease: int, session: int, jobs: int, period_ms: int) -> None:
        self._uncommitted.append((lease, session, period_ms))
        self._add_places(lease, jobs)

    def refund(self, lease: int, until_ms: int) -> None:
        """Free the place of a job that never started, if it still has one."""
        if lease in self._places:
            self._add_places(lease, -1)
        elif -until_ms in self._places:
            self._add_places(-until_ms, -1)

    def _add_places(self, lease: int, jobs: int) -> None:
        self._occupied += jobs
        if places := self._places.pop(lease, 0) + jobs:
            self._places[lease] = places

    def committed(self, last_lease: int, now_ms: int) -> None:
        while self._uncommitted and self._uncommitted[0][0] <= last_lease:
            lease, session, period_ms = self._uncommitted.popleft()
            self._unconfirmed[lease] = (session, period_ms, now_ms + START_MS)

    def started(self, session: int, received: int, now_ms: int) -> None:
        for lease, entry in list(self._unconfirmed.items()):
            if entry[0] == session and lease <= received:
                self._confirm(lease, now_ms)

    def _confirm(self, lease: int, now_ms: int) -> None:
        _, period_ms, _ = self._unconfirmed.pop(lease)
        if lease in self._places:
            heappush(self._frees, (now_ms + period_ms + 1, lease))

    def shorten(self, period_ms: int, now_ms: int) -> None:
        """The rate has changed: no place stays occupied for more than the new period."""
        if self._uncommitted:
            self.committed(self._uncommitted[-1][0], now_ms)
        for lease in list(self._unconfirmed):
            self._confirm(lease, now_ms)
        self._frees = sorted((min(ms, now_ms + period_ms + 1), each) for ms, each in self._frees)

    def occupied(self, now_ms: int) -> int:
        for lease, entry in list(self._unconfirmed.items()):
            if entry[2] <= now_ms:
                self._confirm(lease, entry[2])
        frees = self._frees
        while frees and (frees[0][0] <= now_ms or frees[0][1] not in self._places):
            self._occupied -= self._places.pop(heappop(frees)[1], 0)
        return self._occupied

    def next_free_ms(self, now_ms: int, period_ms: int) -> int:
        """When the next place becomes free. A job that has not started is taken to start now."""
        return min(self._frees[0][0], now_ms + period_ms) if self._frees else now_ms + period_ms

    def deadlines_ms(self) -> list[int]:
        """When `occupied` may fall next."""
        first = next(iter(self._unconfirmed.values()), None)
        return [ms for ms, _ in self._frees[:1]] + ([first[2]] if first else [])

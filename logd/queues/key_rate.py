"""The limit on the starts of each key in a sliding window.

As in `rate`, a start counts until one period after the worker has confirmed it. Each start has a
*stamp*, a rising number whose high bits are the wall time of its lease. Starts stop counting in the
order of their stamps.
"""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass
from typing import Final

from logd.model.queue_config import Rate
from logd.queues.containers.wide_set import NONE, WideSet
from logd.queues.rate import START_MS

_HALF: Final = 2**64
_STAMPS_PER_MS: Final = 2**16


class KeyStarts:
    """The starts that count against their keys. Steps add and refund them; a leader ends them."""

    def __init__(self) -> None:
        #: Pairs of stamp and key, and of key and stamp.
        self.by_stamp, self.by_key = WideSet(), WideSet()
        #: The highest stamp that was removed. No stamp is given twice.
        self._removed = 0

    def __len__(self) -> int:
        return len(self.by_stamp)

    @property
    def nbytes(self) -> int:
        return self.by_stamp.nbytes + self.by_key.nbytes

    @property
    def oldest(self) -> int:
        return self.by_stamp.first_from(0) // _HALF

    @property
    def newest(self) -> int:
        return self.by_stamp.last // _HALF

    def add(self, key: int, at_ms: int) -> int:
        """Returns the stamp of the new start."""
        stamp = max(at_ms * _STAMPS_PER_MS, self.newest + 1, self._removed + 1)
        self.by_stamp.add(stamp * _HALF + key)
        self.by_key.add(key * _HALF + stamp)
        return stamp

    def count(self, key: int) -> int:
        return self.by_key.count(key * _HALF, (key + 1) * _HALF)

    def pop(self) -> int:
        """Remove the oldest start, and return its key."""
        stamp, key = divmod(self.by_stamp.first_from(0), _HALF)
        self._remove(key, stamp)
        return key

    def discard(self, key: int, stamp: int) -> None:
        """Remove a start, unless it has stopped counting."""
        if self.by_stamp.first_from(entry := stamp * _HALF + key) == entry:
            self._remove(key, stamp)

    def _remove(self, key: int, stamp: int) -> None:
        self.by_stamp.remove(stamp * _HALF + key)
        self.by_key.remove(key * _HALF + stamp)
        self._removed = max(self._removed, stamp)


@dataclass(slots=True)
class _Lease:
    """A lease whose jobs may not have started yet."""

    number: int
    session: int
    last_stamp: int
    #: When its jobs count as started; None before its commit.
    started_ms: int | None = None


class KeyRateLimiter:
    """A leader's record of when each of the `KeyStarts` stops counting. Times are monotonic."""

    def __init__(self, starts: KeyStarts) -> None:
        self._starts = starts
        self._pending: deque[_Lease] = deque()
        #: Pairs of last stamp and start time, for the leases before those.
        self._started = WideSet()
        #: The last stamp of earlier leaders, and when this one began.
        self._inherited = self._led_ms = self._led_wall_ms = 0

    def inherit(self, now_ms: int, wall_ms: int) -> None:
        self._inherited = self._starts.newest
        self._led_ms, self._led_wall_ms = now_ms, wall_ms

    def leased(self, lease: int, session: int) -> None:
        """The newest starts belong to this lease."""
        self._pending.append(_Lease(lease, session, self._starts.newest))

    def drop_spent_leases(self) -> None:
        """Forget the first leases, as far as none of their starts is left."""
        oldest = self._starts.oldest if self._starts else _HALF
        while NONE < (lease := self._started.first_from(0)) < oldest * _HALF:
            self._started.remove(lease)
        while self._pending and self._pending[0].last_stamp < oldest:
            self._pending.popleft()

    def committed(self, last_lease: int, now_ms: int) -> None:
        for each in self._pending:
            if each.started_ms is None and each.number <= last_lease:
                each.started_ms = now_ms + START_MS

    def started(self, session: int, received: int, now_ms: int) -> None:
        for each in self._pending:
            if each.session == session and each.number <= received and each.started_ms is not None:
                each.started_ms = min(each.started_ms, now_ms)

    def next_free_ms(self, rate: Rate | None) -> int | None:
        """When the oldest start stops counting; None without one, or before its commit."""
        started_ms: int | None = None
        if NONE < self._starts.oldest <= self._inherited:
            age_ms = self._led_wall_ms - self._starts.oldest // _STAMPS_PER_MS
            started_ms = self._led_ms - max(age_ms - START_MS, 0)
        elif self._started:
            started_ms = self._started.first_from(0) % _HALF
        elif self._pending:
            started_ms = self._pending[0].started_ms
        return None if started_ms is None else started_ms + (rate.period_ms if rate else 0) + 1

    def free(self, rate: Rate | None, now_ms: int, at_most: int) -> list[int]:
        """Remove the starts that count no more, and return their keys."""
        pending, keys = self._pending, list[int]()
        while pending and (ms := pending[0].started_ms) is not None and ms <= now_ms:
            self._started.add(pending.popleft().last_stamp * _HALF + ms)
        while len(keys) < at_most:
            free_ms = self.next_free_ms(rate)
            if free_ms is None or free_ms > now_ms:
                break
            keys.append(self._starts.pop())
            self.drop_spent_leases()
        return keys

"""The bound on what the connections of one listener remember between their Fetch requests.

A connection that gets no room builds its table for each request. Such requests take turns.
"""

from __future__ import annotations

from typing import Final, Protocol

from logd_wire.limits import MIB

from logd.runtime.budget import ByteBudget

#: Partitions and topics of all connections, which take about `_ENTRIES_BYTES`.
ENTRIES_MAX: Final = 100_000
_ENTRIES_BYTES: Final = 64 * MIB
#: It holds the largest session.
_ENTRIES_MIN: Final = 25_000
#: A connection that has not fetched for this long gives way to others.
STALE_MS: Final = 120_000
_SESSION_ID_MAX: Final = 2**31 - 1


class Evictable(Protocol):
    """What one connection remembers."""

    def clear(self) -> None:
        """Forget it, and call `FetchCache.remove`."""


class FetchCache:
    """Counts entries by owner. Owners that still fetch are never evicted, so none thrashes."""

    def __init__(self, entries_max: int = ENTRIES_MAX) -> None:
        self.entries_max = entries_max
        self.entries = 0
        #: The entries of the requests under way that are not admitted, or not yet.
        self.turns = ByteBudget(entries_max)
        self._sizes: dict[Evictable, int] = {}
        #: The owners without a request under way, and since when; the oldest first.
        self._idle: dict[Evictable, int] = {}
        self._session_id = 0

    def fit(self, bytes_max: int) -> None:
        """Before its first use: have it take about so much memory, and as much for `turns`."""
        self.entries_max = max(ENTRIES_MAX * bytes_max // _ENTRIES_BYTES, _ENTRIES_MIN)
        self.turns.bytes_max = self.entries_max

    def new_session_id(self) -> int:
        self._session_id = self._session_id % _SESSION_ID_MAX + 1
        return self._session_id

    def hold(self, owner: Evictable) -> None:
        """Do not evict `owner` until `mark_idle`: its request may pause before it is admitted."""
        self._idle.pop(owner, None)

    def admit(self, owner: Evictable, size: int, now_ms: int) -> bool:
        """Whether `owner` may keep `size` entries after the request that it begins."""
        if self._sizes.get(owner) == size:
            self._idle.pop(owner, None)
            return True
        self.remove(owner)
        while self.entries + size > self.entries_max:
            oldest, since_ms = next(iter(self._idle.items()), (owner, now_ms))
            if now_ms - since_ms < STALE_MS:
                return False
            oldest.clear()
        self._sizes[owner] = size
        self.entries += size
        return True

    def mark_idle(self, owner: Evictable, now_ms: int) -> None:
        """The request of an admitted owner has ended."""
        self._idle[owner] = now_ms

    def remove(self, owner: Evictable) -> None:
        self.entries -= self._sizes.pop(owner, 0)
        self._idle.pop(owner, None)

"""What the budget of the sockets knows of a node's readers."""

from __future__ import annotations

from weakref import WeakKeyDictionary

from logd.runtime.budget import ByteBudget
from logd.runtime.readers.fetch_session import FetchSession
from logd.runtime.readers.waiting_readers import WaitingReaders


class ReaderMemory:
    """Implements `socket_buffers.Readers`."""

    def __init__(self, budget: ByteBudget, waiting: WaitingReaders) -> None:
        self._budget = budget
        self._waiting = waiting
        #: The peer of each fetch stream.
        self.streams: WeakKeyDictionary[FetchSession, str] = WeakKeyDictionary()

    @property
    def budgeted_bytes(self) -> int:
        budget = self._budget
        return budget.held + budget.large.held + budget.reserves.held

    def hold_back(self, *, is_full: bool) -> None:
        self._waiting.are_sockets_full = is_full

    def stalled_peers(self) -> set[str]:
        if not self._budget.reserves.has_waiters:
            return set()
        return {peer for stream, peer in self.streams.items() if stream.withholds_reserve}

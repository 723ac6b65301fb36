"""The deduplication ids of a partition: the job that holds each, and the record that follows it.

A claim without an expiry lasts until its job ends. One with an expiry outlasts the job, unless a
caller removes that. A successor is a record that came while the holder ran; it becomes a job when
the holder ends, and until then only this module knows of it.
"""

from __future__ import annotations

from collections.abc import Iterable
from heapq import heapify, heappop, heappush
from typing import Final, NamedTuple

from logd.queues.steps import Deferred

ID_BYTES_MAX: Final = 1_024
#: A partition with so many claims refuses jobs with other deduplication ids.
CLAIMS_MAX: Final = 1_000_000
#: So many ids fit a step, whatever their length.
IDS_PER_STEP: Final = 200
#: An expired claim counts for nothing. It is released this much later, together with others.
_RELEASE_DELAY_MS: Final = 1_000


class Holding(NamedTuple):
    """The job that holds a deduplication id."""

    offset: int
    #: 0: until the job ends.
    until_ms: int
    #: When the job was first due. It lets a replacement find the job without a search.
    due_ms: int


class Deduplication:
    """The claims and successors of one partition, by deduplication id."""

    def __init__(self) -> None:
        self.claims: dict[bytes, Holding] = {}
        self.successors: dict[bytes, Deferred] = {}
        #: Of each job that is not gone, whether or not it still holds its id.
        self.id_of: dict[int, bytes] = {}
        #: By offset, the successors whose predecessors have ended. The same turn admits them.
        self.ready: dict[int, Deferred] = {}
        #: A heap of expiries and ids. An entry stays behind when its claim changes.
        self._expiries: list[tuple[int, bytes]] = []

    def holding(self, dedup_id: bytes, at_ms: int) -> Holding | None:
        found = self.claims.get(dedup_id)
        return None if found is None or 0 < found.until_ms <= at_ms else found

    def hold(self, dedup_id: bytes, holding: Holding) -> None:
        self.claims[dedup_id] = holding
        if holding.until_ms:
            heappush(self._expiries, (holding.until_ms, dedup_id))
        if len(self._expiries) > 2 * len(self.claims) + IDS_PER_STEP:
            self._expiries = [(it.until_ms, key) for key, it in self.claims.items() if it.until_ms]
            heapify(self._expiries)

    def extend(self, dedup_id: bytes, until_ms: int) -> None:
        if (holding := self.claims[dedup_id]).until_ms != until_ms:
            self.hold(dedup_id, holding._replace(until_ms=until_ms))

    def release(self, dedup_ids: Iterable[bytes]) -> None:
        for dedup_id in dedup_ids:
            del self.claims[dedup_id]

    def end(self, offsets: Iterable[int]) -> None:
        """These jobs are done or have failed."""
        for offset in offsets if self.id_of else ():
            dedup_id = self.id_of.get(offset, b"")
            holding = self.claims.get(dedup_id)
            if holding and holding.offset == offset and not holding.until_ms:
                del self.claims[dedup_id]
            if successor := self.successors.pop(dedup_id, None):
                self.ready[successor.jobs[0].first] = successor

    def withdraw(self, offsets: Iterable[int]) -> None:
        """A caller removes these jobs, and with them their claims and successors."""
        for offset in offsets if self.id_of else ():
            dedup_id = self.id_of.get(offset, b"")
            holding, successor = self.claims.get(dedup_id), self.successors.get(dedup_id)
            if holding and holding.offset == offset:
                del self.claims[dedup_id]
            if successor and successor.holder == offset:
                del self.successors[dedup_id]

    @property
    def release_ms(self) -> int | None:
        """When expired claims are to be released."""
        expiry_ms = self._first_expiry_ms()
        return expiry_ms + _RELEASE_DELAY_MS if expiry_ms else None

    def take_expired(self, at_ms: int) -> tuple[bytes, ...]:
        """The first of the expired claims, for a step that releases them."""
        expired: dict[bytes, None] = {}
        while len(expired) < IDS_PER_STEP and 0 < self._first_expiry_ms() <= at_ms:
            expired[heappop(self._expiries)[1]] = None
        return tuple(expired)

    def _first_expiry_ms(self) -> int:
        while self._expiries:
            until_ms, dedup_id = self._expiries[0]
            if (holding := self.claims.get(dedup_id)) and holding.until_ms == until_ms:
                return until_ms
            heappop(self._expiries)
        return 0

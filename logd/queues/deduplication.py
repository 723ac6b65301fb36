"""The deduplication ids of a partition: the job that holds each, and the record that follows it.

A claim without an expiry lasts until its job ends. One with an expiry outlasts the job, unless a
caller removes that. A successor is a record that came while the holder ran; it becomes a job when
the holder ends, and until then only this module knows of it.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import islice, takewhile
from typing import Final, NamedTuple

from logd.queues.containers.offset_rows import OffsetRows
from logd.queues.containers.offset_texts import OffsetTexts
from logd.queues.containers.sorted_pairs import SortedPairs
from logd.queues.job_ids import JobIds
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


class Claims(Mapping[bytes, Holding]):
    """A map from deduplication ids to their holders, which are also found by offset and expiry."""

    def __init__(self) -> None:
        self.ids = JobIds()
        self.by_offset: OffsetRows[Holding] = OffsetRows(3, Holding, tuple)
        #: The expiry and the holder of each claim that expires.
        self.expiries = SortedPairs()

    def __len__(self) -> int:
        return len(self.by_offset)

    @property
    def nbytes(self) -> int:
        return self.ids.nbytes + self.by_offset.nbytes + self.expiries.nbytes

    def __iter__(self) -> Iterator[bytes]:
        return iter(self.ids)

    def __getitem__(self, dedup_id: bytes) -> Holding:
        return self.by_offset[self.ids[dedup_id]]

    def add(self, dedup_id: bytes, holding: Holding) -> None:
        """Give a job its id, in place of any earlier claim to it."""
        if own := self.by_offset.get(holding.offset):
            self._remove_expiry(own)
        elif (earlier := self.ids.claim(dedup_id, holding.offset)) != holding.offset:
            self.remove([self.by_offset[earlier]])
            self.ids.claim(dedup_id, holding.offset)
        self.by_offset[holding.offset] = holding
        if holding.until_ms:
            self.expiries.add(holding.until_ms, holding.offset)

    def held_by(self, offsets: Iterable[int]) -> list[Holding]:
        return list(filter(None, map(self.by_offset.get, offsets)))

    def remove(self, holdings: Sequence[Holding]) -> None:
        offsets = [holding.offset for holding in holdings]
        self.ids.discard(offsets)
        self.by_offset.discard(offsets)
        for holding in holdings:
            self._remove_expiry(holding)

    def _remove_expiry(self, holding: Holding) -> None:
        if holding.until_ms:
            self.expiries.remove(holding.until_ms, holding.offset)


class Deduplication:
    """The claims and successors of one partition, by deduplication id."""

    def __init__(self) -> None:
        self.claims = Claims()
        self.successors: dict[bytes, Deferred] = {}
        #: Of each job that is not gone, whether or not it still holds its id.
        self.id_of = OffsetTexts()
        #: By offset, the successors whose predecessors have ended. The same turn admits them.
        self.ready: dict[int, Deferred] = {}

    @property
    def nbytes(self) -> int:
        return self.claims.nbytes + self.id_of.nbytes

    def holding(self, dedup_id: bytes, at_ms: int) -> Holding | None:
        found = self.claims.get(dedup_id)
        return None if found is None or 0 < found.until_ms <= at_ms else found

    def hold(self, dedup_id: bytes, holding: Holding) -> None:
        self.claims.add(dedup_id, holding)

    def extend(self, dedup_id: bytes, until_ms: int) -> None:
        if (holding := self.claims[dedup_id]).until_ms != until_ms:
            self.hold(dedup_id, holding._replace(until_ms=until_ms))

    def release(self, dedup_ids: Iterable[bytes]) -> None:
        self.claims.remove([self.claims[dedup_id] for dedup_id in dedup_ids])

    def end(self, offsets: Sequence[int]) -> None:
        """These jobs are done or have failed."""
        if self.claims.by_offset:
            self.claims.remove([it for it in self.claims.held_by(offsets) if not it.until_ms])
        for offset in offsets if self.successors else ():
            if successor := self.successors.pop(self.id_of.get(offset, b""), None):
                self.ready[successor.jobs[0].first] = successor

    def withdraw(self, offsets: Sequence[int]) -> None:
        """A caller removes these jobs, and with them their claims and successors."""
        if self.claims:
            self.claims.remove(self.claims.held_by(offsets))
        for offset in offsets if self.successors else ():
            successor = self.successors.get(self.id_of.get(offset, b""))
            if successor and successor.holder == offset:
                del self.successors[successor.id]

    @property
    def release_ms(self) -> int | None:
        """When expired claims are to be released."""
        expiries = self.claims.expiries
        return expiries.first()[0] + _RELEASE_DELAY_MS if expiries.chunks else None

    def expired(self, at_ms: int) -> tuple[bytes, ...]:
        """The first of the expired claims, for a step that releases them."""
        found = takewhile(lambda pair: pair[0] <= at_ms, self.claims.expiries.after((0, 0)))
        return tuple([self.claims.ids.by_offset[at] for _, at in islice(found, IDS_PER_STEP)])

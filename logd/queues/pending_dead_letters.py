"""The failed jobs that are to go to the dead letter exchange."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from operator import itemgetter

from logd.queues.offset_map import OffsetMap
from logd.queues.offset_rows import Column
from logd.queues.offset_texts import OffsetTexts


class PendingDeadLetters(Mapping[int, bytes]):
    """A map from offsets to reasons, in the order in which the jobs have failed."""

    def __init__(self) -> None:
        #: Each job's place in that order, counted from 1. The other two maps are by place.
        self.places = OffsetMap()
        self.offsets = Column()
        self.reasons = OffsetTexts()

    def __len__(self) -> int:
        return len(self.places) if self.places.chunks else 0

    @property
    def nbytes(self) -> int:
        return self.places.nbytes + self.offsets.nbytes + self.reasons.nbytes

    def __iter__(self) -> Iterator[int]:
        return map(itemgetter(1), self.offsets.starting_at(0))

    def __contains__(self, offset: object) -> bool:
        return isinstance(offset, int) and self.places.get(offset) > 0

    def __getitem__(self, offset: int) -> bytes:
        return self.reasons[self.places.get(offset)]

    def add(self, offset: int, reason: bytes) -> None:
        """Append a job that is not pending."""
        place = self.offsets.last()[0] + 1 if self.offsets.chunks else 1
        self.places.add(offset, place)
        self.offsets.add(place, offset)
        self.reasons[place] = reason

    def discard(self, offsets: Sequence[int]) -> None:
        if not self.places.chunks:
            return
        places = list(filter(None, map(self.places.get, offsets)))
        self.places.discard(offsets)
        self.offsets.discard(places)
        self.reasons.pop_all(places)

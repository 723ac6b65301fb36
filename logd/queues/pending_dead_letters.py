"""The failed jobs that are to go to the dead letter exchange."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import islice
from operator import itemgetter
from typing import Final

from logd.model.ids import ID_BYTES
from logd.queues.containers.offset_map import OffsetMap
from logd.queues.containers.offset_rows import Column
from logd.queues.containers.offset_texts import OffsetTexts

#: Between a reason and the ids of the queues that have the letter. UTF-8 never has this byte.
_REACHED: Final = b"\xff"


class OffsetLine:
    """A compact set of offsets, in the order in which they were added."""

    def __init__(self) -> None:
        #: Each offset's place in that order, counted from 1, and the reverse.
        self.places = OffsetMap()
        self.offsets = Column()

    def __len__(self) -> int:
        return len(self.places) if self.places.chunks else 0

    def __iter__(self) -> Iterator[int]:
        return map(itemgetter(1), self.offsets.starting_at(0))

    def __contains__(self, offset: object) -> bool:
        return isinstance(offset, int) and self.places.get(offset) > 0

    def append(self, offset: int) -> int:
        """Add an offset that is not in the line; returns its place."""
        place = self.offsets.last()[0] + 1 if self.offsets.chunks else 1
        self.places.add(offset, place)
        self.offsets.add(place, offset)
        return place

    def discard(self, offsets: Sequence[int]) -> None:
        if self.places.chunks:
            self._vacate(list(filter(None, map(self.places.get, offsets))))
            self.places.discard(offsets)

    def _vacate(self, places: Sequence[int]) -> None:
        self.offsets.discard(places)


class PendingDeadLetters(OffsetLine, Mapping[int, bytes]):
    """A map from offsets to reasons, in the order in which the jobs have failed.

    If a letter has reached only some of its targets, their ids follow its reason.
    """

    def __init__(self) -> None:
        super().__init__()
        #: By place.
        self.reasons = OffsetTexts()
        #: The leader has routed the letters up to this place. It is not logged.
        self.routed_place = 0

    @property
    def nbytes(self) -> int:
        return self.places.nbytes + self.offsets.nbytes + self.reasons.nbytes

    def __getitem__(self, offset: int) -> bytes:
        return self.reasons[self.places.get(offset)]

    def add(self, offset: int, reason: bytes) -> None:
        """Append a job that is not pending."""
        place = self.append(offset)
        self.reasons[place] = reason
        self.routed_place = min(self.routed_place, place - 1)

    def _vacate(self, places: Sequence[int]) -> None:
        super()._vacate(places)
        self.reasons.pop_all(places)

    def reason(self, offset: int) -> str:
        return self[offset].partition(_REACHED)[0].decode()

    def reached(self, offset: int) -> set[bytes]:
        """The ids of the queues that earlier moves have brought the letter to."""
        ids = self[offset].partition(_REACHED)[2]
        return {ids[at : at + ID_BYTES] for at in range(0, len(ids), ID_BYTES)}

    def mark_reached(self, offset: int, queue_id: bytes) -> None:
        reason, _, ids = self[offset].partition(_REACHED)
        self.reasons[self.places.get(offset)] = reason + _REACHED + ids + queue_id

    def unrouted(self, at_most: int) -> list[int]:
        rest = self.offsets.starting_at(self.routed_place + 1)
        return [offset for _, offset in islice(rest, at_most)]

    def is_routed(self, offset: int) -> bool:
        return 0 < self.places.get(offset) <= self.routed_place

    def mark_routed(self, offset: int) -> None:
        """For the first of `unrouted`."""
        self.routed_place = self.places.get(offset)

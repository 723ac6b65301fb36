"""The ids of jobs, found in both directions."""

from __future__ import annotations

from collections import ChainMap
from collections.abc import Iterable, Iterator, Mapping, Sequence
from hashlib import blake2s
from itertools import chain
from typing import Final

from logd.queues.containers.offset_texts import OffsetTexts
from logd.queues.containers.sorted_pairs import SortedPairs

#: So many ids are kept in dicts, which are several times as quick and as large as packed ids.
LOOSE_MAX: Final = 16_384
#: Without the text of the id.
_LOOSE_BYTES: Final = 170
#: Fewer ids are packed more quickly one by one.
_BULK_MIN: Final = 4
_EMPTY_HASH: Final = blake2s(digest_size=4)


def hash_of(text: bytes) -> int:
    """32 bits. Checkpoints store them, so the function is part of the on-disk format."""
    digest = _EMPTY_HASH.copy()
    digest.update(text)
    return int.from_bytes(digest.digest(), "little")


class JobIds(Mapping[bytes, int]):
    """An exact map from ids to offsets: a hash finds candidates, whose ids are then compared."""

    def __init__(self) -> None:
        self.by_offset = OffsetTexts()
        #: The hash of each id, and its job.
        self.by_hash = SortedPairs()

    def __len__(self) -> int:
        return len(self.by_offset)

    @property
    def nbytes(self) -> int:
        return self.by_offset.nbytes + self.by_hash.nbytes

    def __iter__(self) -> Iterator[bytes]:
        return iter(self.by_offset.values())

    def __getitem__(self, job_id: bytes) -> int:
        if (offset := self.holder_of(job_id)) is None:
            raise KeyError(job_id)
        return offset

    def holder_of(self, job_id: bytes) -> int | None:
        for offset in self.by_hash.seconds_of(hash_of(job_id)):
            if self.by_offset.get(offset) == job_id:
                return offset
        return None

    def claim(self, job_id: bytes, offset: int) -> int:
        """Give the id to a job that has none, unless it is taken. Returns the job that has it."""
        hashed = hash_of(job_id)
        # Most ids are new, and adding first spares them a second search.
        if self.by_hash.add(hashed, offset) and (holder := self.holder_of(job_id)) is not None:
            self.by_hash.remove(hashed, offset)
            return holder
        self.by_offset[offset] = job_id
        return offset

    def claim_all(self, ids: Sequence[bytes], offsets: Sequence[int]) -> list[int]:
        """`claim` for many ids that differ from each other."""
        new, holders = dict(zip(offsets, ids, strict=True)), {}
        pairs = zip(list(map(hash_of, ids)), offsets, strict=True)
        for hashed, offset in self.by_hash.add_distinct(pairs):
            if (holder := self.holder_of(new[offset])) is None:
                self.by_hash.add(hashed, offset)
            else:
                holders[offset] = holder
                del new[offset]
        self.by_offset.extend(new.items())
        return [holders.get(offset, offset) for offset in offsets]

    def discard(self, offsets: Iterable[int]) -> None:
        if self.by_hash.chunks:
            gone = self.by_offset.pop_all(offsets)
            self.by_hash.remove_all([(hash_of(job_id), at) for at, job_id in gone.items()])


class TieredIds(Mapping[bytes, int]):
    """The ids of a queue: in dicts while there is room, and packed beyond that.

    An id stays where it was put, so a queue whose workers keep up never pays for packing.
    """

    def __init__(self, loose_max: int = LOOSE_MAX) -> None:
        self._loose_max = loose_max
        self.packed = JobIds()
        self.loose: dict[int, bytes] = {}
        self._holders: dict[bytes, int] = {}
        self.by_offset: Mapping[int, bytes] = ChainMap(self.loose, self.packed.by_offset)

    def __len__(self) -> int:
        return len(self.loose) + len(self.packed)

    @property
    def nbytes(self) -> int:
        newest = next(reversed(self._holders), b"")
        return len(self.loose) * (_LOOSE_BYTES + len(newest)) + self.packed.nbytes

    def __iter__(self) -> Iterator[bytes]:
        return chain(self._holders, self.packed)

    def __getitem__(self, job_id: bytes) -> int:
        holder = self._holders.get(job_id)
        return self.packed[job_id] if holder is None else holder

    def claim(self, job_id: bytes, offset: int) -> int:
        """As `JobIds.claim`."""
        if job_id in self._holders:
            return self._holders[job_id]
        if len(self.loose) >= self._loose_max:
            return self.packed.claim(job_id, offset)
        if self.packed.by_hash.chunks and (holder := self.packed.holder_of(job_id)) is not None:
            return holder
        self._holders[job_id], self.loose[offset] = offset, job_id
        return offset

    def claim_all(self, ids: Sequence[bytes], offsets: Sequence[int]) -> list[int]:
        """`claim` for each job in turn. A job with an empty id is its own holder."""
        if len(ids) >= _BULK_MIN and len(self.loose) >= self._loose_max:
            are_distinct = all(ids) and len(set(ids)) == len(ids)
            if are_distinct and self._holders.keys().isdisjoint(ids):
                return self.packed.claim_all(ids, offsets)
        claim, jobs = self.claim, zip(ids, offsets, strict=True)
        return [claim(job_id, offset) if job_id else offset for job_id, offset in jobs]

    def discard(self, offsets: Sequence[int]) -> None:
        for offset in offsets if self.loose else ():
            if job_id := self.loose.pop(offset, b""):
                del self._holders[job_id]
        self.packed.discard(offsets)

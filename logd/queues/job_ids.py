"""The ids of jobs, found in both directions."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from hashlib import blake2s
from typing import Final

from logd.queues.offset_texts import OffsetTexts
from logd.queues.sorted_pairs import SortedPairs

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
        for offset in self.by_hash.seconds_of(hash_of(job_id)):
            if self.by_offset.get(offset) == job_id:
                return offset
        raise KeyError(job_id)

    def claim(self, job_id: bytes, offset: int) -> int:
        """Give the id to a job that has none, unless it is taken. Returns the job that has it."""
        hashed = hash_of(job_id)
        # Most ids are new, and adding first spares them a second search.
        if self.by_hash.add(hashed, offset) and (holder := self.get(job_id)) is not None:
            self.by_hash.remove(hashed, offset)
            return holder
        self.by_offset[offset] = job_id
        return offset

    def discard(self, offsets: Iterable[int]) -> None:
        for offset in offsets if self.by_hash.chunks else ():
            if (job_id := self.by_offset.pop(offset, None)) is not None:
                self.by_hash.remove(hash_of(job_id), offset)

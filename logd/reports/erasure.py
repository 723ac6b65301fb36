"""What an erasure of keys removes, and what it cannot reach."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from logd.model.tier_settings import is_tiered

if TYPE_CHECKING:
    from logd_client import TopicInfo


@dataclass(slots=True)
class KeyRecords:
    """The records of the keys in one partition."""

    partition: int
    records: int
    first_offset: int
    last_offset: int


class ErasurePreview:
    """Counts the records of `keys`. Stored keys with the same `meaning` are one key."""

    def __init__(self, keys: Iterable[bytes], meaning: Callable[[bytes], Hashable] = bytes) -> None:
        self._meaning = meaning
        given = list(keys)
        #: The given keys, and their other spellings in the topic.
        self.stored = set(given)
        self._given = list(map(meaning, given))
        self._wanted = set(self._given)
        self._unseen = set(self._wanted)
        self._found: dict[int, KeyRecords] = {}

    def note(self, records: Iterable[Any]) -> None:
        """Take records, each partition's in their order."""
        for record in records:
            if record.key is not None and self._meaning(record.key) in self._wanted:
                self.add(record.key, record.partition, record.offset)

    def add(self, key: bytes, partition: int, offset: int) -> None:
        self.stored.add(key)
        self._unseen.discard(self._meaning(key))
        found = self._found.setdefault(partition, KeyRecords(partition, 0, offset, offset))
        found.records, found.last_offset = found.records + 1, offset

    @property
    def partitions(self) -> list[KeyRecords]:
        return [self._found[number] for number in sorted(self._found)]

    @property
    def records(self) -> int:
        return sum(each.records for each in self._found.values())

    @property
    def unseen(self) -> list[int]:
        """The positions of the given keys that have no record."""
        return [at for at, each in enumerate(self._given) if each in self._unseen]


def out_of_reach(topic: TopicInfo) -> list[str]:
    """The copies that stay after an erasure, if there are any."""
    is_in_bucket = is_tiered(topic.config) or any(each.tier for each in topic.partitions)
    versions = ["old versions in the tier's bucket"] * is_in_bucket
    return ["earlier backups", *versions, "mirrors", "exports", "dead letters in other topics"]

"""Where a tombstone must go, for the console and `logd produce`.

Compaction works per partition, and a key need not be where logd's producers would put it: other
clients hash differently, programs choose partitions, and partitions are added.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable
from typing import Any

from logd_wire import partition_for_key


class KeyPlaces:
    """The partitions in which keys were seen.

    It remembers `keys`, or else all. Stored keys with the same `meaning` are one key.
    """

    def __init__(
        self, keys: Iterable[bytes] | None, meaning: Callable[[bytes], Hashable] = bytes
    ) -> None:
        self._meaning = meaning
        self._wanted = None if keys is None else set(map(meaning, keys))
        # Tuples, because there may be millions and nearly all have one place.
        self._places: dict[Hashable, tuple[tuple[int, bytes], ...]] = {}
        #: False once a part of the topic could not be searched.
        self.is_complete = True

    def knows(self, keys: Iterable[bytes]) -> bool:
        return self._wanted is None or self._wanted.issuperset(map(self._meaning, keys))

    def note(self, records: Iterable[Any]) -> None:
        for record in records:
            if record.key is not None:
                self.add(record.key, record.partition)

    def add(self, key: bytes, partition: int) -> None:
        meaning = self._meaning(key)
        if self._wanted is None or meaning in self._wanted:
            known = self._places.get(meaning, ())
            if (partition, key) not in known:
                self._places[meaning] = (*known, (partition, key))

    def for_tombstone(self, key: bytes, partitions: int) -> list[tuple[int, bytes]]:
        """Each partition that may have the key, with the bytes that it has there."""
        places = set(self._places.get(self._meaning(key), ()))
        if not self.is_complete:
            places.update((number, key) for number in range(partitions))
        return sorted(places) or [(partition_for_key(key, partitions), key)]

"""The producers that a node's log has in memory, with the last batches of each.

    entry   producer id i64 · epoch i16 · last ms i64 · count u8
            · count x {first i32 · last i32 · base offset i64 · append ms i64}

An entry is a producer as a snapshot has it, the oldest batch first. The Python class is the
definition. Its compiled twin, which tails use, needs a quarter of the memory or less.
"""

from __future__ import annotations

import struct
from collections import OrderedDict
from collections.abc import Iterator
from itertools import accumulate, islice
from typing import TYPE_CHECKING, Any, Final

from logd_wire.checksum import crc32c

from logd.native import IS_COMPILED

__all__ = ["BATCH", "HEAD", "PLACE", "ProducerTable", "Sequenced", "split_entries"]

HEAD: Final = struct.Struct(">qhqB")
BATCH: Final = struct.Struct(">iiqq")
#: Where an entry lies in a file: position, size and CRC-32C.
PLACE: Final = struct.Struct(">QII")

#: A batch with a sequence: producer id, producer epoch, and its `BATCH` for the producer's window.
Sequenced = tuple[int, int, bytes]


def split_entries(entries: bytes) -> Iterator[bytes]:
    """Yield each of the joined entries. Raises ValueError."""
    end = 0
    while (start := end) < len(entries):
        end += HEAD.size
        if end > len(entries) or (end := end + entries[end - 1] * BATCH.size) > len(entries):
            raise ValueError("the last producer's entry is incomplete")
        yield entries[start:end]


class PureProducerTable:
    """The entries of a log's producers, the longest idle first.

    One thread changes it. Any thread may use `len`, `get` and `last_uses`.
    """

    def __init__(self, window_batches: int, /) -> None:
        self._window_bytes = window_batches * BATCH.size
        self._entries: OrderedDict[int, bytes] = OrderedDict()
        #: How many more the log has in its file. A tail lowers it to forget the idlest of those.
        self.spilled = 0

    def set_spilled_ranges(self, ranges: bytes, /) -> None:
        """Tell a tail which ids the file may have: ascending pairs of the first and last."""

    def __len__(self) -> int:
        return len(self._entries)

    def __contains__(self, producer_id: int, /) -> bool:
        return producer_id in self._entries

    def get(self, producer_id: int, /) -> bytes | None:
        """Return the entry of an id, which does not count as a use."""
        return self._entries.get(producer_id)

    def remember(self, batches: list[Sequenced], last_ms: int, /) -> int:
        """Add batches to their windows, which another epoch empties. Return the new ids' count."""
        entries, before = self._entries, len(self._entries)
        for producer_id, epoch, window in batches:
            old = entries.get(producer_id)
            if old is not None and HEAD.unpack_from(old)[1] == epoch:
                kept = (old[HEAD.size :] + window)[-self._window_bytes :]
            else:
                kept = window
            head = HEAD.pack(producer_id, epoch, last_ms, len(kept) // BATCH.size)
            entries[producer_id] = head + kept
            entries.move_to_end(producer_id)
        return len(entries) - before

    def load(self, entries: bytes, /) -> None:
        """Make joined entries the newest, in place of any with their ids. Raises ValueError."""
        for entry in split_entries(entries):
            producer_id = HEAD.unpack_from(entry)[0]
            self._entries[producer_id] = entry
            self._entries.move_to_end(producer_id)

    def encode(self) -> bytes:
        """Return all entries, joined."""
        return b"".join(self._entries.values())

    def idlest(self, count: int, kept: dict[int, Any], /) -> list[bytes]:
        """Return the first entries whose ids are not in `kept`, up to so many."""
        others = (entry for each, entry in self._entries.items() if each not in kept)
        return list(islice(others, count))

    def remove(self, entries: list[bytes], /) -> None:
        """Forget the ids of these entries."""
        for entry in entries:
            self._entries.pop(HEAD.unpack_from(entry)[0], None)
        if 8 * len(entries) > len(self._entries):
            # A dictionary keeps its table when it loses keys.
            self._entries = OrderedDict(self._entries)

    @staticmethod
    def index(entries: list[bytes], position: int, /) -> tuple[bytes, bytes]:
        """Return the joined ids of entries, and a `PLACE` for each as they lie from `position`."""
        sizes = [*map(len, entries)]
        places = map(PLACE.pack, accumulate(sizes, initial=position), sizes, map(crc32c, entries))
        return b"".join([entry[:8] for entry in entries]), b"".join(places)

    def last_uses(self, first: int, step: int, /) -> list[int]:
        """Return the last ms of the entry at the index `first`, and of each `step` further on."""
        return [HEAD.unpack_from(each)[2] for each in list(self._entries.values())[first::step]]


if TYPE_CHECKING or not IS_COMPILED:
    ProducerTable = PureProducerTable
else:
    from logd.native._compiled import ProducerTable

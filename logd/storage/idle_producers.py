"""Keeps the state of idle producers in a file, so that a node's memory does not grow with them.

    idle-producers.tmp   {id, inverted} x slots · {position · size · crc32c} x slots · entries

The file stands in for memory: it is never synced, snapshots include its entries, and a start
removes it. Entries are appended, the longest idle first. One that leaves only loses its bit in
memory, and the file is rewritten when its slots are used up. A few ranges in memory cover its ids,
so that a new producer rarely needs a search.
"""

from __future__ import annotations

import errno
import struct
from array import array
from bisect import bisect_left
from collections.abc import Callable, Iterable, Sequence
from contextlib import closing
from itertools import accumulate, compress
from typing import Final

from logd_wire.checksum import crc32c

from logd.storage.files import File, Files, is_no_space, join, pwrite_all, read_all
from logd.storage.layout import TEMPORARY_SUFFIX
from logd.storage.no_wait import THIS_THREAD, WouldWait

FILE_NAME: Final = "idle-producers" + TEMPORARY_SUFFIX
_ID: Final = struct.Struct(">q")
_PLACE: Final = struct.Struct(">QII")
_SLOT_BYTES: Final = _ID.size + _PLACE.size
#: Inverted ids do not begin with zeros, so a search rarely matches across two of them.
_INVERTED: Final = bytes(range(255, -1, -1))
_BITS: Final = bytes.maketrans(b"01", b"\0\1")
#: Each node hands out ids from a block of its own, so a log sees about one gap for each node.
RANGES_MAX: Final = 32

#: What a write has added to the file: ids, places and entries.
_Parts = tuple[bytes, bytes, bytes]


class IdRanges:
    """A set of ids in a fixed amount of memory. It closes its smallest gaps to stay within that."""

    __slots__ = ("_firsts", "_lasts")

    def __init__(self) -> None:
        self._firsts, self._lasts = array("q"), array("q")

    def may_have(self, producer_id: int) -> bool:
        """False: the id was never added."""
        at = bisect_left(self._lasts, producer_id)
        return at < len(self._lasts) and self._firsts[at] <= producer_id

    def add(self, producer_ids: Sequence[int]) -> None:
        # The two ends are sorted apart. A gap is where as many ranges have ended as have begun.
        firsts, lasts = (
            sorted([*self._firsts, *producer_ids]),
            sorted([*self._lasts, *producer_ids]),
        )
        gaps = [
            (first - last, last, first)
            for last, first in zip(lasts, firsts[1:], strict=False)
            if first - last > 1
        ]
        widest = sorted(gaps, reverse=True)[: RANGES_MAX - 1]
        self._firsts = array("q", sorted([*firsts[:1], *(first for _, _, first in widest)]))
        self._lasts = array("q", sorted([*lasts[-1:], *(last for _, last, _ in widest)]))


class ProducerBudget:
    """How many more producers the logs of a node may keep in memory.

    Logs lower `room` from any thread, without a lock: whoever makes room counts them again.
    `spare_bytes` says what may be written to the disk.
    """

    def __init__(self, spare_bytes: Callable[[], int], room: int = 0) -> None:
        self.spare_bytes = spare_bytes
        self.room = room


class IdleProducers:
    """One log's file. An entry is a producer as a snapshot has it, beginning with its id.

    Only the log's writer may use it. A file that does not verify raises OSError, because
    forgetting its producers could store a batch twice.
    """

    def __init__(self, files: Files, directory: str, budget: ProducerBudget) -> None:
        self.budget = budget
        self._files = files
        self._path = join(directory, FILE_NAME)
        self.clear()

    def clear(self) -> None:
        """Forget all entries. No I/O."""
        self._slots = self._used = self._size = 0
        self._ids_crc = self._places_crc = self._entries_crc = 0
        #: Covers the ids of all entries.
        self.ids = IdRanges()
        #: A bit for each slot whose entry counts.
        self._live = 0
        self.count = 0

    def forget_oldest(self) -> None:
        """Forget the producer that is idle longest. No I/O."""
        self._live &= self._live - 1
        self.count -= 1

    def take(self, producer_ids: Iterable[int]) -> list[bytes]:
        """Remove and return the entries of these ids. Raises WouldWait on the loop."""
        if not THIS_THREAD.may_wait:
            raise WouldWait
        entries = []
        with closing(self._files.open(self._path, read_only=True)) as file:
            ids = self._verified(file.pread(self._used * _ID.size, 0), self._ids_crc)
            for producer_id in producer_ids:
                slot = _last_slot(ids, producer_id)
                if slot >= 0 and self._live >> slot & 1:
                    entries.append(self._entry(file, slot))
                    self._live ^= 1 << slot
                    self.count -= 1
        return entries

    def entries(self) -> list[bytes]:
        """Return all entries, the longest idle first."""
        if not self.count:
            return []
        data, start = read_all(self._files, self._path), self._slots * _ID.size
        places = self._verified(data[start : start + self._used * _PLACE.size], self._places_crc)
        self._verified(data[self._slots * _SLOT_BYTES : self._size], self._entries_crc)
        live = f"{self._live:b}".encode().translate(_BITS)[::-1]
        return [data[at : at + size] for at, size, _ in compress(_PLACE.iter_unpack(places), live)]

    def add(self, entries: Sequence[bytes]) -> bool:
        """Append at least one entry. False: the disk has no room, and nothing has changed."""
        fits = self._used + len(entries) <= self._slots
        if not fits:
            entries = [*self.entries(), *entries]
        if sum(map(len, entries)) + 2 * _SLOT_BYTES * len(entries) > self.budget.spare_bytes():
            return False
        try:
            if fits:
                with closing(self._files.open(self._path)) as file:
                    parts = _write(file, entries, self._slots, self._used, self._size)
            else:
                parts = self._rewrite(entries)
        except OSError as error:
            if not is_no_space(error):
                raise
            self._unlink(self._path + TEMPORARY_SUFFIX)
            return False
        ids, places, data = parts
        self._ids_crc = crc32c(ids, self._ids_crc)
        self._places_crc = crc32c(places, self._places_crc)
        self._entries_crc = crc32c(data, self._entries_crc)
        self.ids.add(struct.unpack(f">{len(entries)}q", ids.translate(_INVERTED)))
        self._live |= (1 << len(entries)) - 1 << self._used
        self._used += len(entries)
        self._size += len(data)
        self.count += len(entries)
        return True

    def _rewrite(self, entries: Sequence[bytes]) -> _Parts:
        slots, path = 2 * len(entries), self._path + TEMPORARY_SUFFIX
        with closing(self._files.open(path, create=True)) as file:
            parts = _write(file, entries, slots, 0, slots * _SLOT_BYTES)
        self._files.rename(path, self._path)
        self.clear()
        self._slots, self._size = slots, slots * _SLOT_BYTES
        return parts

    def remove(self) -> None:
        """Forget all entries, and unlink the file."""
        if self._slots:
            self.clear()
            self._unlink(self._path)

    def _unlink(self, path: str) -> None:
        if self._files.exists(path):
            self._files.unlink(path)

    def _entry(self, file: File, slot: int) -> bytes:
        place = file.pread(_PLACE.size, self._slots * _ID.size + slot * _PLACE.size)
        position, size, crc = _PLACE.unpack(place.ljust(_PLACE.size, b"\0"))
        entry = file.pread(size, position) if position + size <= self._size else b""
        return self._verified(entry, crc)

    def _verified(self, data: bytes, crc: int) -> bytes:
        if not data or crc32c(data) != crc:
            raise OSError(errno.EIO, "it is damaged; the next start rebuilds it", self._path)
        return data


def _write(file: File, entries: Sequence[bytes], slots: int, first: int, position: int) -> _Parts:
    """Write entries at `position`, and their slots from `first` on."""
    data, sizes = b"".join(entries), [*map(len, entries)]
    pwrite_all(file, data, position)
    positions = accumulate(sizes, initial=position)
    places = b"".join(map(_PLACE.pack, positions, sizes, map(crc32c, entries)))
    pwrite_all(file, places, slots * _ID.size + first * _PLACE.size)
    ids = b"".join([entry[: _ID.size] for entry in entries]).translate(_INVERTED)
    pwrite_all(file, ids, first * _ID.size)
    return ids, places, data


def _last_slot(ids: bytes, producer_id: int) -> int:
    """Return the newest slot of an id, the only one that may count; -1: it has none."""
    key = _ID.pack(~producer_id)
    at = ids.rfind(key)
    while at > 0 and at % _ID.size:
        at = ids.rfind(key, 0, at + _ID.size - 1)
    return at // _ID.size

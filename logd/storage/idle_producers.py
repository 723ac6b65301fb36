"""Keeps the state of idle producers in a file, so that a node's memory does not grow with them.

    idle-producers.tmp   {id, inverted} x slots · {position · size · crc32c} x slots · entries

The file stands in for memory: it is never synced, snapshots include its entries, and a start
removes it. Entries are appended, the longest idle first. One that leaves only loses its bit in
memory, and the file is rewritten when its slots are used up.
"""

from __future__ import annotations

import errno
import struct
from collections.abc import Callable, Iterable, Sequence
from contextlib import closing
from itertools import compress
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
        self._slots = self._used = self._size = self._ids_crc = 0
        self._highest_id = -1
        #: A bit for each slot whose entry counts.
        self._live = 0
        self.count = 0

    def forget_oldest(self) -> None:
        """Forget the producer that is idle longest. No I/O."""
        self._live &= self._live - 1
        self.count -= 1

    def take(self, producer_ids: Iterable[int]) -> list[bytes]:
        """Remove and return the entries of these ids. Raises WouldWait on the loop."""
        # Ids are handed out in rising order, so most new producers need no search.
        wanted = [each for each in producer_ids if each <= self._highest_id]
        if not wanted:
            return []
        if not THIS_THREAD.may_wait:
            raise WouldWait
        entries = []
        with closing(self._files.open(self._path, read_only=True)) as file:
            ids = self._verified(file.pread(self._used * _ID.size, 0), self._ids_crc)
            for producer_id in wanted:
                slot = _last_slot(ids, producer_id)
                if slot >= 0 and self._live >> slot & 1:
                    entries.append(self._entry(file.pread, slot))
                    self._live ^= 1 << slot
                    self.count -= 1
        return entries

    def entries(self) -> list[bytes]:
        """Return all entries, the longest idle first."""
        if not self.count:
            return []
        data = read_all(self._files, self._path)

        def pread(size: int, position: int) -> bytes:
            return data[position : position + size]

        slots = compress(range(self._used), map(int, reversed(f"{self._live:b}")))
        return [self._entry(pread, slot) for slot in slots]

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
                    ids = _write(file, entries, self._slots, self._used, self._size)
            else:
                ids = self._rewrite(entries)
        except OSError as error:
            if not is_no_space(error):
                raise
            self._unlink(self._path + TEMPORARY_SUFFIX)
            return False
        self._ids_crc = crc32c(ids, self._ids_crc)
        self._highest_id = max(self._highest_id, _ID.unpack_from(max(entries))[0])
        self._live |= (1 << len(entries)) - 1 << self._used
        self._used += len(entries)
        self._size += sum(map(len, entries))
        self.count += len(entries)
        return True

    def _rewrite(self, entries: Sequence[bytes]) -> bytes:
        slots, path = 2 * len(entries), self._path + TEMPORARY_SUFFIX
        with closing(self._files.open(path, create=True)) as file:
            ids = _write(file, entries, slots, 0, slots * _SLOT_BYTES)
        self._files.rename(path, self._path)
        self.clear()
        self._slots, self._size = slots, slots * _SLOT_BYTES
        return ids

    def remove(self) -> None:
        """Forget all entries, and unlink the file."""
        if self._slots:
            self.clear()
            self._unlink(self._path)

    def _unlink(self, path: str) -> None:
        if self._files.exists(path):
            self._files.unlink(path)

    def _entry(self, pread: Callable[[int, int], bytes], slot: int) -> bytes:
        place = pread(_PLACE.size, self._slots * _ID.size + slot * _PLACE.size)
        position, size, crc = _PLACE.unpack(place.ljust(_PLACE.size, b"\0"))
        return self._verified(pread(size, position) if position + size <= self._size else b"", crc)

    def _verified(self, data: bytes, crc: int) -> bytes:
        if not data or crc32c(data) != crc:
            raise OSError(errno.EIO, "it is damaged; the next start rebuilds it", self._path)
        return data


def _write(file: File, entries: Sequence[bytes], slots: int, first: int, position: int) -> bytes:
    """Write entries at `position`, and their slots from `first` on; return the ids as written."""
    pwrite_all(file, b"".join(entries), position)
    places = []
    for entry in entries:
        places.append(_PLACE.pack(position, len(entry), crc32c(entry)))
        position += len(entry)
    pwrite_all(file, b"".join(places), slots * _ID.size + first * _PLACE.size)
    ids = b"".join([entry[: _ID.size] for entry in entries]).translate(_INVERTED)
    pwrite_all(file, ids, first * _ID.size)
    return ids


def _last_slot(ids: bytes, producer_id: int) -> int:
    """Return the newest slot of an id, the only one that may count; -1: it has none."""
    key = _ID.pack(~producer_id)
    at = ids.rfind(key)
    while at > 0 and at % _ID.size:
        at = ids.rfind(key, 0, at + _ID.size - 1)
    return at // _ID.size

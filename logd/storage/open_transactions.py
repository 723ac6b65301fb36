"""The open transactions of one partition, and its stable end.

The stable end is the least of the high watermark and the first offsets of the transactions that are
open *at the high watermark*: one whose marker is written and not yet committed is still open. So
when a marker ends the oldest transaction, a note says that up to this marker the stable end stays
at that transaction's first offset. Younger transactions need no note, because the oldest covers
them.

A transaction whose batches retention has all deleted holds no reader back. It stays open, so that
it gets its marker. A replica that began behind it does not know it at all.

Only the writer changes anything. Any thread may call `get`, `all` and `stable_end`.
"""

from __future__ import annotations

import struct
from array import array
from bisect import bisect_left
from typing import Final, NamedTuple

from logd_wire import BatchHeader, Buffer, read_header
from logd_wire.control import encode_placed_marker, read_marker
from logd_wire.errors import FencedError, InvalidRecordError, TransactionStateError

from logd.storage.walk import OFFSET_MAX

#: Offset of the last marker, and the number of open transactions.
_HEAD: Final = struct.Struct(">qI")
#: An `OpenTransaction`, the offset at which it holds readers back (-1: none), and its end.
_OPEN: Final = struct.Struct(">qhqqqq")
#: At least so many notes are kept. A high watermark that lags by more has no known stable end.
NOTES_KEPT: Final = 2048


class OpenTransaction(NamedTuple):
    """A transaction with batches in this log and no marker yet."""

    producer_id: int
    epoch: int
    first_offset: int
    #: When its first batch was appended here. After a crash it may be the time of the restart.
    since_ms: int


class _Notes(NamedTuple):
    """For a high watermark up to `markers[i]`, the stable end is `firsts[i]` at most."""

    #: The notes for a lower high watermark are gone.
    known_from: int
    markers: array[int]
    firsts: array[int]


_NO_NOTES: Final = _Notes(0, array("q"), array("q"))


class OpenTransactions:
    """The transactions that are open at the written end of a log."""

    __slots__ = ("_ends", "_held", "_notes", "_oldest", "by_producer", "last_marker")

    def __init__(self) -> None:
        #: Oldest first.
        self.by_producer: dict[int, OpenTransaction] = {}
        #: The offset of the newest marker; -1: there has been none.
        self.last_marker = -1
        # By producer id: where it holds readers back, ascending; where its newest batch ends.
        self._held: dict[int, int] = {}
        self._ends: dict[int, int] = {}
        self._oldest = OFFSET_MAX
        self._notes = _NO_NOTES

    @property
    def is_unused(self) -> bool:
        """Whether no transaction has ever written here."""
        return self.last_marker < 0 and not self.by_producer

    def get(self, producer_id: int) -> OpenTransaction | None:
        """Return the open transaction of a producer, if it has one."""
        return self.by_producer.get(producer_id)

    def all(self) -> list[OpenTransaction]:
        """Return the open transactions, oldest first."""
        return list(self.by_producer.values())

    def stable_end(self, high_watermark: int) -> int | None:
        """Return the stable end at this high watermark; None: the notes do not reach back to it."""
        # Read first: the writer raises it last.
        end = min(self._oldest, high_watermark)
        if high_watermark > self.last_marker:
            return end
        known_from, markers, firsts = self._notes
        if high_watermark < known_from:
            return None
        count = len(markers)
        at = bisect_left(markers, high_watermark, 0, count)
        return min(end, firsts[at]) if at < count else end

    def check(self, header: BatchHeader) -> None:
        """Raise TransactionStateError for a batch that would join a transaction not its own."""
        found = self.by_producer.get(header.producer_id)
        if found is None or header.producer_epoch < found.epoch:
            return
        if header.producer_epoch > found.epoch or not header.is_transactional:
            raise TransactionStateError(
                f"producer {found.producer_id} has a transaction of epoch {found.epoch} open since "
                f"offset {found.first_offset}, and this batch is not part of it",
                hint="commit or abort that transaction first",
            )

    def place(self, batch: Buffer, header: BatchHeader, offset: int) -> tuple[bytes, BatchHeader]:
        """Return a leader's marker as it is stored at `offset`.

        Raises FencedError where it would end a newer transaction, and InvalidRecordError.
        """
        producer_id, epoch = header.producer_id, header.producer_epoch
        marker = read_marker(batch, 0, header)
        if marker is None:
            raise InvalidRecordError("a transactional batch without a sequence is not a marker")
        found = self.by_producer.get(producer_id)
        if found is not None and epoch < found.epoch:
            raise FencedError(
                f"a marker of epoch {epoch} cannot end the transaction of producer {producer_id}, "
                f"which has epoch {found.epoch}"
            )
        others = (one for one in self.by_producer.values() if one is not found)
        marker = marker._replace(
            first_offset=-1 if found is None else found.first_offset,
            stable_end=next((one.first_offset for one in others), offset + 1),
        )
        placed = encode_placed_marker(producer_id, epoch, marker)
        return placed, read_header(placed)

    def add_batch(self, header: BatchHeader, base_offset: int, append_ms: int) -> None:
        """Count a transactional batch that was appended."""
        producer_id, epoch = header.producer_id, header.producer_epoch
        found = self.by_producer.get(producer_id)
        if found is None:
            self.by_producer[producer_id] = OpenTransaction(
                producer_id, epoch, base_offset, append_ms
            )
        elif found.epoch != epoch:
            # The marker between the two epochs was lost to damage.
            self.by_producer[producer_id] = found._replace(epoch=epoch)
        self._ends[producer_id] = base_offset + header.last_offset_delta + 1
        self._held.setdefault(producer_id, base_offset)
        self._oldest = min(self._oldest, base_offset)

    def add_marker(self, producer_id: int, offset: int) -> None:
        """Count a marker that was appended."""
        self._ends.pop(producer_id, None)
        self.last_marker = offset
        self._release(producer_id)
        self.by_producer.pop(producer_id, None)

    def trim(self, start_offset: int) -> None:
        """Let no transaction hold readers back that lies wholly below the start of the log."""
        for producer_id, end_offset in self._ends.items():
            if end_offset <= start_offset:
                self._release(producer_id)

    def _release(self, producer_id: int) -> None:
        if self._held.pop(producer_id, None) != self._oldest:
            return
        known_from, markers, firsts = self._notes
        if not markers:
            self._notes = _Notes(known_from, array("q"), array("q"))
        elif len(markers) >= 2 * NOTES_KEPT:
            known_from = max(known_from, markers[NOTES_KEPT - 1] + 1)
            self._notes = _Notes(known_from, markers[NOTES_KEPT:], firsts[NOTES_KEPT:])
        self._notes.firsts.append(self._oldest)
        self._notes.markers.append(self.last_marker)
        self._oldest = next(iter(self._held.values()), OFFSET_MAX)

    def encode(self) -> bytes:
        """Return the part of a snapshot that speaks of transactions."""
        return _HEAD.pack(self.last_marker, len(self.by_producer)) + b"".join(
            _OPEN.pack(*found, self._held.get(producer_id, -1), self._ends[producer_id])
            for producer_id, found in self.by_producer.items()
        )

    def decode(self, payload: bytes) -> int:
        """Take, being new, what `encode` put at the start of `payload`; return its size."""
        self.last_marker, count = _HEAD.unpack_from(payload)
        size: int = _HEAD.size + count * _OPEN.size
        held = []
        for *fields, held_from, end_offset in _OPEN.iter_unpack(payload[_HEAD.size : size]):
            found = OpenTransaction(*fields)
            self.by_producer[found.producer_id] = found
            self._ends[found.producer_id] = end_offset
            if held_from >= 0:
                held.append((held_from, found.producer_id))
        self._held = {producer_id: offset for offset, producer_id in sorted(held)}
        self._oldest = next(iter(self._held.values()), OFFSET_MAX)
        self._notes = _NO_NOTES._replace(known_from=self.last_marker + 1)
        return size

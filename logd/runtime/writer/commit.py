"""The compiled commit: all tails append on the loop, and one frame makes their batches durable.

    prepare, on the writer -> begin -> enter, append_ready -> take_entries -> the sync -> publish

A batch is appended only if the journal's file already has room for its entry, so no lack of space
can refuse it afterwards. docs/internals/write-path.md has the rules.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

from logd_wire.errors import LogdError
from logd_wire.limits import MIB

from logd.native import compiled
from logd.runtime.writer.disk_operations import Operation, QueuedAppend, QueuedCopy, WrittenLog
from logd.runtime.writer.disk_writing import Writing
from logd.storage import LogKey
from logd.storage.journal_format import ENTRY
from logd.storage.no_wait import WouldWait, without_waiting

#: The memory of all tails of a node. What does not fit is written by Python.
MEMORY_BYTES_MAX: Final = 48 * MIB
#: Room is made for at most so much at a time. The rest waits for the next frame.
_FRAME_BYTES_USUAL: Final = 4 * MIB


class Commit:
    """The driver of a node's `Tails`. A round uses it for one commit at a time."""

    def __init__(
        self,
        writing: Writing,
        *,
        on_ready: Callable[[], None],
        on_evict: Callable[[WrittenLog], None],
        monotonic_ms: Callable[[], int],
        calendar_offset_ms: Callable[[], int],
    ) -> None:
        self._writing = writing
        self._journal = writing.journal
        self._monotonic_ms = monotonic_ms
        self._calendar_offset_ms = calendar_offset_ms
        self.tails = compiled.Tails(on_ready, on_evict, self._track, MEMORY_BYTES_MAX)
        #: The disk is too full for the loop to rely on a reading, however recent that is.
        self._is_near_floor = False
        #: Whether tails may append.
        self.is_open = False

    def wanted_bytes(self, operations: Sequence[Operation]) -> int:
        """About what a commit of these and of the ready tails would append; 0: nothing."""
        tails = self.tails
        wanted = tails.open_bytes + tails.ready * ENTRY.size if tails.ready else 0
        for each in operations:
            if each.suits_tail:
                wanted += each.size + ENTRY.size
        return wanted

    def begin(self, wanted: int, *, is_prepared: bool) -> bool:
        """Open the commit if the disk allows it. False: call `prepare`, and then this again."""
        writing, journal, tails = self._writing, self._journal, self.tails
        try:
            spare = without_waiting(writing.spare_bytes)
        except WouldWait:
            self._is_near_floor |= is_prepared
            return self._is_near_floor
        self._is_near_floor = False
        if spare < wanted:
            return True
        room, file_id = 0, 0
        if journal is not None:
            room, file_id, size = journal.room(spare), journal.file_id, self._frame_bytes(wanted)
            if room < size and not is_prepared and journal.may_have_room(size, spare):
                return False
        writing.note_room(spare - wanted)
        tails.begin(room, file_id, writing.wall_ms(), self._monotonic_ms())
        self.is_open = True
        return True

    def _frame_bytes(self, wanted: int) -> int:
        assert self._journal is not None, "only the journal has frames"
        return min(wanted, _FRAME_BYTES_USUAL, self._journal.entries_bytes_max)

    def prepare(self, wanted: int) -> None:
        """On the writer: read the free space, and make room in the journal. Raises OSError."""
        spare = self._writing.spare_bytes()
        if self._journal is not None:
            self._journal.make_room(self._frame_bytes(wanted), spare)

    def enter(self, operation: QueuedAppend | QueuedCopy) -> bool:
        """Append by the log's tail, with an entry if it waits for a sync. False: no change."""
        target, is_journaled = operation.target, operation.waits_for_sync
        if (tail := target.tail) is None or not (self.is_open and operation.suits_tail):
            return False
        if not (is_journaled or target.log.is_open_for_writing):
            return False
        if not operation.enter_tail(tail, is_journaled=is_journaled):
            return False
        tail.unblock(False)
        return True

    def _track(self, target: WrittenLog) -> None:
        assert self._journal is not None, "without it, no entry has room"
        segment, journaling = target.log.active_segment, target.log.journaling
        self._journal.track(target.key, journaling, segment, segment.size, segment.next_offset)

    def take_entries(self) -> bytes:
        """End the appends, and return their entries."""
        if not self.is_open:
            return b""
        self.is_open = False
        return self.tails.take_entries()

    def publish(self, ledger_due: dict[LogKey, int]) -> None:
        """The frame is synced: its batches are durable."""
        for target, source, end in self.tails.publish(ledger_due, self._calendar_offset_ms()):
            target.published()
            if isinstance(source, compiled.Run):
                target.settle_run(source)
            else:
                source(end)

    def abandon(self, error: LogdError, *, with_copies: bool) -> None:
        """Give those who wait for the frame an error."""
        for source in self.tails.unsynced_sources():
            if isinstance(source, compiled.Run):
                source.settle(error)
            elif with_copies:
                source(error)

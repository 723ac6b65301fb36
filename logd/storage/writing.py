"""Writing a batch: where it belongs, and what to do when it did not go through."""

from __future__ import annotations

import struct
from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

from logd_wire import BatchHeader, Buffer
from logd_wire.batch import LENGTH_PREFIX_BYTES
from logd_wire.checksum import crc32c
from logd_wire.errors import StorageFullError

from logd.model.clocks import SKEW_MS_MAX
from logd.storage.config import LogConfig
from logd.storage.files import is_no_space
from logd.storage.handles import Handle
from logd.storage.log_context import LogContext, index_of
from logd.storage.segment import HEAD_BYTES, RELATIVE_OFFSET_MAX, Segment
from logd.storage.sync import STAGED_BYTES_MAX, SyncState, full_error

#: Append times this far ahead of now were made by a clock that has been set back since.
AHEAD_MS_MAX: Final = 3 * SKEW_MS_MAX
#: While inodes are short, no segment is closed before it has this size or this age.
_SPARING_BYTES = 16 * 1024 * 1024
_SPARING_MS = 3_600_000
#: A date that goes back by less is noise between clocks, and not a correction.
_HELD_MS_MAX: Final = 10_000
#: Base offset, length, leader epoch, magic and CRC: the `HEAD_BYTES` of a batch.
_HEAD: Final = struct.Struct(">qiibI")


class Appended(NamedTuple):
    """Where a batch lies. A duplicate has the offset and time of the batch it repeats.

    The time is that of the steady clock.
    """

    base_offset: int
    next_offset: int
    append_time_ms: int
    duplicate: bool


class AppendedWithTime(Appended):
    """Where a batch lies whose timestamps the log has replaced."""

    #: Their new value, by the calendar.
    date_ms: int

    @classmethod
    def of(cls, appended: Appended, date_ms: int) -> AppendedWithTime:
        dated = tuple.__new__(cls, appended)
        dated.date_ms = date_ms
        return dated


def places_of(headers: Iterable[BatchHeader], offset: int, append_ms: int) -> list[Appended]:
    """Where batches lie that were appended together at `offset`."""
    places = []
    for header in headers:
        next_offset = offset + header.last_offset_delta + 1
        places.append(tuple.__new__(Appended, (offset, next_offset, append_ms, False)))
        offset = next_offset
    return places


class BatchWriter:
    """Holds the open file of the active segment, pinned, between one batch and the next."""

    __slots__ = ("_context", "_sync", "handle")

    def __init__(self, context: LogContext, sync: SyncState) -> None:
        self._context = context
        self._sync = sync
        self.handle: Handle | None = None

    def open(self, segment: Segment) -> Handle:
        """Return the open file of the active segment, its index in memory. OSError."""
        if self.handle is not None:
            return self.handle
        handle = self._context.handles.acquire(segment)
        try:
            if segment.index is None:
                index_of(self._context, handle)
        except BaseException:
            self._context.handles.release(handle)
            raise
        self.handle = handle
        return handle

    def add(
        self, segment: Segment, batch: Buffer, header: BatchHeader, leader_epoch: int, at_ms: int
    ) -> None:
        """Stamp a batch, write it behind the last and count it; not durable yet.

        Raises StorageFullError (nothing was changed), and OSError (the log writes no more).
        """
        base_offset, position = segment.next_offset, segment.size
        head = _HEAD.pack(base_offset, header.batch_length, leader_epoch, header.magic, header.crc)
        self.write(segment, (head, memoryview(batch)[HEAD_BYTES:]), len(batch))
        segment.add(
            header,
            base_offset,
            leader_epoch,
            position=position,
            append_ms=at_ms,
            header_crc=crc32c(head, segment.header_crc),
            index_interval=self._context.index_interval,
        )

    def write(self, segment: Segment, parts: Sequence[bytes | memoryview], size: int) -> None:
        """Write `size` bytes behind the last batch, for the next sync. Raises as `add`."""
        self.leave_tail(segment)
        handle, position, sync = self.handle or self.open(segment), segment.size, self._sync
        try:
            written = handle.file.pwrite(parts, position)
            if written != size:
                _write_rest(handle, parts, position, written)
        except OSError as error:
            raise self._cut_back(handle, position, error) from error
        sync.dirty[segment] = handle
        if (staged := sync.staged) is not None:
            staged.parts += parts
            staged.size += size
            if staged.size > STAGED_BYTES_MAX:
                sync.staged = None

    def leave_tail(self, segment: Segment) -> None:
        """Have the file hold all batches, and no memory. Raises as `add`."""
        if segment.tail is not None:
            self._sync.guarded(lambda: self._context.handles.write_owed(segment, forgets=True))

    def close_tail(self, segment: Segment, *, clean: bool) -> None:
        """As `leave_tail`, for a log that closes. Only a `clean` close needs room on the disk."""
        try:
            self.leave_tail(segment)
        except StorageFullError:
            if clean:
                raise
            # The log is about to be deleted, which is how a full disk gets room again.
            self._context.handles.drop_owed(segment)

    def _cut_back(self, handle: Handle, position: int, error: OSError) -> Exception:
        """Take a batch back that was not written whole; return what the caller is to raise."""
        self._sync.staged = None
        if is_no_space(error):
            try:
                with self._sync.irrevocably():
                    handle.file.truncate(position)
            except OSError as cut_error:
                return cut_error
            if handle.segment not in self._sync.dirty:
                self._sync.dirty[handle.segment] = handle
            return full_error(self._context.directory)
        self._sync.failed = True
        return error

    def release(self, handle: Handle) -> None:
        """Give back the pin of a file that has become clean, unless the next write may use it."""
        if handle is self.handle:
            if self._context.handles.may_keep_pin():
                return
            self.handle = None
        self._context.handles.release(handle)

    def drop(self) -> None:
        """Give the pin back, unless unsynced bytes still hold it."""
        if self.handle is not None and self.handle.segment not in self._sync.dirty:
            self._context.handles.release(self.handle)
        self.handle = None


def _write_rest(
    handle: Handle, parts: Sequence[bytes | memoryview], position: int, written: int
) -> None:
    """Go on after a short write; the error behind it comes with the next one."""
    view = memoryview(b"".join(parts))
    while written < len(view):
        written += handle.file.pwrite([view[written:]], position + written)


def next_date(calendar_ms: int, *earlier_ms: int) -> int:
    """The timestamp for a batch. It goes back behind earlier ones only with a corrected clock."""
    return max([calendar_ms, *(each for each in earlier_ms if each - calendar_ms <= _HELD_MS_MAX)])


def roll_is_due(segment: Segment, config: LogConfig, now_ms: int) -> bool:
    """By time alone. Times of a clock that was set back since and those of now do not mix."""
    return segment.size > 0 and (
        (now_ms - segment.first_append_ms >= config.roll_ms and now_ms > segment.copied_until_ms)
        or segment.last_append_ms - now_ms > AHEAD_MS_MAX
    )


def may_stay_open(segment: Segment, end_offset: int, now_ms: int) -> bool:
    """Whether a full segment can take records up to `end_offset`, to save the inodes of a roll."""
    return (
        segment.size < _SPARING_BYTES
        and 0 <= now_ms - segment.first_append_ms < _SPARING_MS
        and end_offset - segment.base_offset <= RELATIVE_OFFSET_MAX
    )


def is_full(
    segment: Segment, header: BatchHeader, end_offset: int, config: LogConfig, now_ms: int
) -> bool:
    """Whether the batch, which begins at `end_offset`, belongs into another segment."""
    relative_end = end_offset + header.last_offset_delta - segment.base_offset
    return (
        segment.size + header.batch_length + LENGTH_PREFIX_BYTES > config.segment_bytes
        or roll_is_due(segment, config, now_ms)
        or relative_end > RELATIVE_OFFSET_MAX
    )

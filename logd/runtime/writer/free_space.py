"""Which appends a nearly full disk still takes."""

from __future__ import annotations

import logging
from dataclasses import dataclass
from typing import Final

from logd_wire import iter_headers
from logd_wire.errors import OutcomeUnknownError, StorageFullError
from logd_wire.limits import MIB

from logd.runtime.writer.disk_operations import Operation, QueuedAppend, QueuedCopy
from logd.storage import LogKey

_logger = logging.getLogger("logd.partitions")

#: What logs that use the reserve leave of it for metadata, trims and deletions: a quarter, up to
#: this much.
_LAST_BYTES: Final = 4 * MIB
#: How long a refusal by the file system counts. Only another write could show that it is over.
_NO_SPACE_MS: Final = 10_000


@dataclass(slots=True)
class Shortage:
    """The writer's last refusals for lack of space, for the node's health."""

    #: With this much free, the last write that `disk.free_bytes_min` refused would have fitted.
    free_bytes_needed: int = 0
    #: When the file system last refused a write for which it had reported room; wall clock.
    no_space_ms: int | None = None
    #: Whether the last round found too little free space for records.
    is_below_floor: bool = False
    #: The bytes that the last round left above the floor.
    room: int = 0
    #: With less room than this, the `Reclaimer` wants to look again.
    room_watched: int = 0
    #: The logs whose records may use a quarter of the reserve, since others have filled the disk.
    small_logs: frozenset[LogKey] = frozenset()

    def is_full(self, now_ms: int) -> bool:
        return self.is_below_floor or self.is_out_of_space(now_ms)

    def is_out_of_space(self, now_ms: int) -> bool:
        return self.no_space_ms is not None and abs(now_ms - self.no_space_ms) < _NO_SPACE_MS

    def note_delayed_write(self, refusal: StorageFullError, now_ms: int) -> None:
        """A write in the background has found no room. No client gets that error."""
        if not self.is_out_of_space(now_ms):
            _logger.error("batches wait in memory for their segment: %s", refusal.message)
        self.no_space_ms = now_ms


def check_room(
    operation: Operation,
    free_bytes: int,
    free_bytes_min: int,
    small_logs: frozenset[LogKey] = frozenset(),
) -> None:
    """Raise StorageFullError if the records of `operation` would leave too little free."""
    if _uses_reserve(operation):
        free_bytes_min = min(free_bytes_min // 4, _LAST_BYTES)
    elif isinstance(operation, QueuedCopy) and operation.of_queue:
        # A follower reaches the decisions only by way of the jobs that its leader has taken.
        free_bytes_min //= 2
    elif small_logs and operation.target is not None and operation.target.key in small_logs:
        free_bytes_min -= free_bytes_min // (2 if isinstance(operation, QueuedCopy) else 4)
    if operation.size > free_bytes - free_bytes_min:
        raise full_error(free_bytes, free_bytes_min)


def _uses_reserve(operation: Operation) -> bool:
    if operation.target is not None and operation.target.uses_reserve:
        return True
    if isinstance(operation, QueuedAppend):
        return operation.control is not None and operation.control.uses_reserve
    if not isinstance(operation, QueuedCopy):
        return False
    # Every control batch is a queue's decision or a transaction's marker.
    return all(header.is_control for _, header in iter_headers(operation.batches))


def unwritten_error() -> OutcomeUnknownError:
    return OutcomeUnknownError(
        "the disk became full while this batch was written; it is kept if there is room in time",
        hint="free space, and send it again; a producer id makes that safe",
    )


def full_error(free_bytes: int, free_bytes_min: int) -> StorageFullError:
    return StorageFullError(
        f"the disk is nearly full: {max(free_bytes, 0)} bytes free, {free_bytes_min} are kept free",
        hint="free space, or lower retention.ms or retention.bytes; writing resumes by itself",
    )

"""How a round changes logs and journal on the writer's thread."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field

from logd_wire.errors import LogdError, StorageFullError

from logd.runtime.writer.disk_operations import Operation, WrittenLog
from logd.runtime.writer.free_space import Shortage, check_room, full_error
from logd.storage import Frame, HandleBudget, Journal, Ledger, LogKey, SyncPoint, is_no_space

Points = Sequence[tuple[WrittenLog, SyncPoint | None]]


class Written:
    """What a round has written, and the syncs that it still needs.

    `frame` makes the logs in `journaled` durable, and the compiled commit's `entries`. It is None
    if nothing was appended, as when every batch was a duplicate. Each other log has an entry in
    `points`.
    """

    entries = b""
    journaled: Sequence[WrittenLog] = ()
    frame: Frame | None = None
    points: Points = ()
    ledger_dirty = False
    #: Whether somebody needs it before its sync: a follower, or an operation that waits for none.
    is_awaited = False
    #: Bytes left above the free-space floor.
    room = 0

    def __init__(self, due: dict[LogKey, int] | None) -> None:
        #: Lines for the ledger that are yet to be written.
        self.due = due
        #: All logs that are about to be durable; the loop adds the operations that wait for each.
        self.logs: dict[WrittenLog, list[Operation]] = {}
        self.refused: list[tuple[Operation, LogdError]] = []


@dataclass(slots=True)
class Writing:
    """Writes the operations of a round, and chooses how each of their logs becomes durable."""

    ledger: Ledger
    journal: Journal | None
    handles: HandleBudget
    wall_ms: Callable[[], int]
    free_bytes: Callable[[], int]
    free_bytes_min: int
    shortage: Shortage = field(default_factory=Shortage)
    #: What tails have appended, and their files lack.
    owed_bytes: Callable[[], int] = int

    def spare_bytes(self) -> int:
        """What may be written before the disk counts as full. Raises WouldWait on the loop."""
        return self.free_bytes() - self.free_bytes_min - self.owed_bytes()

    def write(self, written: Written, operations: Sequence[Operation]) -> None:
        """Write the ledger's lines and do the operations; more may follow. An OSError is fatal."""
        if written.due:
            due, written.due = written.due, None
            written.ledger_dirty = self.write_ledger(due)
        room, now_ms, is_tight = self.spare_bytes(), self.wall_ms(), self.handles.is_tight()
        for operation in operations:
            size = operation.size
            self._enlist(written, operation, is_tight=is_tight)
            try:
                if size and size > room:
                    floor = self.free_bytes_min
                    check_room(operation, room + floor, floor, self.shortage.small_logs)
                operation.perform(now_ms)
                room -= size
            except (LogdError, OSError) as error:
                written.refused.append((operation, self._refusal(error, size, room, now_ms)))
        written.room = room
        self.note_room(room)

    def _enlist(self, written: Written, operation: Operation, *, is_tight: bool) -> None:
        """Note who waits for the write of an operation, and whether its log is to be synced."""
        target, waits, logs = operation.target, operation.waits_for_sync, written.logs
        if target is None or not waits or target.has_followers:
            written.is_awaited = True
        # Unsynced bytes keep their file open. When descriptors are short, a log is therefore
        # synced even if its topic does not ask for that.
        if target is not None and target not in logs and (waits or (is_tight and operation.size)):
            logs[target] = []
            if waits and operation.is_append and self.journal is not None:
                target.log.stage()

    def note_room(self, room: int) -> None:
        self.shortage.room = room
        lacking = self.shortage.free_bytes_needed - self.free_bytes_min
        self.shortage.is_below_floor = room < 0 or room < lacking

    def prepare(self, written: Written) -> None:
        """Put what is staged into one frame; every other log gets a sync of its own."""
        direct: Iterable[WrittenLog] = written.logs
        if self.journal is not None:
            staging, entries, others = [], [], []
            for target in direct:
                journaling = target.log.journaling
                if (staged := journaling.sync.staged) is None:
                    others.append(target)
                    continue
                staging.append(target)
                if staged.size:
                    entries.append((target.key, journaling, staged))
            if entries:
                written.frame = self.journal.reserve(entries, written.room, written.entries)
            # If the journal has no room for the frame, the staged logs are synced directly too.
            if written.frame is not None or not entries:
                written.journaled, direct = staging, others
            if written.entries and written.frame is None:
                written.frame = self.journal.frame_of(written.entries)
        if direct:
            written.points = prepare_syncs(direct)

    def write_ledger(self, due: dict[LogKey, int]) -> bool:
        """Append lines, and return whether there was room for them."""
        try:
            self.ledger.append(due)
        except OSError as error:
            if not is_no_space(error):
                raise
            # A ledger that lags is safe: recovery only copies more than it had to.
            return False
        return True

    def _refusal(self, error: LogdError | OSError, size: int, room: int, now_ms: int) -> LogdError:
        """Return what an operation is refused with, or raise what is fatal."""
        if not isinstance(error, LogdError):
            if not is_no_space(error):
                raise error
            error = full_error(0, self.free_bytes_min)
        if isinstance(error, StorageFullError):
            if size > max(room, 0):
                self.shortage.free_bytes_needed = self.free_bytes_min + size
            else:
                self.shortage.no_space_ms = now_ms
        return error


def prepare_syncs(targets: Iterable[WrittenLog]) -> Points:
    return [(target, target.log.prepare_sync()) for target in targets]


def run_all(points: Iterable[SyncPoint]) -> None:
    for point in points:
        point.run()

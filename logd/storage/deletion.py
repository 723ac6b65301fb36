"""Taking segments away in two steps.

A segment is renamed to `.deleted`, so that readers of older views can still open it, and unlinked
after a delay. On a disk so full that not even a name can be changed it is unlinked at once.

All logs share the writer, so one call handles only a few files. Segments that wait for their
rename lie below the log's durable start, where an opening removes them.
"""

from __future__ import annotations

from bisect import insort
from collections.abc import Sequence
from operator import attrgetter
from typing import Final, NamedTuple

from logd_wire.limits import MIB

from logd.storage.files import is_no_space, join
from logd.storage.layout import DELETED_SUFFIX
from logd.storage.log_context import LogContext
from logd.storage.segment import LOG_SUFFIX, SIDECAR_SUFFIXES, Segment

_REMOVED_READ_MS = 500
#: A segment that the cleaner has replaced stays longer, because its readers still need its offsets.
_REPLACED_READ_MS = 10_000
#: One step renames or unlinks so many segments. It also ends once it has freed so many bytes,
#: because an unlink takes longer for a larger file.
STEP_SEGMENTS: Final = 32
STEP_BYTES: Final = 128 * MIB

_due_ms = attrgetter("due_ms")


class _Unlink(NamedTuple):
    """A renamed file and its time. A leftover has no segment."""

    due_ms: int
    path: str
    segment: Segment | None


class Deletion:
    """Segments on their way out. `leftovers` are names that an earlier process left."""

    def __init__(self, context: LogContext, leftovers: Sequence[str]) -> None:
        self._context = context
        self._to_rename: list[Segment] = []
        #: Renamed, but their delay has not begun.
        self._renamed: list[Segment] = []
        #: The earliest first.
        self._due = [_Unlink(0, join(context.directory, name), None) for name in leftovers]

    def remove(self, segments: Sequence[Segment]) -> None:
        """Take away segments below the log's start. `unlink_due` renames those beyond a step."""
        self._to_rename += segments
        self._rename_some()

    def finish_renames(self) -> None:
        """Free all names below the log's start, before a new segment takes one."""
        while self._to_rename:
            self._rename_some()

    def _rename_some(self) -> None:
        self.rename([each for each in self._to_rename[:STEP_SEGMENTS] if each.suffix == LOG_SUFFIX])
        del self._to_rename[:STEP_SEGMENTS]

    def rename(self, segments: Sequence[Segment], *, tag: str = "") -> None:
        """Take segments away: renamed now, unlinked some time after.

        `tag` is for names of which another file with the same base offset may want one, too.
        """
        files = self._context.files
        suffix = f"{LOG_SUFFIX}.{tag}{DELETED_SUFFIX}" if tag else LOG_SUFFIX + DELETED_SUFFIX
        for segment in segments:
            path = segment.path
            try:
                self._context.handles.rename(segment, suffix)
                self._renamed.append(segment)
            except FileNotFoundError:
                continue
            except OSError as error:
                if not is_no_space(error):
                    raise
                files.unlink(path)
                self._context.handles.drop(segment)
            for sidecar in SIDECAR_SUFFIXES:
                if files.exists(segment.sidecar(sidecar)):
                    files.unlink(segment.sidecar(sidecar))
        if segments:
            files.sync_dir(self._context.directory)

    @property
    def is_pending(self) -> bool:
        """Whether a file waits to be unlinked."""
        return bool(self._to_rename or self._renamed or self._due)

    def hurry(self, now_ms: int) -> int:
        """Shorten the delay of every renamed file to what the reads that are under way need.

        Returns when the last of them is due.
        """
        self._schedule(now_ms + _REPLACED_READ_MS)
        hurried = []
        for due_ms, path, segment in self._due:
            is_removed = path.endswith(LOG_SUFFIX + DELETED_SUFFIX)
            latest_ms = now_ms + (_REMOVED_READ_MS if is_removed else _REPLACED_READ_MS)
            hurried.append(_Unlink(min(due_ms, latest_ms), path, segment))
        self._due = sorted(hurried, key=_due_ms)
        return self._due[-1].due_ms if self._due else now_ms

    def is_due(self, now_ms: int) -> bool:
        """Whether `unlink_due` has something to do. Any thread."""
        if self._to_rename or self._renamed:
            return True
        return any(first.due_ms <= now_ms for first in self._due[:1])

    def unlink_due(self, now_ms: int, delay_ms: int) -> int:
        """Do one step, and return how many files it has unlinked. Repeat it while `is_due`.

        A file's delay begins with the first step after its rename.
        """
        count = freed = 0
        for each in self._due[:STEP_SEGMENTS]:
            if each.due_ms > now_ms or freed >= STEP_BYTES:
                break
            freed += self._unlink(each)
            count += 1
        del self._due[:count]
        self._rename_some()
        # Even without a delay, a file outlasts the steps of this moment, for the reads under way.
        self._schedule(now_ms + max(delay_ms, 1))
        return count

    def _schedule(self, due_ms: int) -> None:
        for segment in self._renamed:
            insort(self._due, _Unlink(due_ms, segment.path, segment), key=_due_ms)
        self._renamed = []

    def _unlink(self, due: _Unlink) -> int:
        """Return the size of the file."""
        files, size = self._context.files, 0
        if due.segment is not None:
            self._context.handles.drop(due.segment)
        if files.exists(due.path):
            size = files.size(due.path)
            files.unlink(due.path)
        return size

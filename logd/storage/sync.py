"""Which files of a log have unsynced bytes, and the three steps of a sync."""

from __future__ import annotations

import errno
import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from logd_wire import Buffer
from logd_wire.errors import StorageFailedError, StorageFullError

from logd.storage.files import is_no_space
from logd.storage.handles import Handle
from logd.storage.log_context import LogContext
from logd.storage.segment import Segment

#: Files with unsynced bytes that a log may have; beyond that a roll syncs the oldest itself.
UNSYNCED_FILES_MAX = 8
#: What a round may append to a log by way of the journal. More is cheaper to sync than to copy.
STAGED_BYTES_MAX = 32 * 1024


@dataclass(slots=True)
class Staged:
    """All that a log has appended since it was last durable, kept for the journal."""

    segment: Segment
    position: int
    offset: int
    parts: list[Buffer]
    size: int = 0


class SyncPoint:
    """What one sync has to cover: files and their sizes, names, and the end offset so far."""

    __slots__ = ("_handles", "_state", "done", "end_offset", "generation", "names_version", "sizes")

    def __init__(
        self, state: SyncState, handles: list[Handle], end_offset: int, names_version: int | None
    ) -> None:
        self._state = state
        self._handles = handles
        self.end_offset = end_offset
        self.generation = state.generation
        self.names_version = names_version
        self.sizes = [(handle.segment, handle.segment.size) for handle in handles]
        self.done = False

    def run(self) -> None:
        """Sync, once, on any thread. OSError: the bytes are lost, the log writes no more.

        Never try again: a second sync would report success for pages the kernel has dropped.
        """
        try:
            with self._state.irrevocably():
                self._state.sync_files(self._handles, names=self.names_version is not None)
        finally:
            self._state.unpin(self._handles)
        self.done = True


class SyncState:
    """Each dirty segment's handle is pinned until its bytes are synced.

    `failed`: a write or sync failed; the log writes no more. `generation` rises when bytes that a
    point speaks of may be gone.
    """

    __slots__ = (
        "_context",
        "_names_synced",
        "_names_version",
        "_one_at_a_time",
        "_sync_error",
        "dirty",
        "failed",
        "generation",
        "has_synced_names",
        "staged",
    )

    def __init__(self, context: LogContext) -> None:
        self.failed = False
        self.generation = 0
        self.dirty: dict[Segment, Handle] = {}
        #: None: what is not durable needs a sync of the log's own files.
        self.staged: Staged | None = None
        self._context = context
        # Of two syncs of a file at once, only one would be told of an error.
        self._one_at_a_time = threading.Lock()
        self._sync_error: OSError | None = None
        self._names_version = 0
        self._names_synced = 0
        #: Whether those two are equal: no new file's name waits for a sync of the directory.
        self.has_synced_names = True

    @property
    def is_clean(self) -> bool:
        """Whether no byte and no name waits for a sync."""
        return self.has_synced_names and not (self.dirty or self.staged)

    def check_usable(self) -> None:
        """Raise StorageFailedError once a write or sync has failed."""
        if self.failed:
            raise StorageFailedError(
                f"{self._context.directory} is closed for writing after a storage error",
                hint="check the disk, then start the node again",
            )

    def guarded(self, work: Callable[[], None]) -> None:
        """Do what may find the disk full, and nothing else that may fail harmlessly."""
        try:
            work()
        except OSError as error:
            if is_no_space(error):
                raise full_error(self._context.directory) from error
            self.failed = True
            raise

    @contextmanager
    def irrevocably(self) -> Iterator[None]:
        """Do what cannot be tried again: the log writes no more once it has failed.

        For want of space, too, and that is raised as an error of the disk then, because nobody may
        take it for a refusal that changed nothing.
        """
        try:
            yield
        except BaseException as error:
            self.failed = True
            if isinstance(error, OSError) and is_no_space(error):
                raise OSError(errno.EIO, f"broken off half-way: {error}") from error
            raise

    def sync_files(self, handles: Iterable[Handle], *, names: bool) -> None:
        """Sync files, then with `names` the directory; any thread. After an OSError all raise."""
        with self._one_at_a_time:
            if self._sync_error is not None:
                raise OSError(errno.EIO, f"an earlier sync has failed: {self._sync_error}")
            try:
                for handle in handles:
                    handle.file.sync()
                if names:
                    self._context.files.sync_dir(self._context.directory)
            except OSError as error:
                self._sync_error = error
                raise

    def stage(self, active: Segment) -> None:
        """Keep what is appended from here on, unless a name waits for a sync."""
        if self.has_synced_names:
            self.staged = Staged(active, active.size, active.next_offset, [])

    def names_changed(self) -> None:
        """A file was made: its name counts only after a sync of the directory."""
        self._names_version += 1
        self.has_synced_names = False
        self.staged = None

    def prepare(self, end_offset: int) -> SyncPoint | None:
        """Take down what a sync must cover now; None: nothing."""
        self.staged = None
        stale = not self.has_synced_names
        if not self.dirty and not stale:
            return None
        names = self._names_version if stale else None
        handles = list(self.dirty.values())
        for handle in handles:
            self._context.handles.pin(handle)
        return SyncPoint(self, handles, end_offset, names)

    def unpin(self, handles: list[Handle]) -> None:
        """A point has run: it needs its files no more."""
        for handle in handles:
            self._context.handles.release(handle)

    def complete(self, point: SyncPoint) -> list[Handle]:
        """Note what `point` has synced; return handles that are clean now, still pinned."""
        if not point.done:
            raise StorageFailedError(f"{self._context.directory}: a sync that never completed")
        if point.generation != self.generation:
            return []
        if point.names_version is not None:
            self._names_synced = max(self._names_synced, point.names_version)
            self.has_synced_names = self._names_synced == self._names_version
        return [
            self.dirty.pop(segment)
            for segment, size in point.sizes
            if segment.size == size and segment in self.dirty
        ]

    def complete_staged(self) -> Handle | None:
        """The journal has taken what is staged; return the handle that needs its pin no more."""
        staged, self.staged = self.staged, None
        assert staged is not None, "nothing happens to a log while its frame is synced"
        return self.dirty.pop(staged.segment) if staged.size else None

    def forget(self, segments: Iterable[Segment]) -> None:
        """Some segments are deleted: nothing of them needs a sync."""
        for segment in segments:
            handle = self.dirty.pop(segment, None)
            if handle is not None:
                self._context.handles.release(handle)

    def reset(self) -> None:
        """The log was cut or closed: forget all that is unsynced, void the points."""
        self.generation += 1
        self.staged = None
        self.forget(list(self.dirty))
        self._names_synced, self.has_synced_names = self._names_version, True

    def bound(self) -> None:
        """Sync the oldest files while too many wait for it. OSError as in `SyncPoint.run`."""
        while len(self.dirty) > UNSYNCED_FILES_MAX:
            segment, handle = next(iter(self.dirty.items()))
            with self.irrevocably():
                self.sync_files([handle], names=False)
            del self.dirty[segment]
            self._context.handles.release(handle)


def full_error(directory: str) -> StorageFullError:
    """What is raised when there is no room, and nothing was changed."""
    return StorageFullError(
        f"no space to write to {directory}",
        hint="free space, or lower retention.ms or retention.bytes; writing resumes by itself",
    )

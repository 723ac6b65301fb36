"""Open segment files: few at a time, opened when used.

A handle is pinned while it is read or has bytes that are not synced; handles that nobody pins are
closed, the longest unused first, beyond `open_max`. Each log has a cache, and a `HandleBudget`
bounds all those of a node together, with the indexes of their sealed segments.
"""

from __future__ import annotations

import threading
from collections import OrderedDict, deque
from collections.abc import Iterable
from itertools import islice
from typing import Final
from weakref import ref

from logd_wire.limits import KIB, MIB

from logd.storage.files import File, Files, pwrite_all
from logd.storage.lazy_file import LazyFile
from logd.storage.no_wait import THIS_THREAD, WouldWait
from logd.storage.segment import Segment

#: Memory for the indexes of a node's sealed segments. One of the default size has 384 KiB at most.
INDEX_BYTES_MAX: Final = 32 * MIB
_INDEX_ENTRY_BYTES: Final = 24
_EMPTY_INDEX_BYTES: Final = 1024
#: A segment's late bytes go to the disk in blocks of this size. Left to a checkpoint, they would
#: go all at once, and the journal's syncs would wait behind them.
WRITEBACK_BYTES: Final = 512 * KIB


class Handle:
    """An open segment file. `lock` guards the first look at the segment.

    `file` has all batches of the segment, and `stored` lacks those that its tail owes.
    """

    __slots__ = ("__weakref__", "dropped", "file", "lock", "pins", "segment", "stored")

    def __init__(self, segment: Segment, file: File) -> None:
        self.segment = segment
        self.stored = file
        self.file: File = LazyFile(file, segment)
        self.pins = 0
        self.dropped = False
        self.lock = threading.Lock()


class HandleCache:
    """Any thread may call."""

    def __init__(self, files: Files, open_max: int = 8, budget: HandleBudget | None = None) -> None:
        self._budget = budget
        self._pinned: set[int] = set() if budget is None else budget.pinned
        self._idle_pins_max = 0 if budget is None else budget.idle_pins_max
        self._files = files
        self._open_max = open_max
        self._lock = threading.Lock()
        self._handles: OrderedDict[Segment, Handle] = OrderedDict()
        self._is_closed = False
        # A late write of owed bytes must not follow a truncation.
        self._owed_lock = threading.Lock()
        #: Whether the log's files lack batches for good, by `drop_owed`.
        self.is_incomplete = False

    def __len__(self) -> int:
        return len(self._handles)

    def acquire(self, segment: Segment) -> Handle:
        """Return the open file of a segment, pinned. OSError where it cannot be opened."""
        if not THIS_THREAD.may_wait:
            return self._acquire_at_once(segment)
        with self._lock:
            handle = self._handles.get(segment)
            is_new = handle is None
            if handle is None:
                handle = Handle(segment, self._open(segment))
                self._handles[segment] = handle
            handle.pins += 1
            self._pinned.add(id(handle))
            self._handles.move_to_end(segment)
            if len(self._handles) > self._open_max:
                self._close_idle()
            if self._is_closed:
                self._handles.pop(segment).dropped = True
        if is_new and self._budget is not None:
            self._budget.opened(handle, self)
        return handle

    def _acquire_at_once(self, segment: Segment) -> Handle:
        """Keep the lock until `release`, in place of a pin.

        Other threads hold the lock while they open, rename or close a file, so that taking it
        again could wait. The last pin of a dropped file would also have to close it.
        """
        if self._lock.acquire(blocking=False):
            handle = self._handles.get(segment)
            if handle is not None and segment.index is not None:
                return handle
            self._lock.release()
        raise WouldWait

    def write_owed(self, segment: Segment, *, forgets: bool = False) -> None:
        """Write what the segment's tail owes its file, on any thread. Raises OSError.

        `forgets`: the writer is about to change the segment itself.
        """
        with self._owed_lock:
            if (tail := segment.tail) is None:
                return
            position, owed = tail.owed(segment)
            if owed:
                handle = self.acquire(segment)
                try:
                    pwrite_all(handle.stored, owed, position)
                    start, end = (
                        at - at % WRITEBACK_BYTES for at in (position, position + len(owed))
                    )
                    if start < end:
                        handle.stored.start_writeback(start, end - start)
                finally:
                    self.release(handle)
                tail.note_written(segment, position + len(owed))
            if forgets:
                tail.forget()

    def drop_owed(self, segment: Segment) -> None:
        """Let the segment's tail forget its batches, although the file may lack them."""
        with self._owed_lock:
            if (tail := segment.tail) is not None:
                self.is_incomplete = True
                tail.forget()

    def pin(self, handle: Handle) -> None:
        """Pin an acquired handle once more."""
        with self._lock:
            handle.pins += 1

    def release(self, handle: Handle) -> None:
        """Give a pin back."""
        if not THIS_THREAD.may_wait:
            self._lock.release()
            return
        with self._lock:
            handle.pins -= 1
            if not handle.pins:
                self._pinned.discard(id(handle))
                if handle.dropped:
                    handle.file.close()
        if handle.segment.sealed:
            self.count_index(handle.segment)

    def count_index(self, segment: Segment) -> None:
        """Have the budget count the index of a sealed segment, as used just now."""
        if self._budget is not None and (index := segment.index) is not None:
            size = _EMPTY_INDEX_BYTES + len(index.relative) * _INDEX_ENTRY_BYTES
            self._budget.used_index(segment, size, self)

    def unload_if_idle(self, segment: Segment) -> bool:
        """Drop the index of a sealed segment; False: it may be in use. The loop may call."""
        if not self._lock.acquire(blocking=False):
            return False
        handle = self._handles.get(segment)
        is_idle = handle is None or not handle.pins
        if is_idle:
            segment.index = None
        self._lock.release()
        return is_idle

    def may_keep_pin(self) -> bool:
        """Whether so few files are pinned that a clean one may stay so, for its next write."""
        return len(self._pinned) <= self._idle_pins_max

    def drop(self, segment: Segment) -> None:
        """Close a segment's file as soon as nobody reads it: it was deleted or replaced."""
        with self._lock:
            self._unload(segment)
            handle = self._handles.pop(segment, None)
            if handle is not None:
                handle.dropped = True
                if not handle.pins:
                    handle.file.close()

    def close(self, segments: Iterable[Segment] = ()) -> None:
        """Close everything; readers in flight keep their file until they are done.

        The journal and late readers may still acquire a file. It closes at their release, because
        an open file would keep the disk space of a deleted log. `segments` lose their indexes.
        """
        with self._lock:
            self._is_closed = True
            segments = [*self._handles, *(each for each in segments if each.index is not None)]
        for segment in segments:
            self.drop(segment)

    def rename(self, segment: Segment, suffix: str) -> None:
        """Rename a segment's file; no reader can open it meanwhile. Raises OSError."""
        with self._lock:
            before, path = segment.suffix, segment.path
            segment.suffix = suffix
            try:
                self._files.rename(path, segment.path)
            except BaseException:
                segment.suffix = before
                raise

    def _open(self, segment: Segment) -> File:
        return self._files.open(segment.path, read_only=segment.sealed)

    def _close_idle(self) -> None:
        idle = (handle for handle in self._handles.values() if not handle.pins)
        for handle in list(islice(idle, len(self._handles) - self._open_max)):
            self._close(handle)

    def close_if_idle(self, handle: Handle) -> bool:
        """Close a file for the sake of another log; False: it is pinned."""
        with self._lock:
            if not handle.pins and self._handles.get(handle.segment) is handle:
                self._close(handle)
            return not handle.pins

    def _close(self, handle: Handle) -> None:
        del self._handles[handle.segment]
        handle.file.close()
        self._unload(handle.segment)

    def _unload(self, segment: Segment) -> None:
        if segment.sealed:
            segment.index = None
            if self._budget is not None:
                self._budget.forget_index(segment)


class HandleBudget:
    """Keeps the segment files of many caches within `open_max`. Any thread may call.

    Idle files are closed here, the oldest first. Pinned ones are the writer's to bound: logs
    may hold three quarters of the budget between rounds, and one round the rest. Within the first
    half, logs that are synced keep their pins.

    Indexes of sealed segments are dropped beyond `index_bytes_max`, the longest unused first.
    """

    def __init__(self, open_max: int, index_bytes_max: int = INDEX_BYTES_MAX) -> None:
        self._index_room = index_bytes_max
        self._indexes: OrderedDict[Segment, tuple[int, ref[HandleCache]]] = OrderedDict()
        # The loop takes it, so it is never held during I/O, as `_lock` is.
        self._index_lock = threading.Lock()
        self._open_max = open_max
        #: Logs that may be written to before they are synced.
        self.round_max = max(open_max // 4, 1)
        self.idle_pins_max = open_max // 2
        #: The ids of the handles that are pinned; the caches keep it.
        self.pinned: set[int] = set()
        self._lock = threading.Lock()
        # Weak: the files of a deleted log close with its last reader. A closed file counts until
        # its turn comes.
        self._open: deque[tuple[ref[Handle], ref[HandleCache]]] = deque()

    def opened(self, handle: Handle, cache: HandleCache) -> None:
        """Count a file, and close others beyond the budget. No cache's lock may be held."""
        with self._lock:
            self._open.append((ref(handle), ref(cache)))
            for _ in range(len(self._open)):
                if len(self._open) <= self._open_max:
                    return
                oldest = self._open.popleft()
                other, owner = oldest[0](), oldest[1]()
                if other is not None and owner is not None and not owner.close_if_idle(other):
                    self._open.append(oldest)

    def used_index(self, segment: Segment, size: int, cache: HandleCache) -> None:
        """Count an index, and drop others beyond the budget."""
        with self._index_lock:
            indexes = self._indexes
            if segment not in indexes:
                indexes[segment] = size, ref(cache)
                self._index_room -= size
            indexes.move_to_end(segment)
            for _ in range(len(indexes) - 1):
                if self._index_room >= 0:
                    return
                oldest = next(iter(indexes))
                owner = indexes[oldest][1]()
                if owner is None or owner.unload_if_idle(oldest):
                    self._index_room += indexes.pop(oldest)[0]
                else:
                    indexes.move_to_end(oldest)

    def forget_index(self, segment: Segment) -> None:
        """Stop counting an index that its cache has dropped."""
        with self._index_lock:
            if (counted := self._indexes.pop(segment, None)) is not None:
                self._index_room += counted[0]

    def is_tight(self) -> bool:
        """Whether every log that is written to has to be synced, whatever its `flush`."""
        return len(self.pinned) > self._open_max - self.round_max

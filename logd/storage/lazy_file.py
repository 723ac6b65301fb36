"""The file of an active segment, which gets the batches of its tail late and in large pieces."""

from __future__ import annotations

from collections.abc import Sequence

from logd.storage.files import File
from logd.storage.segment import Segment


class LazyFile:
    """A `File` that reads from the tail what it lacks. `HandleCache.write_owed` writes that."""

    __slots__ = ("_segment", "_stored")

    def __init__(self, stored: File, segment: Segment) -> None:
        self._stored = stored
        self._segment = segment

    def pread(self, size: int, position: int) -> bytes:
        if (tail := self._segment.tail) is not None:
            owed_at, owed = tail.owed(self._segment, position, position + size)
            if owed:
                size = owed_at - position
                stored = self._stored.pread(size, position) if size else b""
                return stored + owed if len(stored) == size else stored
        return self._stored.pread(size, position)

    def size(self) -> int:
        if (tail := self._segment.tail) is None:
            return self._stored.size()
        # The file is asked last, because it only grows meanwhile.
        owed_at, owed = tail.owed(self._segment)
        size = self._stored.size()
        return max(size, owed_at + len(owed)) if owed and size >= owed_at else size

    def pwrite(self, buffers: Sequence[bytes | memoryview], position: int) -> int:
        assert self._segment.tail is None, "the tail has written and forgotten its batches"
        return self._stored.pwrite(buffers, position)

    def truncate(self, size: int) -> None:
        assert self._segment.tail is None, "the tail has written and forgotten its batches"
        self._stored.truncate(size)

    def sync(self) -> None:
        self._stored.sync()

    def start_writeback(self, position: int, size: int) -> None:
        self._stored.start_writeback(position, size)

    def allocate(self, size: int) -> None:
        self._stored.allocate(size)

    def close(self) -> None:
        self._segment.times_closed += 1
        self._stored.close()

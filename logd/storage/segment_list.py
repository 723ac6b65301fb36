"""Which segments a partition log consists of."""

from __future__ import annotations

from collections.abc import Sequence

from logd.storage.segment import Segment


class SegmentList:
    """The segments of one log in offset order, and their size. It touches no file.

    Only the writer changes it. `all` is replaced and never changed, so any thread may keep it.
    """

    __slots__ = ("_sealed_bytes", "active", "all", "seen")

    def __init__(self, segments: Sequence[Segment]) -> None:
        self.reset(segments)

    def reset(self, segments: Sequence[Segment]) -> None:
        """Consist of these segments, which are at least one."""
        self.all: tuple[Segment, ...] = tuple(segments)
        #: The last segment, which takes the appends. The others are sealed.
        self.active = segments[-1]
        self._sealed_bytes = sum(segment.size for segment in segments[:-1])
        self._publish()

    def _publish(self) -> None:
        with_aborted = (*(one for one in self.all[:-1] if one.aborted), self.active)
        #: For a view, in one piece: all segments, and those that have aborted transactions or may
        #: get some.
        self.seen = (self.all, with_aborted)

    @property
    def size_bytes(self) -> int:
        return self._sealed_bytes + self.active.size

    def count_below(self, offset: int) -> int:
        """How many sealed segments lie wholly below `offset`."""
        sealed = len(self.all) - 1
        return next((i for i in range(sealed) if self.all[i + 1].base_offset > offset), sealed)

    def add(self, segment: Segment) -> None:
        """Make `segment` the active one, behind the one that was."""
        self.all = (*self.all, segment)
        self._sealed_bytes += self.active.size
        self.active = segment
        self._publish()

    def remove_oldest(self, count: int) -> tuple[Segment, ...]:
        """Remove and return the first `count` segments, which are sealed."""
        removed, self.all = self.all[:count], self.all[count:]
        self._sealed_bytes -= sum(segment.size for segment in removed)
        self._publish()
        return removed

    def replace(self, sources: Sequence[Segment], segment: Segment) -> None:
        """Put `segment` in the place of adjacent sealed ones."""
        at = self.all.index(sources[0])
        behind = self.all[at + len(sources) :]
        self._sealed_bytes += segment.size - sum(source.size for source in sources)
        self.all = (*self.all[:at], segment, *behind)
        self._publish()

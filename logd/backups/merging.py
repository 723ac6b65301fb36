"""Decides which small chunks of a log are merged, so that their number follows its bytes."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

#: A merge at the end of a log takes at least this many chunks, and this many times the bytes of
#: its first. A byte is therefore rewritten about once for each such factor of growth.
FACTOR: Final = 8
#: Bounds the requests of one merge, where a log has many chunks that were never merged.
CHUNKS_MAX: Final = 128


def next_merge(sizes: Sequence[int], bytes_max: int) -> range | None:
    """Return the indexes of the neighbours to merge into one chunk of at most `bytes_max`."""
    *closed, last = _groups(sizes, bytes_max)
    for group in closed:
        if len(group) > 1:
            return group
    for first in range(last.start, last.stop - FACTOR + 1):
        if sum(sizes[first:]) >= FACTOR * sizes[first]:
            return range(first, last.stop)
    return None


def _groups(sizes: Sequence[int], bytes_max: int) -> Iterator[range]:
    """Split the small chunks into runs that fit one chunk. Only the last run can still grow."""
    first = total = 0
    for index, size in enumerate(sizes):
        if size >= bytes_max // 4:
            yield range(first, index)
            first, total = index + 1, 0
        elif total + size > bytes_max or index - first == CHUNKS_MAX:
            yield range(first, index)
            first, total = index, size
        else:
            total += size
    yield range(first, len(sizes))

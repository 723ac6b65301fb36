"""How a node divides its limit of open files, so that storage never runs out of them."""

from __future__ import annotations

from typing import Final, NamedTuple

#: Kept for directories, the metadata log, sidecars, the cleaner, other nodes and the admin port.
_OTHERS: Final = 192
_SHARE_MIN: Final = 16


class FileShares(NamedTuple):
    """Segment files of all partitions, and sockets of each listener for clients."""

    segments: int
    sockets: int


def share_open_files(limit: int, *, listeners: int) -> FileShares:
    """Clients get the most: a segment can be opened again, a connection cannot."""
    segments = max(limit // 8, _SHARE_MIN)
    return FileShares(segments, max((limit - segments - _OTHERS) // listeners, _SHARE_MIN))

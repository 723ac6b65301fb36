"""How a node divides its limit of open files, so that storage never runs out of them."""

from __future__ import annotations

from typing import Final, NamedTuple

#: Kept for directories, the metadata log, sidecars, the cleaner, other nodes, the admin port
#: and the socket file.
_OTHERS: Final = 192
_SHARE_MIN: Final = 16
#: Of those, for the commands that are run with `--local`.
LOCAL_SOCKETS: Final = 32
_PEER_SOCKETS_MIN: Final = 96


class FileShares(NamedTuple):
    """Segment files of all partitions, and sockets of each listener for clients."""

    segments: int
    sockets: int

    @property
    def peer_sockets(self) -> int:
        """Nodes need a few each. The bound is for a client that has the wrong port."""
        return max(self.segments, _PEER_SOCKETS_MIN)


def share_open_files(limit: int, *, listeners: int) -> FileShares:
    """Clients get the most: a segment can be opened again, a connection cannot."""
    segments = max(limit // 8, _SHARE_MIN)
    return FileShares(segments, max((limit - segments - _OTHERS) // listeners, _SHARE_MIN))

"""The free bytes and inodes of a disk, and the partitions that they have room for."""

from __future__ import annotations

from typing import Final, NamedTuple

from logd_wire.errors import StorageFullError
from logd_wire.limits import KIB, MIB

#: What a replica takes with its first records: a directory, and a few small files.
REPLICA_BYTES: Final = 16 * KIB
_REPLICA_INODES: Final = 8
#: Enough for commits and metadata. A higher `disk.free_bytes_min` holds back only records.
_KEPT_BYTES_MAX: Final = 64 * MIB
#: Few, because a node needs few, and other programs may have taken nearly all of a large disk's.
_KEPT_INODES_MAX: Final = 512
_ANY_NUMBER: Final = 2**30


class LogsDeferredError(StorageFullError):
    """A node has followed the metadata, except for new logs that would take its last reserve."""


class DiskSpace(NamedTuple):
    """One reading of a file system. `inodes` is 0 if it does not count them."""

    free_bytes: int
    inodes: int = 0
    free_inodes: int = 0

    def updated(self, free_bytes: int, inodes: int, free_inodes: int) -> DiskSpace:
        """The next reading. A file system without a limit on inodes may report any number as free,
        so 0 is believed only after a plausible one."""
        is_counted = (0 if self.inodes else 1) <= free_inodes <= inodes
        return DiskSpace(free_bytes, inodes, free_inodes) if is_counted else DiskSpace(free_bytes)

    @property
    def _kept_inodes(self) -> int:
        return min(self.inodes // 10, _KEPT_INODES_MAX)

    @property
    def free_inodes_min(self) -> int:
        """With fewer, logs make no small segments. New partitions may take half of these."""
        return 2 * self._kept_inodes

    @property
    def lacks_inodes(self) -> bool:
        return self.free_inodes < self.free_inodes_min

    @property
    def is_short_of_inodes(self) -> bool:
        """Logs stop just where inodes are lacking, so one deleted file must not end the report."""
        return self.free_inodes < self.free_inodes_min + self._kept_inodes // 4

    @property
    def is_at_last_inodes(self) -> bool:
        return self.replicas_left(0, last=True) <= 0

    def replicas_left(self, free_bytes_min: int, *, last: bool = False) -> int:
        """How many more fit before a reserve, or its `last` half, is touched; negative within."""
        part = 2 if last else 1
        left = _ANY_NUMBER
        if kept := min(free_bytes_min, _KEPT_BYTES_MAX):
            left = min(left, (self.free_bytes - kept // part) // REPLICA_BYTES)
        if self.inodes:
            left = min(left, (self.free_inodes - self._kept_inodes // part) // _REPLICA_INODES)
        return left

"""Lets acknowledged messages expire ahead of their retention when the disk runs short.

    short of space -> the active segment is closed -> a checkpoint -> retention and the cleaner

Only a checkpoint tells a log which records its queue has finished with. A tiered
partition gives way too, with the segments that its bucket has.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from logd_wire.limits import MIB

from logd.runtime.replicas.partition import Partition

#: With this much room above `disk.free_bytes_min`, every message stays for its retention.
AMPLE_BYTES: Final = 4_096 * MIB
#: A smaller log is not worth a checkpoint.
_LOG_BYTES_MIN: Final = MIB


def may_expire_early(partition: Partition) -> bool:
    return partition.config.expires_early and partition.view.size_bytes >= _LOG_BYTES_MIN


def is_short(room: int, partitions: Iterable[Partition]) -> bool:
    """Whether the queues whose messages may expire early take more space than is left."""
    sizes = (each.view.size_bytes for each in partitions if may_expire_early(each))
    return room < AMPLE_BYTES and max(room, 0) < sum(sizes)


def may_leave_to_tier(partition: Partition) -> bool:
    return partition.tier is not None and partition.view.size_bytes >= _LOG_BYTES_MIN


def is_short_for_tier(room: int, partitions: Iterable[Partition]) -> bool:
    """Whether the tiered partitions take four times the space that is left."""
    sizes = (each.view.size_bytes for each in partitions if may_leave_to_tier(each))
    return room < AMPLE_BYTES and 4 * max(room, 0) < sum(sizes)

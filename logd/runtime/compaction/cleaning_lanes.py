"""Which logs are cleaned side by side.

A pass keeps its key map until it ends, so only few can be open. Each has a lane, and the lanes take
turns. The side lanes have small maps, and take the logs that should not wait for a long pass.
"""

from __future__ import annotations

from collections.abc import Mapping
from enum import Enum, auto
from typing import Final, NamedTuple

from logd.runtime.replicas.partition import Partition
from logd.storage import CleaningStatus

#: A side lane's map is smaller than `log.cleaner.dedupe.buffer.size` by this factor.
_SIDE_MAP_FACTOR: Final = 8
#: A log is short if it is smaller than the one in the main lane by this factor.
_SHORT_FACTOR: Final = 4


class Lane(Enum):
    """A place for one open pass."""

    MAIN = auto()
    #: For queues, and for short logs.
    SHORT = auto()
    #: For the offsets of groups and the state of transactions, which a new coordinator reads whole.
    INTERNAL = auto()

    def map_bytes(self, configured: int) -> int:
        return configured if self is Lane.MAIN else configured // _SIDE_MAP_FACTOR


class Candidate(NamedTuple):
    """A log as the cleaner last saw it."""

    partition: Partition
    status: CleaningStatus

    @property
    def size_bytes(self) -> int:
        return self.status.clean_bytes + self.status.cleanable_bytes


def free_lane(candidate: Candidate, taken: Mapping[Lane, Candidate]) -> Lane | None:
    """The lane in which a pass over a log can begin; None: it has to wait."""
    if Lane.MAIN not in taken:
        return Lane.MAIN
    partition = candidate.partition
    if partition.uses_reserve and Lane.INTERNAL not in taken:
        return Lane.INTERNAL
    is_short = candidate.size_bytes * _SHORT_FACTOR <= taken[Lane.MAIN].size_bytes
    if (is_short or partition.config.queue is not None) and Lane.SHORT not in taken:
        return Lane.SHORT
    return None

"""The size of the chunks for one follower.

A partition has one chunk on its way at a time, so its rate is at most a chunk for each round trip.
A distant follower therefore gets larger chunks, as long as its link delivers them promptly.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import Final

from logd_wire.limits import MIB

from logd.model.ids import TopicPartitionId
from logd.runtime.replica_frames import ReplicaChunk
from logd.runtime.replication.replica_reads import CHUNK_BYTES

#: It fits the window of a follower's stream.
CHUNK_BYTES_MAX: Final = 6 * MIB
#: A follower that has ever answered sooner is near, and only busy when it answers late.
_DISTANT_MS: Final = 20
#: A chunk may take so much longer than the quickest one. Other partitions wait behind it.
_TRANSFER_MS_MAX: Final = 250


class ChunkSize:
    """The size for one stream, found by timing one chunk after another."""

    def __init__(self) -> None:
        self.bytes = CHUNK_BYTES
        #: The partition whose chunk is being timed.
        self.timed: TopicPartitionId | None = None
        self._sent_ms = self._sent_bytes = 0
        self._least_ms = math.inf

    def sent(self, chunks: Sequence[ReplicaChunk], now_ms: int) -> None:
        if self.timed is None and self._least_ms >= _DISTANT_MS:
            largest = max(chunks, key=lambda chunk: len(chunk.records))
            if largest.records:
                self.timed = largest.partition
                self._sent_ms, self._sent_bytes = now_ms, len(largest.records)

    def answered(self, now_ms: int) -> None:
        """The follower has sent its next position in the partition `timed`."""
        self.timed, took_ms = None, now_ms - self._sent_ms
        self._least_ms = min(self._least_ms, took_ms)
        if self._least_ms < _DISTANT_MS:
            self.bytes = CHUNK_BYTES
        elif took_ms > min(self._least_ms, _TRANSFER_MS_MAX) + _TRANSFER_MS_MAX:
            self.bytes = max(self.bytes // 2, CHUNK_BYTES)
        elif 2 * self._sent_bytes > self.bytes:
            self.bytes = min(self.bytes + CHUNK_BYTES, CHUNK_BYTES_MAX)

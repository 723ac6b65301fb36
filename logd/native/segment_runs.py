"""Compiled shortcuts for a node that appends many small batches.

A run is adjacent batches that one write adds to a segment. The node's append of a single batch is
the definition. A run ends before the first batch that is out of the ordinary: invalid,
transactional, or beyond the segment's bounds. None stands for a run without batches, and is always
the answer where the extension is not in use. The node then appends that batch alone.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple

from logd_wire.records import Buffer

from logd.native import IS_COMPILED
from logd.native.producer_table import ProducerTable, Sequenced

__all__ = [
    "Run",
    "RunCounts",
    "SegmentEnd",
    "Sequenced",
    "copied_run",
    "stamp_run",
]


class SegmentEnd(NamedTuple):
    """Where a run begins, and how far it may go. segment_runs.c reads the fields in this order.

    A plain tuple of them serves too, and is quicker to make.
    """

    offset: int
    offset_max: int
    position: int
    position_max: int
    indexed_position: int
    index_interval_bytes: int
    max_timestamp: int
    leader_epoch: int
    append_ms: int
    header_crc: int


#: What a segment counts: batches; index entries of offset, position and the largest timestamp
#: before; next offset; largest timestamp; CRC of all heads; position and CRC of the last batch.
RunCounts = tuple[int, list[tuple[int, int, int]], int, int, int, int, int]
#: The bytes to write; where each stamped batch lies; those with a sequence; append time; counts.
Run = tuple[bytes, Sequence[Any], list[Sequenced], int, RunCounts]


if TYPE_CHECKING or not IS_COMPILED:

    def stamp_run(
        _batches: list[Buffer],
        _start: int,
        _end: tuple[int, ...],
        _producers: ProducerTable,
        _open: Mapping[int, Any],
        _place: type,
        /,
    ) -> Run | None:
        """Join and stamp verified batches from the index `_start` on.

        The run also ends before a batch that is large, lacks its largest timestamp, is of a
        producer in `_open`, or does not continue the epoch and sequence of one in `_producers`.
        Any other producer has to begin with sequence 0.
        `_place` is the class of the tuples (base offset, next offset, append time, False).
        """
        return None

    def copied_run(_batches: bytes, _start: int, _end: tuple[int, ...], /) -> Run | None:
        """Verify stamped batches from the byte `_start` on: CRC, offsets and leader epoch."""
        return None

else:
    from logd.native._compiled import copied_run, stamp_run

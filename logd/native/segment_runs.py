"""The compiled way to store many batches in one write, and to count them in a recovery.

A run is adjacent batches that only continue their segment. It ends before one that is invalid,
transactional, or beyond the bounds. Without the extension it is empty, and Python takes each batch.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

from logd_wire.records import Buffer

from logd.native import IS_COMPILED
from logd.native.counters import SegmentCounters
from logd.native.producer_table import ProducerTable

__all__ = ["count_run", "stamp_run", "verify_run"]

if TYPE_CHECKING or not IS_COMPILED:

    def stamp_run(
        _batches: list[Buffer], _start: int, _end: tuple[object, ...], _now_ms: int, /
    ) -> tuple[bytes, int]:
        """Join and stamp the producers' batches from `_start` on that pass the checks of a tail.

        `_end` is a `GrowingLog.tail_end`. Returns the run, and the number of its batches.
        """
        return b"", 0

    def verify_run(
        _batches: bytes,
        _start: int,
        _offset: int,
        _offset_max: int,
        _bytes_max: int,
        _leader_epoch: int,
        _producers: ProducerTable,
        /,
    ) -> tuple[int, list[int]]:
        """Return the size of the run at the byte `_start`, and its ids that may be spilled."""
        return 0, []

    def count_run(
        _segment: SegmentCounters,
        _run: Buffer,
        _append_ms: int,
        _base_offset: int,
        _index_interval: int,
        _producers: ProducerTable | None = None,
        _open: Mapping[int, object] | None = None,
        _ids_max: int = 0,
        /,
    ) -> None:
        """Count a verified run as a tail does, also in the producers if they are given."""
        raise AssertionError("there is no run without the extension")

else:
    from logd.native._compiled import count_run, stamp_run, verify_run

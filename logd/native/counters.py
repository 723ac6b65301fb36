"""The numbers that compiled code changes with each append, as bases of the classes that have them.

With the extension, each is a field of a structure in counters.h, and exists nowhere else. Python
reads and sets it as an attribute. It must fit into 64 bits.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from logd.native import IS_COMPILED

__all__ = ["BudgetCounters", "LogCounters", "PartitionCounters", "SegmentCounters"]

if TYPE_CHECKING or not IS_COMPILED:

    @dataclass(slots=True, init=False, repr=False, eq=False)
    class SegmentCounters:
        size: int
        next_offset: int
        batches: int
        max_timestamp: int
        last_append_ms: int
        header_crc: int
        last_crc: int
        last_position: int
        indexed_position: int
        journaled_in: int
        sidecars_stale: bool

    @dataclass(slots=True, init=False, repr=False, eq=False)
    class LogCounters:
        written_end: int
        durable_end: int
        _version: int

    @dataclass(slots=True, init=False, repr=False, eq=False)
    class PartitionCounters:
        high_watermark: int
        told_replicated_end: int
        appended_bytes: int

    @dataclass(slots=True, init=False, repr=False, eq=False)
    class BudgetCounters:
        bytes_max: int
        held: int
        waiting: int

else:
    from logd.native._compiled import (
        BudgetCounters,
        LogCounters,
        PartitionCounters,
        SegmentCounters,
    )

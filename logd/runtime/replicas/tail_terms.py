"""What compiled code may do with a partition. `Partition.tail_terms` derives it."""

from __future__ import annotations

from typing import NamedTuple


class TailTerms(NamedTuple):
    """What a tail may do without Python. `tail_terms` in tails.h has the same order."""

    #: The leader epoch in which inlets may gather batches within the next two bounds; -1: none.
    write_epoch: int
    batch_bytes_max: int
    ahead_ms_max: int
    #: Python must see the records of gathered batches before they are appended.
    checks_records: bool
    #: The leader epoch in which readers may be answered from `start_offset` on; -1: none.
    read_epoch: int
    start_offset: int
    in_sync: int

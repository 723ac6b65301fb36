"""The offsets that a queue skips after it has lost the end of its log. See decision 150.

A job's id is its offset, and applications still hold the ids of the lost jobs. An *id gap* covers
their offsets with empty control batches, at 61 bytes for 100 000 offsets.
"""

from __future__ import annotations

from collections.abc import Iterator
from math import isqrt
from typing import Final

from logd_wire import BatchHeader, empty_batch
from logd_wire.batch import as_control
from logd_wire.limits import BATCH_RECORDS_MAX

#: The gap after a backup that is one millisecond old. It grows with the square root of the age.
_RESTORE_OFFSETS: Final = 100_000
#: Added to the age, because the clocks of the backup and the restore may differ.
_AGE_MARGIN_MS: Final = 60_000
_LOSS_OFFSETS: Final = 500_000_000
_OFFSETS_PER_EPOCH: Final = 50_000


def end_after_restore(saved_end: int, age_ms: int) -> int:
    """Where a restored log continues. A later restore of the same backup continues further on."""
    return saved_end + isqrt(_RESTORE_OFFSETS**2 * (max(age_ms, 0) + _AGE_MARGIN_MS))


def end_after_loss(kept_end: int, loss_epoch: int) -> int:
    """Where a log continues after a loss. The epoch takes an emptied one past its earlier gaps."""
    return max(kept_end, loss_epoch * _OFFSETS_PER_EPOCH) + _LOSS_OFFSETS


def id_gap(offset: int, end: int, leader_epoch: int = 0) -> Iterator[tuple[bytes, int]]:
    """The batches of a gap, each with its end."""
    for base_offset in range(offset, end, BATCH_RECORDS_MAX):
        next_offset = min(base_offset + BATCH_RECORDS_MAX, end)
        yield as_control(empty_batch(base_offset, next_offset, leader_epoch)), next_offset


def is_id_gap(header: BatchHeader) -> bool:
    """The cleaner's empty batches, which stand for removed records, are not control batches."""
    return not header.records_count and header.is_control

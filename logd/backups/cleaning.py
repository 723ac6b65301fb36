"""Decides whether the cleaner explains the records that a log's new copy lacks.

A range that `logd topic repair` gives up leaves the same empty batches as the cleaner. But the
cleaner removes neither the last value of a key, nor a job that its queue still has.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from typing import Final, NamedTuple

from logd_wire import BatchHeader, RecordView, decode_batch

from logd.backups.folder import SavedLog
from logd.backups.losses import LossKind
from logd.backups.transactions import Outcomes
from logd.model.machines import InconsistentLogError
from logd.queues.checkpoint import Needed, needed_by
from logd.queues.containers.offsets import OffsetSet
from logd.runtime.queues.codec import decode_checkpoint, decode_turn

#: Bounds the memory of a comparison. With more replaced keys, it ends in doubt.
_KEYS_MAX: Final = 500_000

_Batch = tuple[BatchHeader, bytes]


class Copies(NamedTuple):
    """Two copies of one log. The new one does not build on the old one."""

    old: SavedLog
    new: SavedLog
    #: Returns the batches of a copy from one offset up to another.
    read: Callable[[SavedLog, int, int], Iterator[_Batch]]

    def batches(self, log: SavedLog, first: int = 0) -> Iterator[_Batch]:
        return self.read(log, max(first, self.new.start_offset), log.end_offset)


def loss_of_keys(copies: Copies) -> LossKind | None:
    """For a compacted topic: whether a record is gone that no later one replaces."""
    old, new = copies.old, copies.new
    # By the hash of a key: the offset of its last missing record.
    missing: dict[int, int] = {}
    for record in _missing(copies, _committed(copies)):
        if record.value is None and record.offset < new.forgotten_end:
            missing.pop(hash(record.key), None)
        elif record.key is not None:
            missing[hash(record.key)] = record.offset
            if len(missing) > _KEYS_MAX:
                return LossKind.UNCERTAIN
    for header, batch in copies.batches(new, min(missing.values(), default=new.end_offset)):
        for record in () if header.is_control else decode_batch(batch, verify=False):
            if missing.get(key := hash(record.key), record.offset) < record.offset:
                del missing[key]
    if not missing:
        return None
    # A tombstone or a marker may have come and gone between the two copies.
    is_unsure = new.forgotten_end > old.end_offset or old.has_transactions
    return LossKind.UNCERTAIN if is_unsure else LossKind.DAMAGED


def loss_of_jobs(copies: Copies) -> LossKind | None:
    """For a queue: whether a job is gone that its last checkpoint keeps from the cleaner."""
    try:
        first, offsets = _needed(copies)
    except InconsistentLogError:
        return LossKind.UNCERTAIN
    batches = (
        (header, batch)
        for header, batch in _committed(copies)
        if header.next_offset > first
        or any(each in offsets for each in range(header.base_offset, header.next_offset))
    )
    is_lost = any(x.offset >= first or x.offset in offsets for x in _missing(copies, batches))
    return LossKind.DAMAGED if is_lost else None


def _needed(copies: Copies) -> Needed:
    new = copies.new
    for chunk in reversed(new.chunks):
        batches = copies.read(new, chunk.base_offset, chunk.end_offset)
        controls = [batch for x, batch in batches if x.is_control and x.records_count]
        if turn := next(filter(None, (decode_turn(each, 0) for each in reversed(controls))), None):
            if not turn.checkpoint:
                break
            parts = ((batch, 0) for _, batch in copies.batches(new, turn.checkpoint))
            return needed_by(decode_checkpoint(parts))
    return Needed(0, OffsetSet())


def _committed(copies: Copies) -> Iterator[_Batch]:
    """The old copy's batches with records for a consumer."""
    outcomes = Outcomes(copies.batches(copies.old), ())
    for header, batch in copies.batches(copies.old):
        if header.is_transactional:
            outcomes.look_ahead(header)
            if not outcomes.is_committed(header):
                continue
        if header.records_count and not header.is_control:
            yield header, batch


def _missing(copies: Copies, batches: Iterable[_Batch]) -> Iterator[RecordView]:
    """The records of these old batches that the new copy lacks. The cleaner splits no batch."""
    later = (each for each in copies.batches(copies.new) if each[0].records_count)
    found = next(later, None)
    for header, batch in batches:
        while found and found[0].next_offset <= header.base_offset:
            found = next(later, None)
        kept: set[int] = set()
        if found and found[0].base_offset < header.next_offset:
            if found[0].crc == header.crc:
                continue
            kept = {record.offset for record in decode_batch(found[1], verify=False)}
        for record in decode_batch(batch, verify=False):
            if record.offset >= copies.new.start_offset and record.offset not in kept:
                yield record

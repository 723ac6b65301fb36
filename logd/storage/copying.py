"""Batches as another replica has stored them, appended to this one."""

from __future__ import annotations

from bisect import bisect_right
from operator import itemgetter

from logd_wire import BatchHeader, empty_batch, read_header, verify_batch
from logd_wire.batch import INT64_MAX, STAMP
from logd_wire.errors import CorruptBatchError, StorageFullError

from logd.storage.partition_log import PartitionLog
from logd.storage.reader import AppendTimes


def append_copied(
    log: PartitionLog, batches: bytes, *, append_ms: int, earlier: AppendTimes = ()
) -> int:
    """Append whole batches that another replica stored one after the other; return the new end.

    What is here already, at the beginning, is passed over; of an empty batch, which stands for what
    was compacted there, a part may be. An empty log that starts inside of the first batch takes it
    whole. Every batch is verified before it is written. Not durable yet. `append_ms` is the time of
    the batches that `earlier` does not cover.
    Raises CorruptBatchError (the batches before it are kept), NotLeaderError (an epoch that is
    over), StorageFullError, StorageFailedError and OSError.
    """
    # Batches that are passed over may be in the tail alone.
    log.write_owed()
    position, end, runs_fit = 0, log.written_end, True
    while position < len(batches):
        if earlier:
            _keep_times(log, earlier, append_ms, is_first=not position)
        time_ms, offset_max = _time_at(end, earlier, append_ms)
        try:
            if runs_fit and (size := log.copy_run(batches, position, time_ms, offset_max)):
                position, end = position + size, log.written_end
                continue
        except StorageFullError:
            # Its first batches may fit.
            runs_fit = False
        header = _verified(batches, position, end)
        behind, next_offset = position + header.size, header.next_offset
        if next_offset > end:
            time_ms, _ = _time_at(header.base_offset, earlier, append_ms)
            is_all = behind - position == len(batches)
            batch = batches if is_all else memoryview(batches)[position:behind]
            if header.base_offset == end:
                log.append_stored(batch, header, append_ms=time_ms)
            elif header.base_offset < end and log.is_empty:
                log.begin_inside(bytes(batch), header, append_ms=time_ms)
            elif header.base_offset < end and not header.records_count and header.producer_id < 0:
                rest = empty_batch(end, next_offset, header.leader_epoch)
                log.append_stored(rest, read_header(rest), append_ms=time_ms)
            else:
                raise CorruptBatchError(
                    f"a batch of another replica begins at offset {header.base_offset}, this one "
                    f"ends at {end}"
                )
            end = next_offset
        position = behind
    return end


def _keep_times(log: PartitionLog, earlier: AppendTimes, last_ms: int, *, is_first: bool) -> None:
    """Prepare the next append of batches that may come from a cleaned segment.

    Its few bytes can span years. Index entries keep their times apart, not a segment for each.
    """
    config = log.config
    if not (config.compacts or (config.is_queue and last_ms - earlier[0][1] > config.roll_ms)):
        return
    active, end = log.view.segments[-1], log.written_end
    at = bisect_right(earlier, end, key=itemgetter(0))
    if is_first or (at and earlier[at - 1][0] == end):
        active.index_next_batch()
    if not is_first:
        active.copied_until_ms = last_ms


def _time_at(offset: int, earlier: AppendTimes, last_ms: int) -> tuple[int, int]:
    """Return the append time of a batch that begins at `offset`, and the last such offset."""
    at = bisect_right(earlier, offset, key=itemgetter(0)) if earlier else 0
    return (earlier[at][1], earlier[at][0] - 1) if at < len(earlier) else (last_ms, INT64_MAX)


def begins_epoch(log: PartitionLog, batches: bytes) -> bool:
    """Whether the first of these batches is of another epoch than the log is in. Any thread."""
    if len(batches) < STAMP.size or STAMP.unpack_from(batches)[2] == log.leader_epoch:
        return False
    try:
        read_header(batches)
    except CorruptBatchError:
        return False
    return True


def begin_copied(log: PartitionLog, batches: bytes) -> None:
    """Begin the epoch of the first batch, durably, where it is what `append_copied` takes next.

    That would do it, too; this may be done beside the writing of other logs. Raises as it does.
    """
    end = log.written_end
    header = _verified(batches, 0, end)
    if header.base_offset == end and header.leader_epoch != log.leader_epoch:
        log.begin_stored_epoch(header.leader_epoch)


def _verified(batches: bytes, position: int, end_offset: int) -> BatchHeader:
    try:
        return verify_batch(batches, position)
    except CorruptBatchError as error:
        raise CorruptBatchError(
            f"what another replica sent for offset {end_offset} cannot be taken: {error.message}",
            code=error.code,
            hint="it is fetched again; check that replica's disk with `logd log verify`",
        ) from error

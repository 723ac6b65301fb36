"""One read of one partition, for a caller that keeps no position on the node."""

from __future__ import annotations

import asyncio
import contextlib
from functools import partial

from logd_wire.errors import LogdError
from logd_wire.isolation import without_aborted

from logd.runtime.ports import Disk
from logd.runtime.records.fetch_session import CheckPartition
from logd.runtime.records.outcomes import Chunk
from logd.runtime.records.partition import Partition
from logd.runtime.records.queue_stream import read_jobs
from logd.storage import LogView, ReadResult


async def wait_for_records(
    partition: Partition, offset: int, wait_ms: int, check: CheckPartition, *, committed: bool
) -> None:
    """Wait up to `wait_ms` while `offset` is in the log's range and cannot be read yet."""
    if not partition.is_ahead(offset, committed):
        return
    moved = asyncio.Event()
    partition.listen(moved.set)
    try:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(wait_ms / 1000):
                while partition.is_ahead(offset, committed):
                    moved.clear()
                    await moved.wait()
                    check(partition)
    finally:
        partition.unlisten(moved.set)
    check(partition)


async def read_once(
    partition: Partition, disk: Disk, offset: int, bytes_max: int, *, committed: bool
) -> Chunk:
    """Read whole batches. `committed`: below the stable end, and none that is aborted."""
    view, limit = partition.view, partition.known_end(committed)
    if limit < offset <= view.written_end_offset or partition.awaits_copy(offset):
        # It is not committed yet, or not copied yet.
        result = ReadResult(b"", offset)
    else:
        read = partial(_read_committed, view) if committed else view.read
        if partition.config.queue is not None:
            read = partial(read_jobs, view)
        try:
            result = await disk.read(partial(read, offset, bytes_max=bytes_max, limit_offset=limit))
        except LogdError as error:
            raise partition.read_failed(error) from error
    partition.traffic.fetched(result.next_offset - offset, len(result.records))
    return Chunk(
        records=result.records,
        next_offset=result.next_offset,
        high_watermark=limit,
        log_start_offset=partition.view.start_offset,
        leader_epoch=partition.leader_epoch,
    )


def _read_committed(view: LogView, offset: int, *, bytes_max: int, limit_offset: int) -> ReadResult:
    read = view.read(offset, bytes_max=bytes_max, limit_offset=limit_offset)
    if aborted := view.aborted(offset, read.next_offset):
        return ReadResult(without_aborted(read.records, aborted), read.next_offset)
    return read

"""Writes batches from any source, at their own offsets, into restored or mirrored partitions."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from typing import Final

from logd_client._transport import methods
from logd_proto.v1 import backup_pb2 as pb
from logd_wire import empty_batch, read_header
from logd_wire.errors import LogdError
from logd_wire.limits import BATCH_RECORDS_MAX, MIB

from logd.backups.calls import Calls

WRITE_BYTES: Final = MIB
#: A larger batch travels in parts.
PART_BYTES: Final = 8 * MIB
_SETBACKS_MAX: Final = 10

#: Returns the batches that follow the given offset without a gap, each with its end.
#: The iterator is read on a thread, so it may block.
Source = Callable[[int], Iterator[tuple[bytes, int]]]


class LogWriter:
    """The writer of all logs of one restore or mirror. Each of its calls is safe to repeat."""

    def __init__(self, calls: Calls, backup_id: bytes) -> None:
        """`backup_id` is the id with which the topics, or the whole cluster, are marked."""
        self._calls = calls
        self._backup_id = backup_id
        #: A node holds the parts of only a few batches.
        self._sending_parts = asyncio.Lock()

    async def append(self, topic_id: bytes, partition: int, source: Source) -> None:
        """Write what `source` has beyond the partition's end.

        A change of leader may cut what was sent. `source` is then asked again, from the new end.
        """
        where = self._address(topic_id, partition)
        for _ in range(_SETBACKS_MAX):
            runs = packed(source(await self._write(where)), WRITE_BYTES)
            while run := await self._calls.blocking(partial(next, runs, None)):
                batches, end = run
                if await self.write(topic_id, partition, b"".join(batches)) != end:
                    break
            else:
                return
        raise LogdError(
            "a partition does not end where this restore has written to",
            hint="stop any other `logd backup restore` into this cluster, and run this one again",
        )

    async def write(self, topic_id: bytes, partition: int, batches: bytes) -> int:
        """Append batches if they begin at the partition's end, and return its committed end."""
        where = self._address(topic_id, partition)
        if len(batches) <= PART_BYTES:
            return await self._write(where, batches=batches)
        where.base_offset = read_header(batches).base_offset
        async with self._sending_parts:
            for at in range(0, len(batches), PART_BYTES):
                part, more = batches[at : at + PART_BYTES], at + PART_BYTES < len(batches)
                end = await self._write(where, batches=part, position=at, more=more)
            return end

    async def trim(self, topic_id: bytes, partition: int, start_offset: int) -> None:
        """Delete the records below `start_offset`."""
        await self._write(self._address(topic_id, partition), start_offset=start_offset)

    async def freeze(self, topic_id: bytes, partition: int) -> None:
        """Pause a queue's partition, once its log is complete."""
        await self._write(self._address(topic_id, partition), freeze=True)

    def _address(self, topic_id: bytes, partition: int) -> pb.RestoreLogRequest:
        return pb.RestoreLogRequest(
            backup_id=self._backup_id, topic_id=topic_id, partition=partition
        )

    async def _write(self, where: pb.RestoreLogRequest, **fields: bytes | int) -> int:
        request = pb.RestoreLogRequest(**fields)  # type: ignore[arg-type]
        request.MergeFrom(where)
        return int((await self._calls.at_leader(methods.RESTORE_LOG, request)).end_offset)


def empty_batches(offset: int, end: int) -> Iterator[tuple[bytes, int]]:
    """Batches without records that fill a gap, each with its end."""
    for base_offset in range(offset, end, BATCH_RECORDS_MAX):
        next_offset = min(base_offset + BATCH_RECORDS_MAX, end)
        yield empty_batch(base_offset, next_offset, 0), next_offset


def packed(items: Iterable[tuple[bytes, int]], bytes_max: int) -> Iterator[tuple[list[bytes], int]]:
    """Runs of items that fit `bytes_max`, or single ones, each with the number of its last."""
    run: list[bytes] = []
    size = last = 0
    for data, number in items:
        if run and size + len(data) > bytes_max:
            yield run, last
            run, size = [], 0
        run.append(data)
        size, last = size + len(data), number
    if run:
        yield run, last

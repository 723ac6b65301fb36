"""Writes the logs of a backup into partitions that are being restored, from where they end."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from functools import lru_cache, partial
from typing import Final

from logd_client._transport import methods
from logd_proto.v1 import backup_pb2 as pb
from logd_wire import BatchHeader, decode_batch, empty_batch, iter_headers, read_header, stamp
from logd_wire.batch import as_control
from logd_wire.errors import LogdError
from logd_wire.limits import BATCH_RECORDS_MAX, MIB

from logd.backups.calls import Calls, Progress
from logd.backups.folder import Backup, Folder
from logd.backups.transactions import Outcomes
from logd.groups.records import Forgotten, OffsetCommitted, RecordKey, key_of
from logd.runtime.groups.driver import GROUP_RECORDS
from logd.runtime.machines.log import encode_decision

WRITE_BYTES: Final = MIB
#: A larger batch travels in parts.
PART_BYTES: Final = 8 * MIB
_SETBACKS_MAX: Final = 10

#: Returns the batches of a log that ends at the given offset, each with its end.
_Source = Callable[[int], Iterator[tuple[bytes, int]]]


class LogFiller:
    """The writer of the logs in one run of `logd backup restore`."""

    def __init__(self, calls: Calls, folder: Folder, backup: Backup, progress: Progress) -> None:
        self._calls = calls
        self._folder = folder
        self._backup = backup
        self._progress = progress
        #: A node holds the parts of one batch.
        self._sending_parts = asyncio.Lock()

    async def fill(
        self, name: str, topic_id: bytes, partition: int, *, freeze: bool = False
    ) -> None:
        """Complete a partition from the saved log `name`. `freeze` then pauses its queue."""
        log, where = self._backup.logs[name], self._address(topic_id, partition)
        if log.end_offset:
            await self._fill(where, partial(self._batches, name))
        if log.start_offset:
            await self._write(where, start_offset=log.start_offset)
        if freeze:
            await self._write(where, freeze=True)

    async def fill_groups(self, name: str, topic_id: bytes, partition: int) -> None:
        """Write the saved offsets into a partition of the groups' topic."""
        if self._backup.logs[name].end_offset:
            await self._fill(self._address(topic_id, partition), partial(self._offsets, name))

    def _address(self, topic_id: bytes, partition: int) -> pb.RestoreLogRequest:
        backup_id = self._backup.backup_id
        return pb.RestoreLogRequest(backup_id=backup_id, topic_id=topic_id, partition=partition)

    async def _fill(self, where: pb.RestoreLogRequest, source: _Source) -> None:
        """A change of leader may cut what was sent. The answer says where to go on."""
        for _ in range(_SETBACKS_MAX):
            runs = packed(source(await self._write(where)), WRITE_BYTES)
            while run := await self._calls.blocking(partial(next, runs, None)):
                batches, end = run
                if await self._send(where, b"".join(batches)) != end:
                    break
            else:
                return
        raise LogdError(
            "a partition does not end where this restore has written to",
            hint="stop any other `logd backup restore` into this cluster, and run this one again",
        )

    async def _send(self, where: pb.RestoreLogRequest, batches: bytes) -> int:
        if len(batches) <= PART_BYTES:
            return await self._write(where, batches=batches)
        async with self._sending_parts:
            for at in range(0, len(batches), PART_BYTES):
                part, more = batches[at : at + PART_BYTES], at + PART_BYTES < len(batches)
                end = await self._write(where, batches=part, position=at, more=more)
            return end

    async def _write(self, where: pb.RestoreLogRequest, **fields: bytes | int) -> int:
        request = pb.RestoreLogRequest(**fields)  # type: ignore[arg-type]
        request.MergeFrom(where)
        return int((await self._calls.at_leader(methods.RESTORE_LOG, request)).end_offset)

    def _batches(self, name: str, end: int) -> Iterator[tuple[bytes, int]]:
        """Empty batches stand for the offsets below the start, which are trimmed afterwards."""
        log = self._backup.logs[name]
        needed_from = max(end, log.start_offset)
        self._progress.add(sum(each.size for each in log.chunks if each.end_offset <= needed_from))
        chunks = [chunk for chunk in log.chunks if chunk.end_offset > needed_from]
        # `outcomes` looks ahead for markers. Both readers share the chunks while they are close.
        read = lru_cache(2 * log.has_transactions)(partial(self._folder.read, name))
        ahead = _batches_in(map(read, chunks)) if log.has_transactions else iter(())
        outcomes = Outcomes(ahead, frozenset(log.late_markers))
        for header, batch in _batches_in(map(read, chunks)):
            outcomes.look_ahead(header)
            self._progress.add(len(batch))
            if header.next_offset <= needed_from:
                continue
            yield from _empty_batches(end, header.base_offset)
            end = header.next_offset
            if header.is_transactional:
                yield outcomes.restored(header, batch), end
                continue
            is_late = header.is_control and header.base_offset >= log.decided_end
            yield as_control(empty_batch(header.base_offset, end, 0)) if is_late else batch, end
        yield from _empty_batches(end, log.end_offset)

    def saved_offsets(self, name: str) -> list[OffsetCommitted]:
        """The committed offsets in a saved partition of the groups' topic. It blocks."""
        offsets: dict[RecordKey, OffsetCommitted] = {}
        chunks = (self._folder.read(name, each) for each in self._backup.logs[name].chunks)
        for _, batch in _batches_in(chunks):
            self._progress.add(len(batch))
            for stored in decode_batch(batch):
                record = GROUP_RECORDS.decode(stored.key, stored.value)
                if isinstance(record, OffsetCommitted):
                    offsets[key_of(record)] = record
                elif isinstance(record, Forgotten):
                    offsets.pop(record.key, None)
        return list(offsets.values())

    def _offsets(self, name: str, end: int) -> Iterator[tuple[bytes, int]]:
        """The offsets of groups, as if committed now. Members and epochs are the old cluster's."""
        now_ms = round(self._calls.clock.wall_ms())
        offsets = self.saved_offsets(name)
        renewed = (
            replace(each, leader_epoch=-1, member_epoch=-1, sequence=0, commit_ms=now_ms)
            for each in offsets
        )
        for batch in encode_decision(GROUP_RECORDS, renewed, now_ms) if offsets else ():
            base_offset, end = end, end + read_header(batch).records_count
            yield stamp(batch, base_offset, 0), end


def _batches_in(chunks: Iterable[bytes]) -> Iterator[tuple[BatchHeader, bytes]]:
    for data in chunks:
        for position, header in iter_headers(data):
            yield header, data[position : position + header.size]
        # Frees it before the next one is read.
        del data


def _empty_batches(offset: int, end: int) -> Iterator[tuple[bytes, int]]:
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

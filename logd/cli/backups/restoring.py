"""Fills a new cluster from a backup. The cluster knows how far that has come, so it resumes."""

from __future__ import annotations

import asyncio
import contextlib
import os
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from functools import partial
from hashlib import blake2b
from typing import Final

from logd_client._transport import methods
from logd_proto.v1 import admin_pb2
from logd_proto.v1 import backup_pb2 as pb
from logd_wire import decode_batch, empty_batch, read_header, stamp
from logd_wire.batch import as_control
from logd_wire.errors import LogdError, TopicExistsError
from logd_wire.limits import BATCH_RECORDS_MAX, KIB, MIB
from logd_wire.words import counted

from logd.cli.backups.calls import Calls, Progress, in_parallel
from logd.cli.backups.folder import Backup, Folder, log_name
from logd.cli.backups.transactions import Outcomes
from logd.cli.exits import UsageProblem
from logd.groups.records import Forgotten, OffsetCommitted, RecordKey, key_of
from logd.metadata import ClusterImage, TopicImage, image_records, replay
from logd.metadata.levels import can_reach
from logd.metadata.records import (
    AccessModeSet,
    MemoryQueueDeleted,
    MetadataRecord,
    TopicCreated,
    UserSet,
)
from logd.metadata.restore import RESTORE_LEVEL, RestoreStep, is_portable
from logd.metadata.vacancies import REPLICATION_FACTOR_AIM
from logd.model.access import Secret
from logd.model.ids import TopicId
from logd.model.topic_config import MIN_ISR
from logd.runtime.groups.driver import GROUP_RECORDS
from logd.runtime.machines.log import encode_decision
from logd.runtime.quorum.record_codec import encode_metadata_record

WRITE_BYTES: Final = MIB
#: A larger batch travels in parts.
PART_BYTES: Final = 8 * MIB
_PAGE_BYTES: Final = 128 * KIB
_SETBACKS_MAX: Final = 10

#: Returns the batches of a log that ends at the given offset, each with its end.
_Source = Callable[[int], Iterator[tuple[bytes, int]]]


def verify(folder: Folder, backup: Backup, progress: Progress) -> None:
    """Read every file of the backup. Raises DataLossError."""
    progress.begin("verifying", backup.size)
    for name, log in backup.logs.items():
        for chunk in log.chunks:
            folder.check(name, chunk)
            progress.add(chunk.size)


class Restoration:
    """One run of `logd backup restore`, of a verified backup."""

    def __init__(self, calls: Calls, folder: Folder, backup: Backup, progress: Progress) -> None:
        self._calls = calls
        self._folder = folder
        self._backup = backup
        self._progress = progress
        self._steps = 0
        #: A node holds the parts of one batch.
        self._sending_parts = asyncio.Lock()

    async def run(self, replication_factor: int | None = None) -> bool:
        """Returns False if an earlier run has finished."""
        backup, target = self._backup, await self._calls.connect()
        if backup.backup_id in target.deleted:
            return False
        if replication_factor and replication_factor > len(target.nodes):
            raise UsageProblem(
                f"--replication-factor is {replication_factor}, and the cluster has "
                f"{counted(len(target.nodes), 'node')}"
            )
        await self._begin(target)
        target = await self._calls.read_image()
        for name, user in backup.image.access.users.items():
            if name in target.access.users and target.access.users[name].user_id != user.user_id:
                self._progress.say(f"user {name} exists here, and keeps its login and its role")
        last = await self._add_metadata(target, replication_factor)
        await self._calls.read_image()
        self._progress.begin("restoring", backup.size)
        topics = backup.image.topics_by_name()
        logs = ((topic, state.partition) for topic in topics for state in topic.partitions)
        await in_parallel(lambda each: self._restore_log(*each), logs)
        await self._step(RestoreStep.FINISH, last)
        return True

    # --- metadata ----------------------------------------------------------------------------

    async def _begin(self, target: ClusterImage) -> None:
        """The logs may hold all that the backup's level allows, so the cluster gets that level."""
        level = self._backup.image.level
        request = admin_pb2.RaiseLevelRequest(level=level)
        is_needed = level > max(target.level, RESTORE_LEVEL)
        if is_needed and not can_reach(target, level):
            # Its refusal names the nodes, before anything has changed.
            await self._calls.anywhere(methods.RAISE_LEVEL, request)
        await self._step(RestoreStep.BEGIN, [])
        if is_needed:
            await self._calls.anywhere(methods.RAISE_LEVEL, request)

    async def _step(self, step: RestoreStep, records: list[bytes]) -> None:
        backup_id, self._steps = self._backup.backup_id, self._steps + 1
        request = pb.RestoreMetadataRequest(
            backup_id=backup_id,
            source_id=self._backup.image.cluster_id,
            step=step,
            records=records,
            request_id=blake2b(b"%d" % self._steps, key=backup_id, digest_size=16).digest(),
        )
        await self._calls.anywhere(methods.RESTORE_METADATA, request)

    async def _add_metadata(self, target: ClusterImage, factor: int | None) -> list[bytes]:
        """Returns the mode and the super users. They come last: they may shut this command out."""
        image = self._backup.image
        in_memory = (queue for queue in image.topology.queues.values() if not queue.durable)
        image = replay(image, [MemoryQueueDeleted(queue.queue_id) for queue in in_memory])
        last: list[bytes] = []
        page: list[MetadataRecord] = []
        for record in image_records(image):
            if isinstance(record, AccessModeSet):
                last.append(encode_metadata_record(replace(record, secret=Secret(os.urandom(32)))))
            elif isinstance(record, UserSet) and record.user.super_user:
                last.append(encode_metadata_record(record))
            elif is_portable(record):
                page.append(record)
            elif isinstance(record, TopicCreated):
                await self._add_records(page)
                page = []
                await self._create(image.topics[record.topic_id], target, factor)
        await self._add_records(page)
        return last

    async def _add_records(self, records: list[MetadataRecord]) -> None:
        encoded = ((encode_metadata_record(record), 0) for record in records)
        for page, _ in _packed(encoded, _PAGE_BYTES):
            await self._step(RestoreStep.ADD, page)

    async def _create(self, topic: TopicImage, target: ClusterImage, factor: int | None) -> None:
        if topic.topic_id in target.topics:
            return
        self._progress.show(f"creating {topic.name}")
        had = topic.replication_factor
        was_default = had == min(REPLICATION_FACTOR_AIM, len(self._backup.image.nodes))
        if topic.internal or (was_default and not factor):
            factor = target.topics[TopicId(self._backup.backup_id)].replication_factor
        factor = factor or min(had, len(target.nodes))
        config = topic.config
        if int(config.get(MIN_ISR, 1)) > factor:
            config[MIN_ISR] = str(factor)
            self._progress.say(f"{topic.name}: {MIN_ISR} is lowered to {factor}, its replicas here")
        request = pb.RestoreTopicRequest(
            backup_id=self._backup.backup_id,
            topic_id=topic.topic_id,
            name=topic.name,
            partitions=len(topic.partitions),
            replication_factor=factor,
            config=config,
        )
        # Any client that looks for its group creates the groups' topic.
        with contextlib.suppress(TopicExistsError) if topic.internal else contextlib.nullcontext():
            await self._calls.anywhere(methods.RESTORE_TOPIC, request)

    # --- logs --------------------------------------------------------------------------------

    async def _restore_log(self, topic: TopicImage, partition: int) -> None:
        name = log_name(topic.topic_id, partition)
        log = self._backup.logs[name]
        if not log.end_offset:
            return
        where = pb.RestoreLogRequest(
            backup_id=self._backup.backup_id,
            topic_id=self._calls.image.topic_named(topic.name).topic_id,
            partition=partition,
        )
        await self._fill(where, partial(self._offsets if topic.internal else self._batches, name))
        if log.start_offset and not topic.internal:
            await self._write(where, start_offset=log.start_offset)

    async def _fill(self, where: pb.RestoreLogRequest, source: _Source) -> None:
        """A change of leader may cut what was sent. The answer says where to go on."""
        for _ in range(_SETBACKS_MAX):
            for batches, end in _packed(source(await self._write(where)), WRITE_BYTES):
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
        # Of the whole log, because a transaction's marker may be any distance ahead.
        outcomes = Outcomes(
            self._folder.batches(name, log.chunks if log.has_transactions else ()),
            frozenset(log.late_markers),
        )
        chunks = (chunk for chunk in log.chunks if chunk.end_offset > needed_from)
        for header, batch in self._folder.batches(name, chunks):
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

    def _offsets(self, name: str, end: int) -> Iterator[tuple[bytes, int]]:
        """The offsets of groups, as if committed now. Members and epochs are the old cluster's."""
        now_ms = round(self._calls.clock.wall_ms())
        offsets: dict[RecordKey, OffsetCommitted] = {}
        for _, batch in self._folder.batches(name, self._backup.logs[name].chunks):
            self._progress.add(len(batch))
            for stored in decode_batch(batch):
                record = GROUP_RECORDS.decode(stored.key, stored.value)
                if isinstance(record, OffsetCommitted):
                    offsets[key_of(record)] = record
                elif isinstance(record, Forgotten):
                    offsets.pop(record.key, None)
        renewed = (
            replace(each, leader_epoch=-1, member_epoch=-1, sequence=0, commit_ms=now_ms)
            for each in offsets.values()
        )
        for batch in encode_decision(GROUP_RECORDS, renewed, now_ms) if offsets else ():
            base_offset, end = end, end + read_header(batch).records_count
            yield stamp(batch, base_offset, 0), end


def _empty_batches(offset: int, end: int) -> Iterator[tuple[bytes, int]]:
    for base_offset in range(offset, end, BATCH_RECORDS_MAX):
        next_offset = min(base_offset + BATCH_RECORDS_MAX, end)
        yield empty_batch(base_offset, next_offset, 0), next_offset


def _packed(
    items: Iterable[tuple[bytes, int]], bytes_max: int
) -> Iterator[tuple[list[bytes], int]]:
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

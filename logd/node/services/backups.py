"""Reading a cluster for a backup, and restoring one. Only super users do either."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import Final, NamedTuple

from logd_wire.commit_metadata import METADATA_BYTES_MAX
from logd_wire.errors import InvalidRequestError, LogdError
from logd_wire.limits import BATCH_BYTES_MAX, MIB

from logd.groups import Commit, OffsetToCommit
from logd.groups.mirrored import COPIED, MirrorOffsets, MirrorStep, OffsetsHere
from logd.metadata import ClusterImage, CreateTopic
from logd.metadata.restore import Restore, RestoreStep, check_restoring
from logd.metadata.topology import SetOriginals
from logd.model.access import NO_SECRET
from logd.model.ids import ID_BYTES, TopicId, TopicPartitionId, format_id
from logd.model.mirror_source import MIRROR_ID, not_mirrored
from logd.model.names import GROUP_TOPIC, check_group_id
from logd.model.originals import Original
from logd.model.restore_source import RESTORE_SOURCE, RestoreSource
from logd.model.tier_settings import is_tiered
from logd.model.topic_config import canonical_topic_config
from logd.node import limits
from logd.node.access import Access
from logd.node.audit import Audit
from logd.node.broker import Broker
from logd.node.caller import Caller
from logd.node.checks import (
    INT32_MAX,
    INT64_MAX,
    check_count,
    check_partition,
    check_range,
    check_topic_id,
)
from logd.node.services.batch_parts import BatchParts
from logd.runtime.partitions.log_copies import LogPart
from logd.runtime.ports import Clock
from logd.runtime.quorum.levels import wait_for_metadata
from logd.runtime.replicas.partition import Partition

READ_BYTES_MAX: Final = 4 * MIB
_READ: Final = "read a backup or the state of a mirror"
_RESTORE: Final = "restore a backup or run a mirror"


class LogWrite(NamedTuple):
    """The fields of `RestoreLogRequest` that say what to write."""

    batches: bytes
    start_offset: int
    more: bool
    position: int
    freeze: bool = False
    base_offset: int = 0


class BackupService:
    """A backup has every record and the verifiers of all passwords, so no rule grants it."""

    def __init__(self, broker: Broker, access: Access, audit: Audit, clock: Clock) -> None:
        self._broker = broker
        self._access = access
        self._audit = audit
        self._clock = clock
        self._parts = BatchParts()

    async def read_metadata(self, caller: Caller) -> ClusterImage:
        """The image with every change that was answered before, without the cluster's secret."""
        self._access.check_backup(caller, _READ)
        await wait_for_metadata(self._broker)
        self._audit.read(caller, "read the metadata for a backup or a restore, with all users")
        image = self._broker.image
        return replace(image, access=replace(image.access, secret=NO_SECRET))

    async def set_originals(self, caller: Caller, originals: tuple[Original, ...]) -> None:
        """They may hold passwords, so only `read_metadata` returns them."""
        self._access.check_backup(caller, "import definitions")
        command = SetOriginals(originals, self._broker.random_bytes(ID_BYTES))
        if (await self._broker.submit(command)).changed:
            self._audit.changed(caller, "changed the originals of imported definitions")

    async def read_log(
        self, caller: Caller, topic_id: bytes, partition: int, offset: int, bytes_max: int
    ) -> LogPart:
        self._access.check_backup(caller, _READ)
        check_range("offset", offset, 0, INT64_MAX)
        check_range("bytes_max", bytes_max, 0, READ_BYTES_MAX)
        return await self._broker.copies.read(self._find(topic_id, partition), offset, bytes_max)

    async def restore_metadata(self, caller: Caller, command: Restore, *, needs_tier: bool) -> None:
        self._access.check_backup(caller, _RESTORE)
        if needs_tier:
            await self._broker.tier.check_may_upload()
        if (await self._broker.submit(command)).changed:
            what = {
                RestoreStep.BEGIN: "began to restore",
                RestoreStep.ADD: "added users, rules, schemas, exchanges or bindings of",
                RestoreStep.FINISH: "finished restoring",
                RestoreStep.SERVE: f"finished restoring topic {format_id(command.source_id)} from",
            }[command.step]
            self._audit.changed(caller, f"{what} backup {format_id(command.backup_id)}")

    async def restore_topic(self, caller: Caller, backup_id: bytes, topic: CreateTopic) -> None:
        self._access.check_backup(caller, _RESTORE)
        check_topic_id(topic.topic_id)
        check_range("leader_epoch", topic.leader_epoch, 0, INT32_MAX // 2)
        if RESTORE_SOURCE.name in topic.config:
            if is_tiered(dict(canonical_topic_config(topic.config))):
                await self._broker.tier.check_may_upload()
            await self._create_marked(caller, topic)
            return
        if backup_id not in self._broker.image.topics:
            # Another node may have begun the restore a moment ago.
            await wait_for_metadata(self._broker)
        check_restoring(self._broker.image, backup_id)
        await self._broker.submit(replace(topic, internal=topic.name == GROUP_TOPIC))

    async def _create_marked(self, caller: Caller, topic: CreateTopic) -> None:
        source = RestoreSource.parse(topic.config[RESTORE_SOURCE.name])
        if self._broker.image.is_restoring:
            raise InvalidRequestError(
                "this whole cluster is being restored", hint="finish that restore first"
            )
        what = f"topic {topic.name} ({format_id(topic.topic_id)})"
        with self._audit.changing(caller, f"began to restore {what} from backup {source.number}"):
            await self._broker.submit(topic)

    async def restore_offsets(
        self,
        caller: Caller,
        backup_id: bytes,
        group_id: str,
        offsets: tuple[OffsetToCommit, ...],
        *,
        copied: bool = False,
        is_share: bool = False,
    ) -> None:
        self._access.check_backup(caller, _RESTORE)
        check_group_id(group_id)
        check_count("offsets", len(offsets), limits.GROUP_PARTITIONS_MAX)
        image = self._broker.image
        for each in offsets:
            image.topic(each.topic_id).partition(each.partition)
            check_restoring(image, backup_id, each.topic_id)
        commit = Commit(group_id, "", -1, offsets, sequence=COPIED if copied else 0)
        await self._broker.groups.restore_offsets(commit, is_share=is_share)

    async def mirror_offsets(self, caller: Caller, request: MirrorOffsets) -> OffsetsHere:
        self._access.check_backup(caller, "mirror topics")
        check_group_id(request.group_id)
        check_topic_id(request.topic_id)
        check_count("offsets", len(request.offsets), limits.GROUP_PARTITIONS_MAX)
        topic = self._broker.image.topic(request.topic_id)
        if request.step is not MirrorStep.REPAIR:
            check_restoring(self._broker.image, MIRROR_ID, request.topic_id)
        for each in request.offsets:
            topic.partition(each.partition)
            check_range("offset", each.offset, 0, INT64_MAX)
            check_count("bytes of metadata", len(each.metadata.encode()), METADATA_BYTES_MAX)
        return await self._broker.groups.mirror_offsets(request)

    async def restore_log(
        self,
        caller: Caller,
        backup_id: bytes,
        key: TopicPartitionId,
        write: LogWrite,
    ) -> int:
        """Returns the committed end of the log."""
        self._access.check_backup(caller, _RESTORE)
        check_range("start_offset", write.start_offset, 0, INT64_MAX)
        check_range("position", write.position, 0, BATCH_BYTES_MAX - len(write.batches))
        partition = self._find(key.topic_id, key.partition)
        check = partial(self._check_marked, backup_id, partition)
        check()
        batches = self._joined(key, write) if write.more or write.position else write.batches
        if write.freeze and partition.config.is_restoring and partition.config.queue:
            batches = await self._broker.queues.freezing_batch(partition)
        budget = self._broker.produce_budget(self._access.budget_holder(caller))
        await budget.acquire(len(batches))
        try:
            end_offset = await self._broker.copies.write(partition, batches, check)
        finally:
            budget.release(len(batches))
        if write.start_offset:
            check()
            starts = await self._broker.logs.trim(
                partition.topic, {key.partition: write.start_offset}
            )
            if isinstance(refusal := starts[key.partition], LogdError):
                raise refusal
        return end_offset

    def _check_marked(self, backup_id: bytes, partition: Partition) -> None:
        self._broker.check_writable()
        check_restoring(self._broker.image, backup_id, partition.id.topic_id)
        # Producers are admitted by this flag, so no copied batch can follow one of theirs.
        if backup_id == MIRROR_ID and not partition.config.is_mirrored:
            raise not_mirrored(partition.topic)

    def _joined(self, key: TopicPartitionId, write: LogWrite) -> bytes:
        batch, now_ms = (key, write.base_offset), self._clock.monotonic_ms()
        return self._parts.add(batch, write.position, write.batches, now_ms, more=write.more)

    def _find(self, topic_id: bytes, partition: int) -> Partition:
        check_topic_id(topic_id)
        check_partition(partition)
        return self._broker.find_stored(TopicPartitionId(TopicId(topic_id), partition), -1)

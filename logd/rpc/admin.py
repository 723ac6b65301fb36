"""Administration of topics, and what a node tells about its configuration."""

from __future__ import annotations

import contextlib
from collections.abc import Iterable
from functools import lru_cache
from typing import Final

from logd_proto.v1 import admin_pb2
from logd_wire.errors import (
    LogdError,
    UnknownTopicError,
)
from logd_wire.joined import field_of
from logd_wire.limits import TOPIC_NAME_CHARACTERS_MAX

from logd.metadata.image import TopicImage
from logd.metadata.records import PartitionImage
from logd.model.node_settings import setting_named
from logd.model.topic_config import (
    TopicConfigEntry,
    durability_in_words,
)
from logd.node.caller import Caller
from logd.node.incidents import presentable
from logd.node.services.topics import Move
from logd.rpc.api import Serialized
from logd.rpc.edge import Edge
from logd.rpc.errors import to_proto
from logd.runtime.compaction.cleaner import CompactionOutcome

DESCRIBE: Final = "/logd.v1.Admin/DescribeTopics"
TRIM: Final = "/logd.v1.Admin/TrimTopic"
COMPACT: Final = "/logd.v1.Admin/CompactTopic"
REASSIGN: Final = "/logd.v1.Admin/ReassignPartitions"


class AdminHandlers:
    """The calls of this family."""

    def __init__(self, edge: Edge) -> None:
        self._topics = edge.services.topics
        self._cluster = edge.services.cluster

    async def create_topic(
        self, request: admin_pb2.CreateTopicRequest, caller: Caller
    ) -> admin_pb2.CreateTopicResponse:
        """Create one topic, or only check that it could be."""
        topic = await self._topics.create(
            caller,
            request.name,
            partitions=request.partitions,
            replication_factor=request.replication_factor,
            config=dict(request.config),
            validate_only=request.validate_only,
            topic_id=request.topic_id,
            assignment=[(each.partition, each.replicas) for each in request.assignment],
        )
        described = await self._changed(caller, topic, request.validate_only)
        return admin_pb2.CreateTopicResponse(topic=described)

    async def delete_topic(
        self, request: admin_pb2.DeleteTopicRequest, caller: Caller
    ) -> admin_pb2.DeleteTopicResponse:
        """Delete one topic."""
        topic_id = await self._topics.delete(caller, request.name, request_id=request.request_id)
        return admin_pb2.DeleteTopicResponse(topic_id=topic_id)

    async def alter_topic(
        self, request: admin_pb2.AlterTopicRequest, caller: Caller
    ) -> admin_pb2.AlterTopicResponse:
        """Change configuration or add partitions, all or nothing."""
        topic = await self._topics.alter(
            caller,
            request.name,
            set_config=dict(request.set_config),
            delete_config=list(request.delete_config),
            partitions=request.partitions,
            validate_only=request.validate_only,
            request_id=request.request_id,
            assignment=[(each.partition, each.replicas) for each in request.assignment],
        )
        described = await self._changed(caller, topic, request.validate_only)
        return admin_pb2.AlterTopicResponse(topic=described)

    async def describe_topics(
        self, request: admin_pb2.DescribeTopicsRequest, caller: Caller
    ) -> Serialized:
        """Describe the named topics in the order asked, or all by name."""
        names = self._topics.names(caller, request.names, internal=request.include_internal)
        kind = admin_pb2.DescribeTopicsResponse
        parts: list[bytes] = []
        async for name in names:
            topic = await self._described(name, caller, request)
            parts += field_of(kind.TOPICS_FIELD_NUMBER, topic.SerializeToString())
        return Serialized(kind, parts)

    async def trim_topic(
        self, request: admin_pb2.TrimTopicRequest, caller: Caller
    ) -> admin_pb2.TrimTopicResponse:
        """Trim prefixes, each partition on its own."""
        before = [(wanted.partition, wanted.before_offset) for wanted in request.partitions]
        results = await self._topics.trim(caller, request.name, before)
        return admin_pb2.TrimTopicResponse(
            partitions=[_trimmed(number, results[number]) for number, _ in before]
        )

    async def compact_topic(
        self, request: admin_pb2.CompactTopicRequest, caller: Caller
    ) -> admin_pb2.CompactTopicResponse:
        """Compact partitions, each on its own."""
        outcomes = await self._topics.compact(
            caller, request.name, request.partitions, now=request.now, wait_ms=request.wait_ms
        )
        return admin_pb2.CompactTopicResponse(
            partitions=[_compacted(number, outcome) for number, outcome in outcomes.items()]
        )

    async def repair_partition(
        self, request: admin_pb2.RepairPartitionRequest, caller: Caller
    ) -> admin_pb2.RepairPartitionResponse:
        """Repair a partition from its other replicas."""
        give_up = [(span.start_offset, span.end_offset) for span in request.give_up]
        outcome = await self._topics.repair(caller, request.name, request.partition, give_up)
        lost, given_up = (
            [admin_pb2.OffsetSpan(start_offset=start, end_offset=end) for start, end in spans]
            for spans in (outcome.lost, outcome.given_up)
        )
        return admin_pb2.RepairPartitionResponse(
            lost=lost, given_up=given_up, obstacle=outcome.obstacle
        )

    async def transfer_leader(
        self, request: admin_pb2.TransferLeaderRequest, caller: Caller
    ) -> admin_pb2.TransferLeaderResponse:
        """Let another in-sync replica lead a partition."""
        state = await self._topics.transfer_leader(
            caller, request.name, request.partition, request.node_id, request_id=request.request_id
        )
        return admin_pb2.TransferLeaderResponse(partition=_placed(state))

    async def reassign_partitions(
        self, request: admin_pb2.ReassignPartitionsRequest, caller: Caller
    ) -> admin_pb2.ReassignPartitionsResponse:
        """Move replicas, each partition on its own."""
        moves = [
            Move(wanted.name, wanted.partition, wanted.replicas, wanted.request_id)
            for wanted in request.partitions
        ]
        results = await self._topics.reassign(caller, moves)
        return admin_pb2.ReassignPartitionsResponse(partitions=map(_reassigned, moves, results))

    async def describe_config(
        self, _request: admin_pb2.DescribeConfigRequest, caller: Caller
    ) -> admin_pb2.DescribeConfigResponse:
        """This node's configuration."""
        entries = []
        for name, value, source in self._cluster.settings(caller):
            setting = setting_named(name)
            entries.append(
                admin_pb2.ConfigEntry(
                    name=name,
                    value=value,
                    source=source,
                    dynamic=setting is not None and setting.dynamic,
                    doc="" if setting is None else setting.doc,
                )
            )
        return admin_pb2.DescribeConfigResponse(entries=entries)

    async def _described(
        self, name: str, caller: Caller, request: admin_pb2.DescribeTopicsRequest
    ) -> admin_pb2.TopicDescription:
        try:
            topic = self._topics.describe(caller, name)
            if request.without_partitions:
                return self._with_config(caller, topic, (), brief=request.brief)
            described = await self._description(caller, topic, brief=request.brief)
            if request.copies:
                async for partition, node_id, stats in self._topics.copies_of(topic):
                    described.partitions[partition].copies.add(node_id=node_id, **stats._asdict())
            return described
        except Exception as error:
            failure = to_proto(presentable(error, DESCRIBE))
            return admin_pb2.TopicDescription(error=failure, name=name[:TOPIC_NAME_CHARACTERS_MAX])

    async def _changed(
        self, caller: Caller, topic: TopicImage, validate_only: bool
    ) -> admin_pb2.TopicDescription:
        """A topic just changed; of one that was only planned, or that somebody else has deleted or
        leads since, no partition can be measured."""
        if not topic.partitions:
            # Asked for before, and deleted since: there is nothing else to tell.
            return admin_pb2.TopicDescription(name=topic.name, topic_id=topic.topic_id)
        if not validate_only:
            # The change holds, whatever else can be said of the topic.
            with contextlib.suppress(UnknownTopicError):
                return await self._description(caller, topic)
        partitions = [_placed(state) for state in topic.partitions]
        return self._with_config(caller, topic, partitions)

    async def _description(
        self, caller: Caller, topic: TopicImage, *, brief: bool = False
    ) -> admin_pb2.TopicDescription:
        description = self._with_config(caller, topic, (), brief=brief)
        async for state, stats in self._topics.partitions_of(topic):
            description.partitions.append(_placed(state))
            described = description.partitions[-1]
            if stats is None:
                # Asked from its leader, by whoever wants to know.
                described.start_offset = described.end_offset = -1
                continue
            described.start_offset = stats.start_offset
            described.end_offset = stats.end_offset
            described.size_bytes = stats.size_bytes
            described.segments = stats.segments
            described.damage.extend(str(damage) for damage in stats.damage)
            if stats.tier is not None:
                described.tier.CopyFrom(admin_pb2.TierDescription(**stats.tier._asdict()))
            described.retention = stats.retention
            described.compaction = stats.compaction
            described.progress.extend(
                admin_pb2.ReplicaProgress(
                    node_id=each.node_id,
                    end_offset=each.end_offset,
                    records_left=each.records_left,
                    bytes_left=each.bytes_left,
                )
                for each in stats.progress
            )
        return description

    def _with_config(
        self,
        caller: Caller,
        topic: TopicImage,
        partitions: Iterable[admin_pb2.PartitionDescription],
        *,
        brief: bool = False,
    ) -> admin_pb2.TopicDescription:
        settings = self._topics.settings_of(caller, topic) if topic.config or not brief else ()
        durability = ""
        if brief:
            settings = [entry for entry in settings if entry.source in ("topic", "policy")]
        elif settings:
            durability = durability_in_words(
                self._topics.config_of(topic), topic.replication_factor
            )
        return admin_pb2.TopicDescription(
            name=topic.name,
            topic_id=topic.topic_id,
            internal=topic.internal,
            partitions=partitions,
            config=map(_entry, settings),
            durability=durability,
            queue_name=self._topics.queue_name_of(topic),
        )


#: The same few entries, mostly defaults, describe most topics. The message takes copies.
@lru_cache(maxsize=1_024)
def _entry(entry: TopicConfigEntry) -> admin_pb2.ConfigEntry:
    return admin_pb2.ConfigEntry(**entry._asdict())


def _placed(state: PartitionImage) -> admin_pb2.PartitionDescription:
    return admin_pb2.PartitionDescription(
        partition=state.partition,
        leader_id=state.leader_id,
        leader_epoch=state.leader_epoch,
        replicas=state.replicas,
        isr=state.isr,
        # Who may lead once it is back.
        eligible=state.eligible or [end.node_id for end in state.cut_short],
        partition_epoch=state.partition_epoch,
        adding=state.adding,
        target=state.target,
        damaged=state.damaged,
    )


def _trimmed(partition: int, result: int | LogdError) -> admin_pb2.TrimmedPartition:
    if isinstance(result, LogdError):
        failure = to_proto(presentable(result, TRIM))
        return admin_pb2.TrimmedPartition(error=failure, partition=partition, start_offset=-1)
    return admin_pb2.TrimmedPartition(partition=partition, start_offset=result)


def _compacted(
    partition: int, outcome: CompactionOutcome | LogdError
) -> admin_pb2.CompactedPartition:
    if isinstance(outcome, LogdError):
        failure = to_proto(presentable(outcome, COMPACT))
        return admin_pb2.CompactedPartition(error=failure, partition=partition, done=True)
    return admin_pb2.CompactedPartition(
        partition=partition,
        bytes_before=outcome.bytes_before,
        bytes_after=outcome.bytes_after,
        records_before=outcome.records_before,
        records_after=outcome.records_after,
        outcome=outcome.words,
        done=outcome.done,
    )


def _reassigned(move: Move, result: PartitionImage | Exception) -> admin_pb2.ReassignedPartition:
    name = move.name[:TOPIC_NAME_CHARACTERS_MAX]
    if isinstance(result, Exception):
        failure = to_proto(presentable(result, REASSIGN))
        return admin_pb2.ReassignedPartition(error=failure, name=name)
    return admin_pb2.ReassignedPartition(name=name, partition=_placed(result))

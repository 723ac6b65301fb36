"""Finding, describing and administering topics."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncIterator, Mapping, Sequence
from typing import Final, NamedTuple

from logd_wire.errors import (
    ErrorCode,
    InvalidConfigError,
    InvalidRequestError,
    LogdError,
    NotLeaderError,
    OutcomeUnknownError,
    UnknownTopicError,
    error_for,
)
from logd_wire.limits import PARTITIONS_PER_TOPIC_MAX

from logd.metadata import (
    MetadataSettings,
    PartitionImage,
    ReassignPartition,
    TopicImage,
    TransferLeader,
)
from logd.metadata.commands import (
    AddAssignedPartitions,
    AlterTopic,
    CreateAssignedTopic,
    CreateTopic,
    PartitionReplicas,
)
from logd.model.access import Operation, Resource
from logd.model.compression import COMPRESSION_TYPE, unmet_compression
from logd.model.ids import (
    ID_BYTES,
    NodeId,
    TopicId,
    TopicPartitionId,
)
from logd.model.ignored_settings import unmet_settings
from logd.model.mirror_source import being_mirrored
from logd.model.protection import ProtectedError
from logd.model.queue_config import DEAD_LETTER_EXCHANGE, DEAD_LETTER_KEY, QUEUE_KIND
from logd.model.setting_origins import restored_settings, with_origins
from logd.model.topic_config import (
    TopicConfig,
    TopicConfigEntry,
    topic_config_entries,
    without_repeated_codec,
)
from logd.node import limits
from logd.node.access import Access
from logd.node.audit import Audit, listed, settings_changes
from logd.node.broker import Broker
from logd.node.caller import Caller
from logd.node.checks import (
    INT32_MAX,
    INT64_MAX,
    check_count,
    check_drawn_id,
    check_name,
    check_partition,
    check_range,
)
from logd.node.client_warnings import Warnings
from logd.node.log_maintenance import CopyStats
from logd.node.services.cluster import ClusterView
from logd.node.services.new_names import authorized_name
from logd.node.services.new_partitions import wait_for_other_nodes
from logd.node.services.protection import check_may_destroy
from logd.node.services.tier import check_same_tier
from logd.node.services.topic_checks import (
    Assigned,
    check_config,
    check_partitions,
    check_replication_factor,
    checked_assignment,
)
from logd.node.services.topic_finder import FoundTopic, TopicFinder
from logd.node.services.topology_rights import check_queue_settings
from logd.runtime.compaction.cleaner import CompactionOutcome
from logd.runtime.pacing import Pacer
from logd.runtime.partitions.partition_stats import PartitionStats
from logd.runtime.ports import Clock
from logd.runtime.repair.repairs import GIVEN_UP_MAX, RepairOutcome

#: Partitions that are described without a pause: all other requests wait.
DESCRIBED_AT_ONCE: Final = 50
_DEAD_LETTERS: Final[tuple[str, ...]] = (DEAD_LETTER_EXCHANGE, DEAD_LETTER_KEY)


class Move(NamedTuple):
    """New replicas for one partition; none cancels its reassignment."""

    name: str
    partition: int
    replicas: Sequence[int]
    request_id: bytes = b""


class TopicService:
    """Operations on topics. A `request_id` or `topic_id` drawn by the client makes a retry safe."""

    def __init__(self, broker: Broker, access: Access, audit: Audit, clock: Clock) -> None:
        self._audit = audit
        self._broker = broker
        self._access = access
        self._clock = clock
        self._finder = TopicFinder(broker, access, clock)
        self._warn = Warnings(logging.getLogger("logd.node"), clock)

    # --- finding -----------------------------------------------------------------------------

    async def metadata(
        self,
        caller: Caller,
        names: Sequence[str],
        ids: Sequence[bytes] = (),
        *,
        all_topics: bool = False,
        auto_create: bool = False,
    ) -> tuple[ClusterView, Sequence[FoundTopic]]:
        """The cluster and the topics in the order asked, all as of one moment."""
        self._access.check_login(caller)
        check_count("topics", len(names) + len(ids), limits.TOPICS_MAX)
        if all_topics and (names or ids):
            raise InvalidRequestError(
                "all_topics is set, and topics are named", hint="ask for one or the other"
            )
        if all_topics:
            return ClusterView.of(self._broker), await self._finder.visible(caller)
        return await self._finder.find(caller, [*names, *ids], auto_create)

    async def names(
        self, caller: Caller, asked: Sequence[str], *, internal: bool
    ) -> AsyncIterator[str]:
        """The names to describe: those asked for, or else all. Other requests run between them."""
        check_count("topics", len(asked), limits.TOPICS_MAX)
        self._access.check_login(caller)
        names = asked or (
            name
            for name, topic in await self._finder.visible(caller, restoring=True)
            if internal or not topic.internal
        )
        async for name in Pacer(self._clock, 1).each(names):
            yield name

    def describe(self, caller: Caller, name_or_id: str | bytes) -> TopicImage:
        return self._access.topic(caller, Operation.DESCRIBE, name_or_id)

    def settings(self, caller: Caller, name: str) -> Sequence[TopicConfigEntry]:
        return self.settings_of(
            caller, self._access.topic(caller, Operation.DESCRIBE_CONFIGS, name)
        )

    # --- changing ----------------------------------------------------------------------------

    async def create(
        self,
        caller: Caller,
        name: str,
        *,
        partitions: int,
        replication_factor: int,
        config: Mapping[str, str],
        validate_only: bool = False,
        topic_id: bytes = b"",
        assignment: Assigned = (),
    ) -> TopicImage:
        """Create a topic; zeros mean the node's defaults. An assignment replaces both numbers."""
        name = authorized_name(self._broker, self._access, caller, name, config)
        if assignment and (partitions > 0 or replication_factor > 0):
            raise InvalidRequestError(
                "a replica assignment sets the numbers of partitions and replicas",
                hint="give either the assignment or the numbers",
            )
        most = self._broker.config.limits.partitions_per_topic
        check_partitions(len(assignment) or partitions, most)
        check_replication_factor(replication_factor)
        check_config(config)
        check_queue_settings(self._access, caller, name, config)
        check_drawn_id("topic_id", topic_id)
        await check_same_tier(self._broker, config, {})
        sent = dict(config)
        given = "".join(f", {setting}={value}" for setting, value in config.items())
        with self._audit.changing(caller, "" if validate_only else f"created topic {name}{given}"):
            if assignment:
                drawn = TopicId(topic_id or self._broker.random_bytes(ID_BYTES))
                creation = CreateTopic(drawn, name, config=sent, validate_only=validate_only)
                command = CreateAssignedTopic(creation, await self._checked(assignment))
                topic = await self._broker.submit(command)
            else:
                topic = await self._broker.topics.create_topic(
                    name,
                    partitions=partitions,
                    replication_factor=replication_factor or -1,
                    config=sent,
                    validate_only=validate_only,
                    topic_id=topic_id,
                )
        self._warn_of_unmet(topic, config)
        return topic

    async def wait_until_open(self) -> None:
        """Give the other nodes a moment to open the partitions that a request has created."""
        await wait_for_other_nodes(self._broker)

    async def _checked(self, assignment: Assigned) -> tuple[PartitionReplicas, ...]:
        """A long assignment is read and decided in different steps of the loop."""
        checked = checked_assignment(assignment)
        await Pacer(self._clock).count(len(checked))
        return checked

    def _warn_of_unmet(self, topic: TopicImage, given: Mapping[str, str]) -> None:
        unmet = dict(unmet_settings(given))
        if text := unmet_compression(given, topic.config):
            unmet[COMPRESSION_TYPE.name] = text
        for setting, text in unmet.items():
            self._warn.once(f"topic {topic.name[:64]!a}: {text}", setting)

    async def delete(self, caller: Caller, name: str, *, request_id: bytes = b"") -> TopicId:
        """Delete a topic; returns its id."""
        self._access.check_topic(caller, Operation.DELETE, name)
        check_drawn_id("request_id", request_id)
        return await self._delete(caller, name, request_id=request_id)

    async def delete_by_id(self, caller: Caller, topic_id: bytes) -> str:
        """Delete a topic; returns its name."""
        name = self._access.topic(caller, Operation.DELETE, topic_id).name
        await self._delete(caller, name, topic_id=topic_id)
        return name

    async def _delete(self, caller: Caller, name: str, **ids: bytes) -> TopicId:
        with self._audit.changing(caller, f"deleted topic {name}"):
            try:
                return await self._broker.topics.delete_topic(name, **ids)
            except InvalidConfigError as error:
                # The refusal of a controller on another node arrives as its base class.
                raise ProtectedError(error.message, hint=error.hint) from None

    async def grow(
        self,
        caller: Caller,
        name: str,
        total: int,
        *,
        validate_only: bool,
        assignment: Assigned = (),
    ) -> None:
        """Add partitions. Unlike `alter`, this refuses a total that adds none."""
        self._access.check_topic(caller, Operation.ALTER, name)
        present = len((await self._as_decided(name)).partitions)
        if total <= present:
            raise error_for(
                ErrorCode.INVALID_PARTITIONS,
                f"topic {name} cannot grow from {present} to {total} partitions",
                hint=f"ask for more than {present} in total",
            )
        await self.alter(
            caller,
            name,
            set_config={},
            delete_config=(),
            partitions=total,
            assignment=assignment,
            validate_only=validate_only,
        )

    async def _as_decided(self, name: str) -> TopicImage:
        """The topic as the controller has it; this node's image may be older."""
        return await self._broker.topics.alter_topic(
            name, set_config={}, delete_config=(), validate_only=True
        )

    async def alter(
        self,
        caller: Caller,
        name: str,
        *,
        set_config: Mapping[str, str],
        delete_config: Sequence[str],
        partitions: int = 0,
        validate_only: bool = False,
        request_id: bytes = b"",
        about_settings: bool = False,
        assignment: Assigned = (),
    ) -> TopicImage:
        """Change settings and add partitions, all or nothing.

        A request that changes nothing needs ALTER, or ALTER_CONFIGS if it is `about_settings`.
        An `assignment` has the nodes of the new partitions, and gives the total if that is missing.
        """
        if assignment and partitions <= 0:
            partitions = max(number for number, _ in assignment) + 1
        about_settings = about_settings or bool(set_config or delete_config)
        if about_settings:
            self._access.check_topic(caller, Operation.ALTER_CONFIGS, name)
        if QUEUE_KIND in set_config or QUEUE_KIND in delete_config:
            # The kind decides whether permissions in a virtual host reach the jobs.
            self._access.check_topic(caller, Operation.READ, name)
            self._access.check_topic(caller, Operation.WRITE, name)
        if partitions or not about_settings:
            self._access.check_topic(caller, Operation.ALTER, name)
        check_partitions(partitions, self._broker.config.limits.partitions_per_topic)
        check_config(set_config)
        check_config(dict.fromkeys(delete_config, ""))
        if both := set(set_config) & set(delete_config):
            raise InvalidRequestError(
                f"{min(both)} is both set and given back to its default", hint="ask for one of them"
            )
        check_drawn_id("request_id", request_id)
        image = self._broker.image
        if queue := image.topology.queue_named(image.declared_name(name)):
            set_config = {**set_config, **restored_settings(queue, delete_config)}
            delete_config = [each for each in delete_config if each not in set_config]
        if not {*set_config, *delete_config}.isdisjoint(_DEAD_LETTERS):
            set_config, delete_config = await self._with_dead_letters(
                caller, name, set_config, delete_config
            )
        await check_same_tier(self._broker, set_config, self._stored_config(name))
        sent, deleted = dict(set_config), tuple(delete_config)
        changes = settings_changes(self._stored_config(name), set_config, delete_config)
        if partitions:
            changes.append(f"{partitions} partitions")
        what = f"altered topic {name}: {', '.join(changes) or listed(delete_config)}"
        with self._audit.changing(caller, "" if validate_only else what):
            if assignment:
                drawn = request_id or self._broker.random_bytes(ID_BYTES)
                change = AlterTopic(name, sent, deleted, partitions, validate_only, drawn)
                command = AddAssignedPartitions(change, await self._checked(assignment))
                topic = await self._broker.submit(command)
            else:
                topic = await self._broker.topics.alter_topic(
                    name,
                    set_config=sent,
                    delete_config=deleted,
                    partitions=partitions,
                    validate_only=validate_only,
                    request_id=request_id,
                )
        self._warn_of_unmet(topic, set_config)
        return topic

    def replacing(
        self, caller: Caller, name: str, given: Mapping[str, str], deleted: Sequence[str]
    ) -> dict[str, str]:
        """The `set_config` of a request that replaces all settings with those `given`."""
        self._access.check_topic(caller, Operation.ALTER_CONFIGS, name)
        image = self._broker.image
        if name not in image.topic_ids:
            return dict(given)
        topic = image.topic_named(name)
        settings = MetadataSettings(topic_defaults=self._broker.config.topic_defaults)
        stored, agreed = topic.config, settings.agreed_defaults(topic.replication_factor)
        # The controller stores the agreed defaults again, so leaving them out changes nothing.
        removed = [each for each in deleted if stored.get(each) != agreed.get(each)]
        return without_repeated_codec(given, removed, stored)

    def _stored_config(self, name: str) -> Mapping[str, str]:
        try:
            return self._broker.image.topic_named(name).config
        except UnknownTopicError:
            return {}

    async def _with_dead_letters(
        self, caller: Caller, name: str, set_config: Mapping[str, str], delete_config: Sequence[str]
    ) -> tuple[Mapping[str, str], Sequence[str]]:
        """Authorize exchange and key as a pair, and write both: no other change can split it."""
        before = (await self._as_decided(name)).config
        after = {**before, **set_config}
        pair = {key: after[key] for key in _DEAD_LETTERS if key in after.keys() - delete_config}
        check_queue_settings(self._access, caller, name, pair)
        unset = [key for key in _DEAD_LETTERS if key not in pair and key not in delete_config]
        return {**set_config, **pair}, [*delete_config, *unset]

    async def trim(
        self, caller: Caller, name: str, before: Sequence[tuple[int, int]]
    ) -> dict[int, int | LogdError]:
        """Drop records below each (partition, offset); returns start offsets by partition."""
        topic = self._access.topic(caller, Operation.DELETE, name)
        if topic.mirror_source:
            raise being_mirrored(topic.name)
        check_count("partitions", len(before), PARTITIONS_PER_TOPIC_MAX)
        offsets: dict[int, int] = {}
        for partition, offset in before:
            check_partition(partition)
            check_range("before_offset", offset, -1, INT64_MAX)
            if partition in offsets:
                raise InvalidRequestError(f"partition {partition} is named twice")
            offsets[partition] = offset
        if not offsets:
            raise InvalidRequestError("no partitions", hint="name the partitions to trim")
        with self._audit.changing(caller, _trimmed(name, offsets)) as change:
            await check_may_destroy(self._broker, topic.topic_id, "trimmed")
            # The name may belong to a new topic after that wait.
            self._broker.image.topic(topic.topic_id)
            starts = await self._broker.logs.trim(name, offsets)
            change.what = _trimmed(name, {n: at for n, at in starts.items() if isinstance(at, int)})
        # A trim that fails while it waits for the followers has removed the leader's records.
        in_doubt = (OutcomeUnknownError, NotLeaderError)
        if unsure := {n: offsets[n] for n, at in starts.items() if isinstance(at, in_doubt)}:
            self._audit.changed(caller, f"may have {_trimmed(name, unsure)}")
        return starts

    async def delete_records(
        self, caller: Caller, name: str, before: Sequence[tuple[int, int]]
    ) -> dict[int, int | LogdError]:
        """As `trim`, but InvalidConfigError where cleanup.policy does not let records expire."""
        if not self.config_of(self._access.topic(caller, Operation.DELETE, name)).deletes:
            raise InvalidConfigError(
                f"the cleanup.policy of topic {name} does not include delete",
                hint=f"`logd topic trim {name}` removes records under any policy",
            )
        return await self.trim(caller, name, before)

    async def compact(
        self, caller: Caller, name: str, partitions: Sequence[int], *, now: bool, wait_ms: int
    ) -> dict[int, CompactionOutcome | LogdError]:
        """Compact this node's replicas of the partitions, or of all if none is named."""
        self._access.topic(caller, Operation.ALTER, name)
        check_count("partitions", len(partitions), PARTITIONS_PER_TOPIC_MAX)
        for partition in partitions:
            check_partition(partition)
        if len(set(partitions)) < len(partitions):
            raise InvalidRequestError("a partition is named twice")
        check_range("wait_ms", wait_ms, 0, INT64_MAX)
        wait_ms = min(wait_ms, limits.COMPACT_WAIT_MS_MAX)
        with self._audit.changing(
            caller, f"asked to compact topic {name}", routine=f"compact {name}"
        ):
            return await self._broker.logs.compact(name, partitions, now=now, wait_ms=wait_ms)

    async def repair(
        self, caller: Caller, name: str, partition: int, give_up: Sequence[tuple[int, int]]
    ) -> RepairOutcome:
        """Repair a partition; within each (start, end), give up what no replica has."""
        topic = self._access.topic(caller, Operation.ALTER, name)
        if give_up:
            self._access.topic(caller, Operation.DELETE, name)
        check_partition(partition)
        check_count("ranges", len(give_up), GIVEN_UP_MAX)
        for start, end in give_up:
            check_range("start_offset", start, 0, INT64_MAX - 1)
            check_range("end_offset", end, start + 1, INT64_MAX)
        key = TopicPartitionId(topic.topic_id, partition)
        with self._audit.changing(caller, _given_up(name, partition, give_up)) as change:
            outcome = await self._broker.logs.repair(key, give_up)
            change.what = _given_up(name, partition, outcome.given_up)
        return outcome

    def placement(self, caller: Caller, name: str) -> TopicImage:
        """The topic, for a caller who may move leaders and replicas."""
        self._access.check_cluster(caller, Operation.ALTER)
        check_name(self._broker.image.stored_name(name))
        return self._broker.image.topic_named(name)

    async def transfer_leader(
        self, caller: Caller, name: str, partition: int, node_id: int, *, request_id: bytes = b""
    ) -> PartitionImage:
        """Let another in-sync replica lead a partition."""
        topic = self.placement(caller, name)
        check_partition(partition)
        check_range("node_id", node_id, 0, INT32_MAX)
        check_drawn_id("request_id", request_id)
        command = TransferLeader(topic.topic_id, partition, NodeId(node_id), request_id)
        with self._audit.changing(caller, f"made node {node_id} lead {name}[{partition}]"):
            return await self._broker.submit(command)

    async def reassign(
        self, caller: Caller, moves: Sequence[Move]
    ) -> list[PartitionImage | Exception]:
        """Move replicas; each partition succeeds or fails on its own."""
        check_count("partitions", len(moves), limits.REASSIGNED_PARTITIONS_MAX)
        if not moves:
            raise InvalidRequestError("no partitions", hint="name the partitions to move")
        if len({(move.name, move.partition) for move in moves}) < len(moves):
            raise InvalidRequestError("a partition is named twice")
        return await asyncio.gather(*(self._move(caller, move) for move in moves))

    async def _move(self, caller: Caller, move: Move) -> PartitionImage | Exception:
        try:
            topic = self.placement(caller, move.name)
            check_partition(move.partition)
            check_count("replicas", len(move.replicas), limits.REPLICATION_FACTOR_MAX)
            for node_id in move.replicas:
                check_range("node_id", node_id, 0, INT32_MAX)
            check_drawn_id("request_id", move.request_id)
            replicas = tuple(map(NodeId, move.replicas)) or None
            command = ReassignPartition(topic.topic_id, move.partition, replicas, move.request_id)
            to = f"nodes {listed(replicas)}" if replicas else "its former nodes"
            with self._audit.changing(caller, f"reassigned {move.name}[{move.partition}] to {to}"):
                return await self._broker.submit(command)
        except Exception as error:
            return error

    # --- details of a topic that an authorized operation has returned ------------------------

    def name_of(self, topic_id: TopicId) -> str:
        """The topic's name; empty once it is deleted."""
        topic = self._broker.image.topics.get(topic_id)
        return "" if topic is None else topic.name

    def queue_name_of(self, topic: TopicImage) -> str:
        """The declared name of a queue, unless `topic` has it."""
        shown = self._broker.image.shown_name(topic.name)
        return "" if shown == topic.name else shown

    def config_of(self, topic: TopicImage) -> TopicConfig:
        """The configuration in force."""
        return self._broker.topic_config(topic)

    def settings_of(self, caller: Caller, topic: TopicImage) -> Sequence[TopicConfigEntry]:
        """Each setting with its value and its source; none without DESCRIBE_CONFIGS."""
        if not self._access.may(caller, Operation.DESCRIBE_CONFIGS, Resource.TOPIC, topic.name):
            return ()
        defaults, replicas = self._broker.config.topic_defaults, topic.replication_factor
        entries = topic_config_entries(topic.config, defaults=defaults, replication_factor=replicas)
        queue = self._broker.image.topology.queue_by_id(topic.topic_id)
        return list(with_origins(entries, topic.config, queue)) if queue else entries

    async def partitions_of(
        self, topic: TopicImage
    ) -> AsyncIterator[tuple[PartitionImage, PartitionStats | None]]:
        """Each partition, with sizes and offsets where this node knows them."""
        async for state in Pacer(self._clock, DESCRIBED_AT_ONCE).each(topic.partitions):
            yield state, await self._measured(topic.topic_id, state)

    async def copies_of(self, topic: TopicImage) -> AsyncIterator[tuple[int, NodeId, CopyStats]]:
        """Partition, node and size of each replica on this node."""
        async for state in Pacer(self._clock, DESCRIBED_AT_ONCE).each(topic.partitions):
            stats = await self._broker.logs.describe_copy(topic.topic_id, state.partition)
            if stats is not None:
                yield state.partition, self._broker.identity.node_id, stats

    async def _measured(self, topic_id: TopicId, state: PartitionImage) -> PartitionStats | None:
        """What this node can say of a partition; None: nothing, or nothing yet."""
        if not self._broker.logs.measures(state):
            return None
        try:
            return await self._broker.logs.describe_partition(topic_id, state.partition)
        except NotLeaderError:
            return None


def _trimmed(name: str, starts: Mapping[int, int]) -> str:
    places = listed(f"partition {n} to {'its end' if at < 0 else at}" for n, at in starts.items())
    return places and f"trimmed topic {name}: {places}"


def _given_up(name: str, partition: int, spans: Sequence[tuple[int, int]]) -> str:
    offsets = ", ".join(f"{start} to {end - 1}" for start, end in spans)
    return offsets and f"accepted the loss of offsets {offsets} of {name}-{partition}"

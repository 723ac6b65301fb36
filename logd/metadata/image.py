"""What the metadata log amounts to: an immutable snapshot that anyone may keep and read."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, fields, replace
from functools import cached_property
from itertools import chain, compress
from operator import is_not
from types import MappingProxyType
from typing import Final

from logd_wire.errors import ErrorCode, InvalidRequestError, UnknownTopicError
from logd_wire.limits import NAME_CHARACTERS_MAX

from logd.metadata.erasure_image import ErasureImage
from logd.metadata.permissions import Permissions
from logd.metadata.records import (
    EarlyJobs,
    GroupConfigured,
    NodeRegistered,
    NodeRemoved,
    Overrides,
    PartitionImage,
    RequestDone,
    ThrottleRatesSet,
    TopicDeleted,
    VoterImage,
)
from logd.metadata.schema_image import SchemaImage
from logd.metadata.tier_image import TierImage
from logd.model.access import (
    NO_GROUPS,
    NO_SECRET,
    Mode,
    Operation,
    Resource,
    Rule,
    Secret,
    TokenGroups,
    User,
)
from logd.model.edits import Edits, touched_since, with_edit
from logd.model.ids import (
    ClusterId,
    DirectoryId,
    NodeId,
    TopicId,
    TopicPartitionId,
    format_id,
)
from logd.model.levels import BASE_LEVEL
from logd.model.mirror_source import MIRROR_COMPLETE, MIRROR_SOURCE, MirrorSource
from logd.model.names import MOVE_TAG, RESTORE_TOPIC, TRANSACTION_TOPIC_ID, is_internal
from logd.model.queue_config import DEFAULT_EXCHANGE
from logd.model.quotas import QuotaTable
from logd.model.restore_source import RESTORE_SOURCE, RestoreSource
from logd.model.topology import Topology
from logd.model.vhost_access import POLICY_MAKING, VirtualHost
from logd.model.vhosts import DEFAULT_VHOST

#: So many deletions are remembered, for requests whose answer was lost and that are sent again.
DELETIONS_KEPT: Final = 4_096
#: As many of other requests.
REQUESTS_KEPT: Final = 4_096
#: A node as the cluster knows it: its latest registration, fenced or not.
NodeImage = NodeRegistered


@dataclass(frozen=True, slots=True)
class TopicImage:
    """One topic. A plan of a topic (`validate_only`) looks the same and is in no image."""

    topic_id: TopicId
    name: str
    partitions: tuple[PartitionImage, ...]
    overrides: Overrides
    #: As `QueueRef.from_policy`. Replay derives them.
    from_policy: Overrides = ()
    #: `replication_factor` once it is known; 0: not yet.
    _factor: int = field(default=0, init=False, repr=False, compare=False)

    @property
    def internal(self) -> bool:
        """Whether this is a topic of the system itself."""
        return is_internal(self.name, self.topic_id)

    @property
    def restore_source(self) -> RestoreSource | None:
        """What the topic is being restored from; None for a topic that is served."""
        text = self.config.get(RESTORE_SOURCE.name)
        return RestoreSource.parse(text) if text else None

    @property
    def mirror_source(self) -> MirrorSource | None:
        """What the topic mirrors; None for an ordinary topic, and for one that is half restored."""
        text = self.config.get(MIRROR_SOURCE.name)
        return MirrorSource.parse(text) if text and not self.restore_source else None

    @property
    def mirror_complete_ms(self) -> int:
        """The topic has all that its source had at this time; 0: no such time is known."""
        return int(self.config.get(MIRROR_COMPLETE.name, 0))

    @property
    def config(self) -> dict[str, str]:
        """The topic's own configuration, a fresh dict for `parse_topic_config`."""
        return dict(self.overrides)

    @property
    def replication_factor(self) -> int:
        """So many replicas every partition has. All are created alike; where reassignments have
        made a difference, it is the smallest number."""
        if not self._factor:
            factor = min((state.factor for state in self.partitions), default=0)
            object.__setattr__(self, "_factor", factor)
        return self._factor

    def with_states(self, states: Mapping[int, PartitionImage]) -> TopicImage:
        """Return the topic with new states of some partitions, by number.

        It inherits the replication factor where it can: every change of an in-sync set asks for
        that on every node, and would look at all partitions.
        """
        partitions = list(self.partitions)
        for number, state in states.items():
            partitions[number] = state
        topic = TopicImage(
            self.topic_id, self.name, tuple(partitions), self.overrides, self.from_policy
        )
        if all(state.factor == self.partitions[number].factor for number, state in states.items()):
            object.__setattr__(topic, "_factor", self._factor)
        return topic

    def has_same_config(self, other: TopicImage) -> bool:
        """Whether the configuration is the same, with all that defaults depend on."""
        return (
            self.overrides == other.overrides
            and self.from_policy == other.from_policy
            and self.replication_factor == other.replication_factor
        )

    def changed_since(self, before: TopicImage | None) -> Iterator[PartitionImage]:
        """Return the partitions that are not as they were in `before`."""
        known = () if before is None else before.partitions
        # Replay leaves alone what does not change.
        changed = compress(self.partitions, map(is_not, self.partitions, known))
        return chain(changed, self.partitions[len(known) :])

    def partition(self, number: int) -> PartitionImage:
        """Return one partition; raises UnknownTopicError (UNKNOWN_PARTITION)."""
        if 0 <= number < len(self.partitions):
            return self.partitions[number]
        raise UnknownTopicError(
            f"topic {self.name} has no partition {number}",
            hint=f"its partitions are 0 to {len(self.partitions) - 1}",
            code=ErrorCode.UNKNOWN_PARTITION,
        )


@dataclass(frozen=True)
class AccessImage:
    """Users, rules and mode. Replay keeps the same object until one of them changes."""

    mode: Mode = Mode.OPEN
    #: Empty until the mode is first set.
    secret: Secret = field(default=NO_SECRET, repr=False)
    #: By name.
    users: Mapping[str, User] = field(default_factory=lambda: MappingProxyType({}))
    #: An ordered set, oldest first.
    rules: Mapping[Rule, None] = field(default_factory=lambda: MappingProxyType({}))
    #: The virtual hosts that have a definition, by name.
    vhosts: Mapping[str, VirtualHost] = field(default_factory=lambda: MappingProxyType({}))

    @cached_property
    def permissions(self) -> Permissions:
        return Permissions(self.users, self.rules)

    @cached_property
    def kept_from_jobs(self) -> frozenset[str]:
        """The principals who may send messages in `/`, but not to every job queue."""
        if self.mode is not Mode.ENFORCED:
            return frozenset()
        to_every_queue = (Operation.WRITE, Resource.TOPIC, DEFAULT_EXCHANGE)
        return frozenset(
            user.principal
            for user in self.users.values()
            if (permission := user.permission(DEFAULT_VHOST))
            and (permission.write not in ("", "^$") or POLICY_MAKING.intersection(user.tags))
            and not self.permissions.allows(user.principal, *to_every_queue)
        )

    @cached_property
    def suspends_expiry(self) -> bool:
        """Whether a move from another broker is under way, during which consumers are stopped."""
        return any(MOVE_TAG in user.tags for user in self.users.values())

    @property
    def administrators(self) -> list[str]:
        """The sorted names of the super users who can log in."""
        return sorted(u.name for u in self.users.values() if u.super_user and u.can_log_in)

    def user(self, name: str) -> User:
        """Return a user; raises InvalidRequestError."""
        if name not in self.users:
            raise InvalidRequestError(
                f"user {name[:NAME_CHARACTERS_MAX]!a} does not exist",
                hint="`logd user list` shows the users",
            )
        return self.users[name]


@dataclass(frozen=True, slots=True)
class ClusterImage:
    """The cluster at one point of the metadata log. The mappings cannot be written to."""

    #: None before the first record.
    cluster_id: ClusterId | None = None
    nodes: Mapping[NodeId, NodeImage] = field(default_factory=lambda: MappingProxyType({}))
    topics: Mapping[TopicId, TopicImage] = field(default_factory=lambda: MappingProxyType({}))
    topic_ids: Mapping[str, TopicId] = field(default_factory=lambda: MappingProxyType({}))
    #: No block handed out so far contains this id or a larger one.
    next_producer_id: int = 0
    #: Sorted by node id; empty until the first change of the set: the cluster's founder votes.
    voters: tuple[VoterImage, ...] = ()
    #: Directories that may never come back, with the registration that each one had.
    removed: Mapping[DirectoryId, NodeRemoved] = field(default_factory=lambda: MappingProxyType({}))
    #: The last deletions of topics that had a request id, oldest first: `DELETIONS_KEPT` at most.
    deleted: Mapping[TopicId, TopicDeleted] = field(default_factory=lambda: MappingProxyType({}))
    #: The last requests that changed something, by id, oldest first: `REQUESTS_KEPT` at most.
    requests: Mapping[bytes, RequestDone] = field(default_factory=lambda: MappingProxyType({}))
    #: The highest version that records may have; every node has to read it.
    level: int = BASE_LEVEL
    access: AccessImage = field(default_factory=AccessImage)
    topology: Topology = field(default_factory=Topology)
    #: Of the groups that have settings, by group id.
    group_configs: Mapping[str, GroupConfigured] = field(
        default_factory=lambda: MappingProxyType({})
    )
    schemas: SchemaImage = field(default_factory=SchemaImage)
    quotas: QuotaTable = field(default_factory=QuotaTable)
    #: Only snapshots read it; see `DefaultsChosen`.
    defaults_level: int = 0
    #: Of the brokers that have some.
    throttle_rates: Mapping[str, ThrottleRatesSet] = field(
        default_factory=lambda: MappingProxyType({})
    )
    #: By the names of the last deleted topics: a leader epoch that none of their partitions had.
    #: No snapshot has it, so it reaches back only as far as the log that this node has replayed.
    unused_epochs: Mapping[str, int] = field(
        default_factory=lambda: MappingProxyType({}), repr=False, compare=False
    )
    #: Of the `removed` directories whose nodes had a rack. A snapshot of 0.5.0 lacks them.
    removed_racks: Mapping[DirectoryId, str] = field(default_factory=lambda: MappingProxyType({}))
    tier: TierImage = field(default_factory=TierImage)
    early_jobs: EarlyJobs | None = None
    erasures: ErasureImage = field(default_factory=ErasureImage)
    _edits: Edits[TopicId] = field(default=(), init=False, repr=False, compare=False)

    @property
    def is_restoring(self) -> bool:
        """Whether the whole cluster is being restored from a backup."""
        return RESTORE_TOPIC in self.topic_ids

    @property
    def last_node_epoch(self) -> int:
        """The newest node epoch given out so far; 0: none."""
        registered = (node.node_epoch for node in self.nodes.values())
        removed = (node.node_epoch for node in self.removed.values())
        return max([0, *registered, *removed])

    @property
    def nodes_in_service(self) -> frozenset[NodeId]:
        """The nodes that are registered and not fenced."""
        return frozenset(node.node_id for node in self.nodes.values() if not node.fenced)

    @property
    def evicted_nodes(self) -> frozenset[NodeId]:
        """The sick nodes that the cluster routes around, in service or not."""
        return frozenset(node.node_id for node in self.nodes.values() if node.evicted_for)

    def throttle_rates_of(self, broker: str) -> dict[str, str]:
        found = self.throttle_rates.get(broker)
        return dict(found.overrides) if found else {}

    def group_config(self, group_id: str) -> dict[str, str]:
        """The settings that a group has been given."""
        found = self.group_configs.get(group_id)
        return dict(found.overrides) if found else {}

    def has_same_members(self, other: ClusterImage) -> bool:
        """Whether nothing has happened to cluster, nodes and voters between the two."""
        # Replay leaves a mapping alone in which nothing changes.
        return (
            self.nodes is other.nodes
            and self.voters == other.voters
            and self.cluster_id == other.cluster_id
        )

    def is_same_but_for_erasures(self, other: ClusterImage) -> bool:
        """Whether nothing else has happened between the two."""
        names = (each.name for each in fields(self) if each.init and each.name != "erasures")
        return all(getattr(self, name) is getattr(other, name) for name in names)

    def descend_from(self, parent: ClusterImage, touched: Iterable[TopicId]) -> None:
        """Note, of a new image, that only these topics may differ from those of `parent`."""
        edits = parent._edits
        if self.topics is not parent.topics:
            edits = with_edit(edits, touched)
        object.__setattr__(self, "_edits", edits)

    def topics_touched_since(self, before: ClusterImage) -> Iterable[TopicId]:
        """At least the topics that came, changed or went since another image, each once."""
        if self.topics is before.topics:
            return ()
        return touched_since(self._edits, before._edits, chain(self.topics, before.topics))

    def voter(self, node_id: NodeId) -> VoterImage | None:
        """The node as a voter; None when it does not vote."""
        return next((voter for voter in self.voters if voter.node_id == node_id), None)

    def topic(self, topic_id: TopicId) -> TopicImage:
        """Return a topic by id; raises UnknownTopicError."""
        topic = self.topics.get(topic_id)
        if topic is None:
            raise unknown_topic_id(topic_id)
        return topic

    def topic_named(self, name: str) -> TopicImage:
        """Return a topic by name; raises UnknownTopicError.

        A queue that is stored under another name is found by both, and has the one that was asked.
        """
        topic_id = self.topic_ids.get(name)
        if topic_id is None:
            if stored := self.other_name(name):
                return replace(self.topic_named(stored), name=name)
            raise UnknownTopicError(
                f"topic {name[:NAME_CHARACTERS_MAX]!a} does not exist",
                hint="create it, or check the spelling",
            )
        return self.topics[topic_id]

    def other_name(self, name: str) -> str:
        """The stored name for a queue's declared one, and the reverse; empty: it has only one."""
        if (topic_id := self.topic_ids.get(name)) is not None:
            queue = self.topology.queue_by_id(topic_id)
            return queue.config.name if queue else ""
        queue = self.topology.queue_named(name)
        return self.topics[TopicId(queue.queue_id)].name if queue and queue.durable else ""

    def second_name(self, name: str) -> str:
        """`other` for `Permissions`: as `other_name`, or the name itself for a topic of the system
        whose name a user's topic may have."""
        return name if self.topic_ids.get(name) == TRANSACTION_TOPIC_ID else self.other_name(name)

    def stored_name(self, name: str) -> str:
        return name if name in self.topic_ids else self.other_name(name) or name

    def declared_name(self, name: str) -> str:
        return (name in self.topic_ids and self.other_name(name)) or name

    def shown_name(self, name: str) -> str:
        """The declared name, unless that leads to another topic."""
        declared = self.declared_name(name)
        return name if declared in self.topic_ids else declared

    def may_read(self, principal: str, topic: str, groups: TokenGroups = NO_GROUPS) -> bool:
        """What mode `enforced` decides."""
        question = (principal, Operation.READ, Resource.TOPIC, topic, self.second_name(topic))
        return self.access.permissions.allows(*question, groups=groups)

    def deletion(self, request_id: bytes) -> TopicDeleted | None:
        """What a request to delete has done; None: nothing yet, or so long ago that it is
        forgotten."""
        found = (each for each in self.deleted.values() if each.request_id == request_id)
        return next(found, None)

    def topics_by_name(self) -> list[TopicImage]:
        """Return all topics, sorted by name."""
        return [self.topics[topic_id] for _, topic_id in sorted(self.topic_ids.items())]

    def partitions_of(self, node_id: NodeId) -> Iterator[tuple[TopicPartitionId, PartitionImage]]:
        """Every partition with a replica on the node, by topic name and number."""
        for topic in self.topics_by_name():
            for state in topic.partitions:
                if node_id in state.replicas:
                    yield TopicPartitionId(topic.topic_id, state.partition), state

    def has_replica(self, key: TopicPartitionId, node_id: NodeId) -> bool:
        """Whether a partition is there and has a replica on the node."""
        topic = self.topics.get(TopicId(key.topic_id))
        if topic is None or key.partition >= len(topic.partitions):
            return False
        return node_id in topic.partitions[key.partition].replicas


def unknown_topic_id(topic_id: bytes) -> UnknownTopicError:
    shown = format_id(topic_id) if len(topic_id) == 16 else f"of {len(topic_id)} bytes"
    return UnknownTopicError(
        f"no topic has the id {shown}", hint="it may have been deleted; ask for the metadata again"
    )

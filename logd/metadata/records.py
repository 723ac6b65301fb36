"""Records of the metadata log: what happened, in the past tense.

Each mirrors one message of `proto/logd/v1/record.proto`; `record_codec` of
`logd.runtime.quorum` converts. Records carry everything `replay` needs, so that replaying never
depends on configuration.

Each record has a `version`: the least that a node must read to replay it correctly. A new record
type declares a new level of `logd.model.levels`. A type that gains a field makes
`version` a property that is higher only where the field is set. The codec writes the version, and
`logd.metadata.levels` keeps the record out of the log until every node reads it.
"""

from __future__ import annotations

from dataclasses import field
from typing import ClassVar

from logd_wire.deferred import dataclass

from logd.metadata.erasure_records import ErasureRecord
from logd.metadata.schema_records import SchemaRecord
from logd.metadata.tier_records import TierRecord
from logd.model.access import GROUP_PREFIX, Mode, Rule, Secret, User
from logd.model.ids import NO_NODE, ClusterId, DirectoryId, LeaderEpoch, NodeId, TopicId
from logd.model.levels import (
    ACCESS_LEVEL,
    BASE_LEVEL,
    DEFAULTS_LEVEL,
    DELAY_LEVEL,
    EVICTION_LEVEL,
    GROUP_CONFIG_LEVEL,
    GROUP_RULES_LEVEL,
    ORIGINALS_LEVEL,
    PERMISSIONS_LEVEL,
    POLICY_LEVEL,
    QUEUE_LEVEL,
    QUOTA_LEVEL,
    THROTTLE_RATES_LEVEL,
    VACANCY_LEVEL,
    VHOST_LEVEL,
)
from logd.model.originals import Original
from logd.model.policies import Policy
from logd.model.queue_config import QUEUE_NAME, QUEUE_TYPE, is_queue
from logd.model.quotas import Quota
from logd.model.topology import Binding, Declaration, Exchange
from logd.model.vhost_access import VirtualHost
from logd.model.vhosts import VHOST_PREFIX


def _version_of(full_name: str) -> int:
    """An older release would show a name of another virtual host to the clients of `/`."""
    return VHOST_LEVEL if full_name.startswith(VHOST_PREFIX) else QUEUE_LEVEL


@dataclass(frozen=True, slots=True)
class ClusterFormed:
    """The first record of every metadata log."""

    version: ClassVar[int] = BASE_LEVEL

    cluster_id: ClusterId


@dataclass(frozen=True, slots=True)
class EarlyJobs:
    """The batches that queues took at a level at which some headers of jobs meant nothing."""

    level: int
    #: For each queue, by partition: the first leader epoch that has none of these batches.
    epochs: tuple[tuple[TopicId, tuple[int, ...]], ...]

    def has(self, topic_id: TopicId | None, partition: int, leader_epoch: int) -> bool:
        ends = dict(self.epochs).get(topic_id, ()) if topic_id else ()
        return partition < len(ends) and leader_epoch < ends[partition]


@dataclass(frozen=True, slots=True)
class LevelRaised:
    """Records from here on may have versions up to `level`."""

    level: int
    early_jobs: EarlyJobs | None = None

    @property
    def version(self) -> int:
        """The level itself, so that a release below it stops at this record."""
        return self.level


@dataclass(frozen=True, slots=True)
class DefaultsChosen:
    """The level at which the cluster was founded. Only 0.6.0 acts on it.

    That release adds `x-delivery-count` to every redelivery in a cluster without this record, so
    it is kept for the way back.
    """

    version: ClassVar[int] = DEFAULTS_LEVEL

    level: int


@dataclass(frozen=True, slots=True)
class NodeRegistered:
    """A node took part under this identity; it replaces the node's earlier registration.

    In an image this is the node as it is now: `fenced` follows NodeFenced and NodeUnfenced,
    `vote_withdrawn` VotersChanged, and `evicted_for` NodeEvicted.
    """

    node_id: NodeId
    directory_id: DirectoryId
    #: 16 bytes, drawn anew at every start of the node.
    incarnation_id: bytes
    #: `host:port` that clients are told to connect to.
    address: str
    rack: str
    #: `host:port` of its peer listener; empty: it has none.
    peer_address: str
    #: Grows with every registration in the cluster: a process of the node is told by it from those
    #: before. 0: registered before epochs were counted.
    node_epoch: int
    #: Fenced: it leads nothing and is in no in-sync set.
    fenced: bool
    #: It had a vote from this directory, and that was taken away: whoever did so meant it.
    vote_withdrawn: bool = False
    #: The highest version that this process reads. 0: it did not say, or a release that does not
    #: have the field dropped it, as controller or in a snapshot.
    metadata_version: int = 0
    #: `host:port` that Kafka clients are told to connect to. Empty: it has no such listener, or
    #: the field was dropped likewise. No decision depends on it.
    kafka_address: str = ""
    #: The `Sickness` for which the cluster routes around this process; empty: it is admitted.
    evicted_for: str = ""

    @property
    def version(self) -> int:
        return EVICTION_LEVEL if self.evicted_for else BASE_LEVEL

    @property
    def reads(self) -> int:
        """The highest version that this process is known to read."""
        return max(self.metadata_version, BASE_LEVEL)


@dataclass(frozen=True, slots=True)
class NodeFenced:
    """The node is not counted on any more; the incarnation is that of its registration."""

    version: ClassVar[int] = BASE_LEVEL

    node_id: NodeId
    incarnation_id: bytes


@dataclass(frozen=True, slots=True)
class NodeUnfenced:
    """The node has caught up and answers: it may lead and be in sync."""

    version: ClassVar[int] = BASE_LEVEL

    node_id: NodeId
    incarnation_id: bytes
    #: Up to 0.6.0, these completed a registration that 0.1.0 had truncated; 0: unchanged.
    metadata_version: int = 0
    #: The same for `kafka_address`; empty: unchanged.
    kafka_address: str = ""


@dataclass(frozen=True, slots=True)
class NodeEvicted:
    """The node is sick: it leads and is in sync only where a partition cannot do without it."""

    version: ClassVar[int] = EVICTION_LEVEL

    node_id: NodeId
    incarnation_id: bytes
    #: A `Sickness`; empty: the node is readmitted.
    cause: str


@dataclass(frozen=True, slots=True)
class NodeRemoved:
    """A registration ended, and its data directory is struck out for ever.

    The node id may be registered again, with another directory.
    """

    node_id: NodeId
    directory_id: DirectoryId
    #: Of the registration that ended: later ones go on from it.
    node_epoch: int
    #: Another directory is expected under this id. The same record without it withdraws that.
    replaced: bool = False

    @property
    def version(self) -> int:
        return VACANCY_LEVEL if self.replaced else BASE_LEVEL


@dataclass(frozen=True, slots=True)
class VoterImage:
    """A node that votes on the metadata log; its vote counts only from this data directory."""

    node_id: NodeId
    directory_id: DirectoryId
    #: `host:port` of its peer listener; empty: it has none.
    address: str


@dataclass(frozen=True, slots=True)
class VotersChanged:
    """The voter set is this one, sorted by node id. Always alone in its entry."""

    version: ClassVar[int] = BASE_LEVEL

    voters: tuple[VoterImage, ...]


@dataclass(frozen=True, slots=True)
class LogEnd:
    """Where the log of a replica ends; an `end_offset` of -1: it has not told yet."""

    node_id: NodeId
    #: The newest leader epoch of the log; -1: it has none.
    last_epoch: int = -1
    end_offset: int = -1


@dataclass(frozen=True, slots=True)
class PartitionImage:
    """Where one partition lives and who leads it. `leader_id` is NO_NODE when nobody does.

    `isr`, `eligible`, `damaged` and `cut_short` have no member in common, and one of them always
    has a member.

    While replicas move, `replicas` are those of before, then those that are added; `target` are
    those that will be left, preferred leader first. See `logd.metadata.reassignment`.
    """

    partition: int
    leader_id: NodeId
    leader_epoch: LeaderEpoch
    #: Preferred leader first.
    replicas: tuple[NodeId, ...]
    isr: tuple[NodeId, ...]
    #: Counts the changes of this state, from 0.
    partition_epoch: int
    #: Replicas that left the in-sync set when it was too small to acknowledge anything (ELR): each
    #: still holds every acknowledged record.
    eligible: tuple[NodeId, ...] = ()
    #: Who led when the in-sync set became empty; NO_NODE: it did not.
    last_known_leader: NodeId = NO_NODE
    #: Replicas that the partition did not have before its reassignment.
    adding: tuple[NodeId, ...] = ()
    #: Empty: no reassignment is going on.
    target: tuple[NodeId, ...] = ()
    #: Replicas whose log was found damaged: they may lack acknowledged records until they are in
    #: sync again.
    damaged: tuple[NodeId, ...] = ()
    #: Replicas that may have lost the end of their logs, while nobody leads: the longest of them
    #: leads once no eligible one is waited for.
    cut_short: tuple[LogEnd, ...] = ()
    #: The last leader epoch that began with such an election: committed records of earlier epochs
    #: may be missing from then on. 0: there was none. It is the next epoch while the replacement
    #: of the only replica is awaited.
    loss_epoch: int = 0

    @property
    def original(self) -> tuple[NodeId, ...]:
        """The replicas of before the reassignment; all of them when there is none."""
        return tuple(node for node in self.replicas if node not in self.adding)

    @property
    def removing(self) -> tuple[NodeId, ...]:
        """Replicas that go when the reassignment is done."""
        if not self.target:
            return ()
        return tuple(node for node in self.replicas if node not in self.target)

    @property
    def preference(self) -> tuple[NodeId, ...]:
        """All replicas, preferred leader first: those that stay before those that go."""
        return (*self.target, *self.removing) if self.target else self.replicas

    @property
    def factor(self) -> int:
        """How many replicas it has to have in sync. Replicas on the move count once: the smaller
        number of before and after."""
        return min(len(self.original), len(self.target)) if self.target else len(self.replicas)


#: Configuration that differs from the defaults, sorted by name.
Overrides = tuple[tuple[str, str], ...]


def _version_of_settings(overrides: Overrides) -> int:
    """An older release would refuse or ignore a setting that it does not know."""
    return DELAY_LEVEL if QUEUE_TYPE in dict(overrides) else BASE_LEVEL


@dataclass(frozen=True, slots=True)
class TopicCreated:
    """A topic was created, with all its partitions, numbered from 0."""

    topic_id: TopicId
    name: str
    partitions: tuple[PartitionImage, ...]
    overrides: Overrides

    @property
    def version(self) -> int:
        """An older release would neither serve a queue nor keep its live jobs."""
        config = dict(self.overrides)
        of_kind = _version_of(config.get(QUEUE_NAME, "")) if is_queue(config) else BASE_LEVEL
        return max(of_kind, _version_of_settings(self.overrides))


@dataclass(frozen=True, slots=True)
class TopicConfigured:
    """The whole configuration of a topic was replaced."""

    topic_id: TopicId
    overrides: Overrides

    @property
    def version(self) -> int:
        return _version_of_settings(self.overrides)


@dataclass(frozen=True, slots=True)
class PartitionsAdded:
    """Partitions were added; `partitions` are the new ones, numbered on from the last."""

    version: ClassVar[int] = BASE_LEVEL

    topic_id: TopicId
    partitions: tuple[PartitionImage, ...]


@dataclass(frozen=True, slots=True)
class TopicDeleted:
    """A topic ended. With a request id the deletion is remembered; a snapshot lists those."""

    version: ClassVar[int] = BASE_LEVEL

    topic_id: TopicId
    #: Of the request that ended it, 16 bytes; empty: it had none.
    request_id: bytes = b""


@dataclass(frozen=True, slots=True)
class RequestDone:
    """A request was carried out, by the records before it in its entry. A snapshot lists those that
    are remembered."""

    version: ClassVar[int] = BASE_LEVEL

    #: Drawn by the client, 16 bytes.
    request_id: bytes
    #: What it was about; all zero: no topic.
    topic_id: TopicId


@dataclass(frozen=True, slots=True)
class ProducerIdsAllocated:
    """The ids [first_id, first_id + count) were handed to a node, for ever."""

    version: ClassVar[int] = BASE_LEVEL

    node_id: NodeId
    first_id: int
    count: int


@dataclass(frozen=True, slots=True)
class PartitionChanged:
    """Leadership, in-sync set or replicas of a partition changed; `state` is the new one."""

    version: ClassVar[int] = BASE_LEVEL

    topic_id: TopicId
    state: PartitionImage


@dataclass(frozen=True, slots=True)
class UserSet:
    """A user was added or replaced."""

    user: User

    @property
    def version(self) -> int:
        is_extended = self.user.password_hash or self.user.tags or self.user.permissions
        return PERMISSIONS_LEVEL if is_extended else ACCESS_LEVEL


@dataclass(frozen=True, slots=True)
class VhostSet:
    """The definition of a virtual host was added, replaced or removed."""

    version: ClassVar[int] = PERMISSIONS_LEVEL

    vhost: VirtualHost
    removed: bool = False


@dataclass(frozen=True, slots=True)
class UserRemoved:
    """A user ended, and with it the rules that allow it anything."""

    version: ClassVar[int] = ACCESS_LEVEL

    name: str


@dataclass(frozen=True, slots=True)
class AclsChanged:
    """Access rules were added and removed."""

    added: tuple[Rule, ...]
    removed: tuple[Rule, ...] = ()

    @property
    def version(self) -> int:
        has_group = any(it.principal.startswith(GROUP_PREFIX) for it in self.added + self.removed)
        return GROUP_RULES_LEVEL if has_group else ACCESS_LEVEL


@dataclass(frozen=True, slots=True)
class AccessModeSet:
    """The security mode was set. The salts of unknown users are derived from `secret`."""

    version: ClassVar[int] = ACCESS_LEVEL

    mode: Mode
    secret: Secret = field(repr=False)


@dataclass(frozen=True, slots=True)
class ExchangeDeclared:
    """An exchange was created."""

    exchange: Exchange

    @property
    def version(self) -> int:
        if self.exchange.other_arguments:
            return POLICY_LEVEL
        return DELAY_LEVEL if self.exchange.is_delayed else _version_of(self.exchange.name)


@dataclass(frozen=True, slots=True)
class ExchangeDeleted:
    """An exchange was deleted, with the bindings from and to it."""

    version: ClassVar[int] = QUEUE_LEVEL

    name: str


@dataclass(frozen=True, slots=True)
class MemoryQueueDeclared:
    """A node keeps a queue in memory, until it is fenced, removed or registered again."""

    queue_id: bytes
    name: str
    node_id: NodeId
    overrides: Overrides
    #: The connection that has it exclusively; empty: none.
    owner: bytes = b""

    @property
    def version(self) -> int:
        return max(_version_of(self.name), _version_of_settings(self.overrides))


@dataclass(frozen=True, slots=True)
class MemoryQueueDeleted:
    """A queue in memory was deleted, with its bindings."""

    version: ClassVar[int] = QUEUE_LEVEL

    queue_id: bytes


@dataclass(frozen=True, slots=True)
class DeclarationKept:
    """What a queue was declared with, where its settings do not imply it."""

    version: ClassVar[int] = POLICY_LEVEL

    queue_id: bytes
    declaration: Declaration


@dataclass(frozen=True, slots=True)
class PolicySet:
    """A policy was added or replaced."""

    version: ClassVar[int] = POLICY_LEVEL

    policy: Policy


@dataclass(frozen=True, slots=True)
class PolicyDeleted:
    """A policy was deleted."""

    version: ClassVar[int] = POLICY_LEVEL

    vhost: str
    name: str


@dataclass(frozen=True, slots=True)
class OriginalSet:
    """The original of an imported entry was stored or forgotten."""

    version: ClassVar[int] = ORIGINALS_LEVEL

    original: Original


@dataclass(frozen=True, slots=True)
class BindingAdded:
    """A queue or an exchange was bound to an exchange."""

    binding: Binding

    @property
    def version(self) -> int:
        return _version_of(self.binding.source)


@dataclass(frozen=True, slots=True)
class BindingRemoved:
    """A binding was removed. An auto-delete exchange goes with its last one."""

    version: ClassVar[int] = QUEUE_LEVEL

    binding: Binding


@dataclass(frozen=True, slots=True)
class GroupConfigured:
    """The settings of a consumer group were replaced."""

    version: ClassVar[int] = GROUP_CONFIG_LEVEL

    group_id: str
    overrides: Overrides


@dataclass(frozen=True, slots=True)
class QuotaSet:
    """A quota was added, replaced or removed."""

    version: ClassVar[int] = QUOTA_LEVEL

    quota: Quota
    removed: bool = False


@dataclass(frozen=True, slots=True)
class ThrottleRatesSet:
    """The throttle rates of a broker were replaced."""

    version: ClassVar[int] = THROTTLE_RATES_LEVEL

    #: A node's id in decimal; empty: the defaults of all.
    broker: str
    overrides: Overrides


TopologyRecord = (
    ExchangeDeclared
    | ExchangeDeleted
    | MemoryQueueDeclared
    | MemoryQueueDeleted
    | BindingAdded
    | BindingRemoved
    | DeclarationKept
    | PolicySet
    | PolicyDeleted
    | OriginalSet
)
AccessRecord = UserSet | UserRemoved | AclsChanged | AccessModeSet
MetadataRecord = (
    ClusterFormed
    | NodeRegistered
    | TopicCreated
    | TopicConfigured
    | PartitionsAdded
    | TopicDeleted
    | ProducerIdsAllocated
    | PartitionChanged
    | NodeFenced
    | NodeUnfenced
    | NodeRemoved
    | VotersChanged
    | RequestDone
    | LevelRaised
    | AccessRecord
    | TopologyRecord
    | GroupConfigured
    | QuotaSet
    | SchemaRecord
    | NodeEvicted
    | VhostSet
    | DefaultsChosen
    | ThrottleRatesSet
    | TierRecord
    | ErasureRecord
)

"""What the metadata machine can be asked to do, and what it answers.

Commands are never stored. Ids are drawn by the caller, so that deciding is a pure function, and so
that a command whose outcome is unknown can be sent again: what it asked for is done once.

Commands of operators and nodes come first; those that the leader of the metadata log gives itself
(from `NodeSessions`, and now and then) come last.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import field
from typing import Final, Generic, TypeVar

from logd_wire.deferred import dataclass

from logd.metadata.image import NodeImage, TopicImage
from logd.metadata.records import MetadataRecord, PartitionImage, VoterImage
from logd.model.access import NO_SECRET, Secret, User
from logd.model.ids import ClusterId, DirectoryId, LeaderEpoch, NodeId, TopicId, TopicPartitionId
from logd.model.levels import METADATA_VERSION

#: Ids in one block: a node asks the metadata log once for so many producers.
PRODUCER_IDS_PER_BLOCK: Final = 1_000
#: Whichever directory a node is registered with.
ANY_DIRECTORY: Final = DirectoryId(b"")


@dataclass(frozen=True, slots=True)
class ProducerIdBlock:
    """The ids [first_id, first_id + count)."""

    first_id: int
    count: int


@dataclass(frozen=True, slots=True)
class VoterSet:
    """The voters of the metadata log, sorted by node id."""

    voters: tuple[VoterImage, ...]


@dataclass(frozen=True, slots=True)
class NodeRemoval:
    """`done`: the directory is struck out. Else the first step was taken: ask again."""

    node_id: NodeId
    done: bool


@dataclass(frozen=True, slots=True)
class PartitionChanges:
    """`count` partitions change; `more`: others wait, ask again."""

    count: int
    more: bool


@dataclass(frozen=True, slots=True)
class ClusterLevel:
    """The highest version that records of the cluster may have."""

    level: int


@dataclass(frozen=True, slots=True)
class AccessChanges:
    """`count` users, rules or modes changed; 0 for a request that was carried out before."""

    count: int


@dataclass(frozen=True, slots=True)
class TopologyChange:
    """Whether a command, or an earlier attempt at it, changed anything."""

    changed: bool


@dataclass(frozen=True, slots=True)
class SchemaChange:
    """What became of a command of the schema registry."""

    changed: bool = False
    schema_id: int = 0
    #: The version that has the schema, or those that were deleted.
    numbers: tuple[int, ...] = ()
    #: The schema was checked against an outdated image: check it again.
    stale: bool = False
    #: The `RegistryCode` of a refusal, with its words; 0: none.
    refusal: int = 0
    message: str = ""
    hint: str = ""


Reply = (
    ClusterId
    | NodeImage
    | TopicImage
    | ProducerIdBlock
    | PartitionImage
    | VoterSet
    | NodeRemoval
    | PartitionChanges
    | ClusterLevel
    | AccessChanges
    | TopologyChange
    | SchemaChange
)
Reply_co = TypeVar("Reply_co", bound=Reply, covariant=True)


class Command(Generic[Reply_co]):
    """A request to the metadata machine. The type argument is the type of its reply."""

    __slots__ = ()

    @property
    def repeatable(self) -> bool:
        """Whether it may be sent again after an attempt with an unknown outcome.

        A repeatable command names its goal by an id or a final state, so it takes effect once.
        """
        return False


@dataclass(frozen=True, slots=True)
class FormCluster(Command[ClusterId]):
    """Begin the metadata log. The same id again changes nothing."""

    cluster_id: ClusterId
    #: The first users. With any, the cluster begins in mode `enforced`, with this secret.
    users: tuple[User, ...] = ()
    secret: Secret = field(default=NO_SECRET, repr=False)

    repeatable = True


@dataclass(frozen=True, slots=True)
class RegisterNode(Command[NodeImage]):
    """Take part as this node, fenced at first.

    The same registration again changes nothing. Another incarnation takes the place of the one
    before, which is fenced by that, and gets a node epoch of its own.
    """

    node_id: NodeId
    directory_id: DirectoryId
    incarnation_id: bytes
    address: str
    rack: str = ""
    #: `host:port` of its peer listener; empty: it has none.
    peer_address: str = ""
    #: The highest version of records that it reads; 0: its release does not say.
    metadata_version: int = METADATA_VERSION
    #: `host:port` that Kafka clients are told to connect to; empty: it has no such listener.
    kafka_address: str = ""

    repeatable = True


@dataclass(frozen=True, slots=True)
class CreateTopic(Command[TopicImage]):
    """Create a topic. Answer: the topic; with `validate_only` the plan of it, without an id.

    The same id and name again answer the topic as it is; once it was deleted, without partitions.
    """

    topic_id: TopicId
    name: str
    #: 0: the default.
    partitions: int = 0
    #: 0 or -1: the default.
    replication_factor: int = -1
    config: Mapping[str, str] = field(default_factory=dict)
    validate_only: bool = False
    #: A topic of the system itself, whose name begins with `__`; no user asks for one.
    internal: bool = False
    #: The lowest first leader epoch of its partitions. Only a restore sets it.
    leader_epoch: int = 0

    repeatable = True


@dataclass(frozen=True, slots=True)
class DeleteTopic(Command[TopicImage]):
    """Delete a topic. Answer: the topic as it was.

    The same request id again changes nothing, whatever has that name since: its answer is the
    topic's id and name, for as long as the deletion is remembered.
    """

    name: str
    #: Empty: the command is not to be sent twice.
    request_id: bytes = b""
    #: The id that the topic must have; empty: any.
    topic_id: bytes = b""

    @property
    def repeatable(self) -> bool:
        return bool(self.request_id)


@dataclass(frozen=True, slots=True)
class AlterTopic(Command[TopicImage]):
    """Change configuration, add partitions; all or nothing. Answer: the topic afterwards.

    The same request id again answers the topic as it is; once it was deleted, without partitions.
    """

    name: str
    set_config: Mapping[str, str] = field(default_factory=dict)
    #: Keys to give back to their defaults.
    delete_config: tuple[str, ...] = ()
    #: The new number of partitions; 0: unchanged.
    partitions: int = 0
    validate_only: bool = False
    #: Empty: the command is not to be sent twice.
    request_id: bytes = b""

    @property
    def repeatable(self) -> bool:
        return bool(self.request_id)


@dataclass(frozen=True, slots=True)
class PartitionReplicas:
    """The nodes of a new partition, preferred leader first."""

    partition: int
    replicas: tuple[NodeId, ...]


@dataclass(frozen=True, slots=True)
class CreateAssignedTopic(Command[TopicImage]):
    """`CreateTopic` on given nodes. An older controller refuses it, and would ignore a field."""

    creation: CreateTopic
    assignment: tuple[PartitionReplicas, ...]

    repeatable = True


@dataclass(frozen=True, slots=True)
class AddAssignedPartitions(Command[TopicImage]):
    """`AlterTopic` whose new partitions are on given nodes."""

    change: AlterTopic
    assignment: tuple[PartitionReplicas, ...]

    @property
    def repeatable(self) -> bool:
        return self.change.repeatable


@dataclass(frozen=True, slots=True)
class AllocateProducerIds(Command[ProducerIdBlock]):
    """Hand a fresh block of producer ids to a node."""

    node_id: NodeId
    count: int = PRODUCER_IDS_PER_BLOCK

    # Nobody uses a block whose reply was lost, so a second block does no harm.
    repeatable = True


@dataclass(frozen=True, slots=True)
class Member:
    """A node as one process of it: proposed for an in-sync set, it is refused once it is gone."""

    node_id: NodeId
    node_epoch: int


@dataclass(frozen=True, slots=True)
class ChangePartition(Command[PartitionImage]):
    """A leader proposes another in-sync set for its partition. Answer: the partition afterwards.

    Raises UnknownTopicError; NotLeaderError (FENCED_LEADER_EPOCH) for a leader of another epoch;
    StaleEpochError for another partition epoch or a process of before; IneligibleReplicaError.
    A set that is already in force changes nothing, whatever the partition epoch. One with a fenced
    node is not taken: the partition stays as it is, at its next partition epoch.

    Who is proposed has to have every record that the leader acknowledges from then on, until the
    partition is committed at another partition epoch, or the proposal is refused. A refused
    proposal can never be applied later, even if the network delivers it again.
    """

    topic_id: TopicId
    partition: int
    #: Who proposes.
    leader: Member
    leader_epoch: LeaderEpoch
    #: Of the state that the proposal goes out from.
    partition_epoch: int
    #: The whole set, the leader included.
    isr: tuple[Member, ...]


@dataclass(frozen=True, slots=True)
class TransferLeader(Command[PartitionImage]):
    """Let another replica lead a partition. Answer: the partition afterwards.

    It has to be in the in-sync set and in service, so it holds everything that was acknowledged;
    else InvalidRequestError, or UnknownTopicError. A node that leads already changes nothing, nor
    does the same request id again, whoever leads since.
    """

    topic_id: TopicId
    partition: int
    node_id: NodeId
    #: Empty: the command is not to be sent twice.
    request_id: bytes = b""

    @property
    def repeatable(self) -> bool:
        return bool(self.request_id)


@dataclass(frozen=True, slots=True)
class ReassignPartition(Command[PartitionImage]):
    """Move the replicas of a partition to other nodes. Answer: the partition, as it is now.

    The answer says that it has begun, or what is left to do is done already: replicas that are
    added have to come in sync first. The same target again changes nothing, nor does the same
    request id, wherever the replicas go since. Raises UnknownTopicError, InvalidRequestError,
    InvalidConfigError.
    """

    topic_id: TopicId
    partition: int
    #: Preferred leader first; None: those of before a reassignment that is going on.
    replicas: tuple[NodeId, ...] | None
    #: Empty: the command is not to be sent twice.
    request_id: bytes = b""

    @property
    def repeatable(self) -> bool:
        return bool(self.request_id)


@dataclass(frozen=True, slots=True)
class AddVoter(Command[VoterSet]):
    """Let a registered, unfenced node vote.

    The leader that began the cluster adds itself before anyone else. One change at a time.
    """

    node_id: NodeId

    repeatable = True


@dataclass(frozen=True, slots=True)
class UpdateVoter(Command[VoterSet]):
    """Give a voter the peer address that it registered with."""

    node_id: NodeId

    repeatable = True


@dataclass(frozen=True, slots=True)
class RemoveNode(Command[NodeRemoval]):
    """Let a node go for good. Answer: `NodeRemoval`; not done: send the same command again.

    A voter leaves the voter set first, in an entry of its own; the registration ends with the
    second step. Refused while partitions have replicas on the node.
    """

    node_id: NodeId
    #: The directory meant; empty: the one that is registered now. Name it where the command may be
    #: sent again, so that a node that has taken the id since is not removed as well.
    directory_id: DirectoryId = ANY_DIRECTORY

    @property
    def repeatable(self) -> bool:
        return bool(self.directory_id)


@dataclass(frozen=True, slots=True)
class ReplaceNode(Command[NodeRemoval]):
    """Strike out a directory that is lost, so that a new one may register under the node's id.

    Answer: `NodeRemoval`, in steps as with `RemoveNode`. The node keeps its replicas, to be filled
    again, and is in no in-sync or eligible set any more. Refused while the node is unfenced, and
    where it holds the only full copy of a partition, unless `accept_data_loss`: the partition then
    goes on with what its other replicas have, or empty when there are none.
    """

    node_id: NodeId
    #: As with `RemoveNode`.
    directory_id: DirectoryId = ANY_DIRECTORY
    accept_data_loss: bool = False

    @property
    def repeatable(self) -> bool:
        return bool(self.directory_id)


@dataclass(frozen=True, slots=True)
class RaiseLevel(Command[ClusterLevel]):
    """Bring the cluster's level to at least `level`.

    Refused unless every registered node is in service and reads that version.
    """

    level: int

    repeatable = True


@dataclass(frozen=True, slots=True)
class FenceNode(Command[NodeImage]):
    """Count on this process of a node no longer."""

    node_id: NodeId
    incarnation_id: bytes

    repeatable = True


@dataclass(frozen=True, slots=True)
class EvictNode(Command[NodeImage]):
    """Route around this process of a sick node. An empty `cause` readmits it."""

    node_id: NodeId
    incarnation_id: bytes
    cause: str

    repeatable = True


@dataclass(frozen=True, slots=True)
class UnfenceNode(Command[NodeImage]):
    """Count on this process of a node. Answer: the node; still fenced: ask again."""

    node_id: NodeId
    incarnation_id: bytes

    repeatable = True


@dataclass(frozen=True, slots=True)
class ReportDamage(Command[PartitionChanges]):
    """A process of a node found logs damaged: they may lack what was acknowledged.

    Reported again before the replica is in sync, it changes nothing.
    """

    node_id: NodeId
    incarnation_id: bytes
    partitions: tuple[TopicPartitionId, ...]
    #: The node serves what is intact of those that it leads: they change hands only where another
    #: replica can lead, by what the controller knows; the in-sync set may have shrunk meanwhile.
    leads_on: bool = False


@dataclass(frozen=True, slots=True)
class PartitionEnd:
    """Where a log ends: its newest leader epoch, -1 for none, and its end offset."""

    partition: TopicPartitionId
    last_epoch: int
    end_offset: int


@dataclass(frozen=True, slots=True)
class ReportEnds(Command[PartitionChanges]):
    """A process of a node tells of logs that may have lost their end, or that were asked for it.

    They count as what they are from then on: see `logd.metadata.ends`.
    """

    node_id: NodeId
    incarnation_id: bytes
    ends: tuple[PartitionEnd, ...]


@dataclass(frozen=True, slots=True)
class ElectLeaders(Command[PartitionChanges]):
    """Bring the partitions in line with who is fenced: what commands before left over."""

    repeatable = True


@dataclass(frozen=True, slots=True)
class BalanceLeaders(Command[PartitionChanges]):
    """Give some partitions back to their preferred leaders that are in sync."""


R_co = TypeVar("R_co", covariant=True)


@dataclass(frozen=True, slots=True)
class Outcome(Generic[R_co]):
    """A decision: `reply` may be given once all of `records` are committed, in one entry.

    Without records there is nothing to commit: the reply describes what is already so.
    """

    records: tuple[MetadataRecord, ...]
    reply: R_co

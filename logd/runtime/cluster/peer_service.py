"""What this node answers to other nodes, and to whom.

| who speaks | what it may |
| --- | --- |
| anybody | ask who we are (`Identify`) |
| a node of another cluster or lineage, or of none | nothing else |
| our own node id | nothing else: two nodes are configured with one id |
| a node whose directory was struck out, or is another one than is registered | register |
| the same | speak as the leader of a term: it was elected, and we may not know of it yet |
| a second process of a node that is running | nothing else: its data directory is a copy |
| everybody else of the cluster | everything |

A node that nobody here knows of is let through: its registration may be on the way.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, replace
from typing import Final, Protocol, TypeVar, assert_never

from logd_wire.errors import (
    ErrorCode,
    InvalidRequestError,
    LogdError,
    NotLeaderError,
    ShuttingDownError,
)

from logd.consensus.log_types import LOG_START
from logd.consensus.messages import (
    AppendRequest,
    HeartbeatRequest,
    InstallSnapshot,
    Message,
    VoteRequest,
)
from logd.metadata import ClusterImage, RegisterNode, Reply
from logd.model.access import Denial
from logd.model.clocks import ClockReading
from logd.model.ids import NO_NODE, ClusterId, DirectoryId, NodeId, Term, format_id
from logd.runtime.addresses import AddressBook
from logd.runtime.cluster.incarnations import Incarnations
from logd.runtime.cluster.node_removal import refusal_of_removed
from logd.runtime.cluster.timekeeper import Timekeeper
from logd.runtime.peers import (
    AddToTransaction,
    AppendDeadLetters,
    AskBounds,
    AskConnections,
    AskDenials,
    AskQueues,
    AskQuorum,
    AskStatus,
    AskTransactions,
    AskUse,
    AwaitMetadata,
    BoundsAnswer,
    BoundsQuery,
    BoundsTold,
    CloseConnection,
    DataCall,
    DenialsTold,
    Identified,
    Identify,
    KeepWindows,
    MetadataFollowed,
    NodeHeartbeat,
    PeerAnswer,
    PeerCall,
    PeerIdentity,
    QueuesTold,
    RangeRead,
    ReadRange,
    ShareCall,
    SnapshotChunk,
    StatusCall,
    Submit,
    TransactionCall,
    WriteMarkers,
)
from logd.runtime.quorum.consensus_driver import ConsensusDriver
from logd.runtime.quorum.controller import Controller
from logd.runtime.quorum.metadata_driver import MetadataDriver
from logd.runtime.relay_frames import RelaySource
from logd.runtime.replica_frames import ReplicaServer, ReplicaSource

T = TypeVar("T")

#: How long a leader may take to be sure that it is one; the caller gives up before.
HEARTBEAT_TIMEOUT_MS: Final = 5_000

#: What only the leader of a term says: a majority elected it, under whatever directory.
_OF_A_LEADER: Final = (AppendRequest, HeartbeatRequest, InstallSnapshot)


class BoundsHere(Protocol):
    """Says where the partitions that this node leads begin and end."""

    async def here(self, queries: Sequence[BoundsQuery]) -> tuple[BoundsAnswer, ...]: ...


class QueuesHere(Protocol):
    """The queues of this node, as other nodes call them."""

    async def serve(self, source: RelaySource) -> None: ...

    def tell(self, call: AskQueues) -> QueuesTold: ...


@dataclass(frozen=True, slots=True)
class Member:
    """What a node consists of towards others, once it belongs to a cluster."""

    cluster_id: ClusterId
    consensus: ConsensusDriver
    metadata: MetadataDriver
    controller: Controller
    addresses: AddressBook
    replicas: ReplicaServer
    bounds: BoundsHere
    #: None: the node has no peer listener.
    incarnations: Incarnations | None = None


class PeerService:
    """Implements `PeerHandler`. Before `join` it only says who it is; messages that come so early
    are lost, as others are on a bad way."""

    def __init__(self, node_id: NodeId) -> None:
        self._node_id = node_id
        self._identity: PeerIdentity | None = None
        self._member: Member | None = None
        self._left = False
        #: Answers the repairs of other replicas, also while this node is starting.
        self.ranges: Callable[[ReadRange], Awaitable[RangeRead]] | None = None
        #: Set before the node says who it is.
        self.timekeeper: Timekeeper | None = None
        self._denials: Callable[[], tuple[Denial, ...]] = tuple
        self._queues: QueuesHere | None = None
        self._status: Callable[[StatusCall], Awaitable[PeerAnswer]] | None = None
        self._transactions: Callable[[TransactionCall], Awaitable[PeerAnswer]] | None = None
        self._shares: Callable[[ShareCall], Awaitable[PeerAnswer]] | None = None

    def introduce(self, identity: PeerIdentity) -> None:
        """The data directory is open: answer as `identity`."""
        self._identity = identity

    def join(self, member: Member) -> None:
        """From here on there is a log, and the node takes part."""
        self._member = member

    def serve(
        self,
        *,
        queues: QueuesHere,
        status: Callable[[StatusCall], Awaitable[PeerAnswer]],
        denials: Callable[[], tuple[Denial, ...]],
        transactions: Callable[[TransactionCall], Awaitable[PeerAnswer]],
        shares: Callable[[ShareCall], Awaitable[PeerAnswer]],
    ) -> None:
        """The node serves clients: accept relays and transactions, and report denied calls."""
        self._transactions = transactions
        self._shares = shares
        self._queues = queues
        self._status = status
        self._denials = denials

    def leave(self) -> None:
        """The node is stopping: from now on only `Identify` is answered."""
        self._member = None
        self._left = True

    # --- as the handler ----------------------------------------------------------------------

    async def admit(self, sender: PeerIdentity) -> None:
        if self._member is not None:
            await self._admit(sender)

    def on_message(self, sender: PeerIdentity, message: Message) -> None:
        if self._member is None and not self._left:
            return
        member = self._check_cluster(sender)
        if message.to != self._node_id:
            raise InvalidRequestError(
                f"a message for node {message.to} came to node {self._node_id}",
                hint="check cluster.peers and listeners.peer_advertised of both nodes",
            )
        if isinstance(message.body, VoteRequest):
            # What is committed here may be long out of date, and stay so until a candidate that
            # has registered since is given its vote.
            _check_vote(sender, member)
        elif not isinstance(message.body, _OF_A_LEADER):
            _check_directory(sender, member)
        member.consensus.on_message(message)

    async def on_call(self, sender: PeerIdentity, call: PeerCall) -> PeerAnswer:
        if isinstance(call, Identify):
            is_removed = self._is_removed(sender)
            return replace(self._identified(), clock=self._clock(), caller_is_removed=is_removed)
        member = await self._admit(sender)
        match call:
            case Submit():
                self._check_submit(sender, call, member)
                return await member.metadata.decide(call.command)
            case NodeHeartbeat():
                _check_directory(sender, member)
                return await self._heartbeat(call, member)
            case SnapshotChunk():
                return await member.consensus.take_chunk(call)
            case _:
                _check_directory(sender, member)
                return await self._answer_about_data(call, member)

    async def _answer_about_data(self, call: DataCall, member: Member) -> PeerAnswer:
        match call:
            case AskBounds():
                return BoundsTold(await member.bounds.here(call.queries))
            case ReadRange():
                return await self._served(self.ranges)(call)
            case AskDenials():
                return DenialsTold(self._denials())
            case AskQueues():
                return self._served(self._queues).tell(call)
            case AwaitMetadata():
                await member.metadata.wait_applied(call.applied_index)
                await member.metadata.wait_followed()
                return MetadataFollowed()
            case AskStatus() | AskConnections() | CloseConnection() | AskQuorum() | AskUse():
                return await self._served(self._status)(call)
            case WriteMarkers() | AddToTransaction() | AskTransactions():
                return await self._served(self._transactions)(call)
            case KeepWindows() | AppendDeadLetters():
                return await self._served(self._shares)(call)
            case _:
                assert_never(call)

    async def on_replicate(
        self, sender: PeerIdentity, receiver: NodeId, source: ReplicaSource
    ) -> None:
        member = await self._admit(sender)
        _check_directory(sender, member)
        if receiver != self._node_id:
            raise InvalidRequestError(
                f"node {sender.node_id} means to copy from node {receiver}, this is node "
                f"{self._node_id}",
                hint="check the addresses in cluster.peers",
            )
        await member.replicas.serve(sender.node_id, source)

    async def on_relay(self, sender: PeerIdentity, source: RelaySource) -> None:
        _check_directory(sender, await self._admit(sender))
        await self._served(self._queues).serve(source)

    def _served(self, part: T | None) -> T:
        if part is None:
            raise self._not_yet("is starting")
        return part

    async def _heartbeat(self, call: NodeHeartbeat, member: Member) -> PeerAnswer:
        if self.timekeeper is not None:
            self.timekeeper.hear(call.node_id, call.clock)
        answer = await member.controller.confirmed_heartbeat(call, timeout_ms=HEARTBEAT_TIMEOUT_MS)
        return replace(answer, clock=self._clock())

    def _clock(self) -> ClockReading | None:
        return self.timekeeper.reading() if self.timekeeper else None

    def _is_removed(self, sender: PeerIdentity) -> bool:
        member = self._member
        return member is not None and sender.directory_id in member.metadata.image.removed

    def _identified(self) -> Identified:
        if (identity := self._identity) is None:
            raise self._not_yet("is starting")
        if self._member is None:
            return Identified(identity, Term(0), NO_NODE, "")
        consensus = self._member.consensus
        leader_id = consensus.leader_id
        votes = any(voter.directory_id == identity.directory_id for voter in consensus.voters)
        log_end = consensus.last_point if votes else LOG_START
        if leader_id is None:
            return Identified(identity, consensus.term, NO_NODE, "", log_end)
        address = self._member.addresses.of(leader_id)
        return Identified(identity, consensus.term, leader_id, address, log_end)

    # --- who may speak -----------------------------------------------------------------------

    async def _admit(self, sender: PeerIdentity) -> Member:
        member = self._check_cluster(sender)
        if member.incarnations and _has_its_directory(sender, member):
            await member.incarnations.admit(sender)
        # This node may have begun to stop meanwhile.
        return self._check_cluster(sender)

    def _check_cluster(self, sender: PeerIdentity) -> Member:
        member = self._member
        if member is None:
            raise self._not_yet("takes part in no cluster yet")
        if sender.cluster_id != member.cluster_id:
            theirs = "none" if sender.cluster_id is None else format_id(sender.cluster_id)
            raise LogdError(
                f"node {self._node_id} belongs to cluster {format_id(member.cluster_id)}, node "
                f"{sender.node_id} to {theirs}",
                hint="check cluster.peers and cluster.id of both nodes",
                code=ErrorCode.CLUSTER_ID_MISMATCH,
            )
        if self._identity is not None and sender.lineage != self._identity.lineage:
            raise LogdError(
                f"`logd node recover` has separated node {sender.node_id} from node "
                f"{self._node_id}",
                hint="start every node but the recovered one with an empty data directory, and "
                "with the release of that node",
                code=ErrorCode.CLUSTER_ID_MISMATCH,
            )
        if sender.node_id == self._node_id:
            raise InvalidRequestError(
                f"another node says that it is node {self._node_id}, too",
                hint="give each node a node.id of its own",
            )
        return member

    def _check_submit(self, sender: PeerIdentity, call: Submit[Reply], member: Member) -> None:
        command = call.command
        if not isinstance(command, RegisterNode):
            _check_directory(sender, member)
        elif (command.node_id, command.directory_id) != (sender.node_id, sender.directory_id):
            raise InvalidRequestError(
                f"node {sender.node_id} would register node {command.node_id}",
                hint="a node registers itself alone",
            )

    def _not_yet(self, what: str) -> LogdError:
        if self._left:
            return ShuttingDownError(f"node {self._node_id} is stopping", hint="try another node")
        return NotLeaderError(
            f"node {self._node_id} {what}",
            hint="try again in a moment",
            code=ErrorCode.NOT_CONTROLLER,
        )


def _has_its_directory(sender: PeerIdentity, member: Member) -> bool:
    """Whether the sender may be the node that it names; otherwise its address does not count."""
    try:
        _check_directory(sender, member)
    except InvalidRequestError:
        return False
    return True


def _check_directory(sender: PeerIdentity, member: Member) -> None:
    """Refuse a node that forgot what it promised: its directory is not the one that is known.

    Voters are those of the log, committed or not; registrations those that are committed here.
    """
    known = _check_vote(sender, member)
    registered = member.metadata.image.nodes.get(sender.node_id)
    if known is None and registered is not None:
        _check_same(sender, registered.directory_id)


def _check_vote(sender: PeerIdentity, member: Member) -> DirectoryId | None:
    """As `_check_directory`, of voters alone; returns the directory that the sender votes from."""
    image: ClusterImage = member.metadata.image
    if sender.directory_id in image.removed:
        raise refusal_of_removed(sender.node_id, sender.directory_id)
    for voter in member.consensus.voters:
        if voter.node_id == sender.node_id:
            _check_same(sender, voter.directory_id)
            return voter.directory_id
    return None


def _check_same(sender: PeerIdentity, known: DirectoryId) -> None:
    if known != sender.directory_id:
        raise InvalidRequestError(
            f"node {sender.node_id} is known with data directory {format_id(known)}, and "
            f"speaks with {format_id(sender.directory_id)}: its disk was emptied, or two nodes "
            "have one id",
            hint=f"if the old directory is lost: `logd node replace {sender.node_id}`",
        )

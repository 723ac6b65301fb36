"""The metadata machine: judges commands against the image, and replays what was decided.

`handle` decides and changes nothing; only `replay` changes the image. The leader replays records
as it appends them, so that the next command is judged against what is already on its way; on the
loss of leadership `reset` drops what was not committed.

The decisions themselves are functions of image, settings and command, by subject: `topics`,
`nodes`, `voters`, `partitions`, `reassignment`,
`damage`, `ends`, `levels`, `access`, `topology`, `schemas`.
"""

from __future__ import annotations

from typing import Final, TypeVar, cast

from logd_wire.errors import ErrorCode, InvalidRequestError, LogdError

from logd.metadata.access import (
    AccessCommand,
    ChangeAcls,
    DefineUser,
    RemoveUser,
    SetMode,
    SetUser,
    SetVhost,
    change_access,
    founding_records,
)
from logd.metadata.commands import (
    AddAssignedPartitions,
    AddVoter,
    AllocateProducerIds,
    AlterTopic,
    BalanceLeaders,
    ChangePartition,
    Command,
    CreateAssignedTopic,
    CreateTopic,
    DeleteTopic,
    ElectLeaders,
    EvictNode,
    FenceNode,
    FormCluster,
    Outcome,
    ProducerIdBlock,
    RaiseLevel,
    ReassignPartition,
    RegisterNode,
    RemoveNode,
    ReplaceNode,
    Reply,
    ReportDamage,
    ReportEnds,
    TransferLeader,
    UnfenceNode,
    UpdateVoter,
)
from logd.metadata.damage import report_damage
from logd.metadata.elections import preferred, settled
from logd.metadata.ends import report_ends
from logd.metadata.erasures import (
    BoundErasure,
    EraseKeys,
    ErasureCommand,
    ReportErasure,
    ReportTierErasure,
    change_erasures,
)
from logd.metadata.group_configs import ConfigureGroup, configure_group
from logd.metadata.image import ClusterImage, TopicImage
from logd.metadata.levels import raise_level, within_level
from logd.metadata.mirrors import AlterMirror, alter_mirror
from logd.metadata.nodes import (
    evict,
    fence,
    register,
    remove,
    replace_node,
    unfence,
)
from logd.metadata.partitions import change_leaders, change_partition, transfer_leader
from logd.metadata.quotas import AlterQuotas, alter_quotas
from logd.metadata.reassignment import reassign
from logd.metadata.records import (
    ClusterFormed,
    DefaultsChosen,
    LevelRaised,
    MetadataRecord,
    ProducerIdsAllocated,
)
from logd.metadata.refusals import check_id
from logd.metadata.replay import replay
from logd.metadata.restore import Restore, restore
from logd.metadata.schemas import (
    ConfigureSubject,
    DeleteSchemas,
    RegisterSchema,
    SchemaCommand,
    SetNormalize,
    change_schemas,
)
from logd.metadata.settings import MetadataSettings
from logd.metadata.throttle_rates import SetThrottleRates, set_throttle_rates
from logd.metadata.tier import (
    ClaimTier,
    MoveTier,
    RetireTier,
    TierCommand,
    change_tier,
    with_generations,
)
from logd.metadata.tier_attaching import AttachTier, attach_tier
from logd.metadata.topics import alter_topic, create_topic, delete_topic
from logd.metadata.topology import TopologyCommand, change_topology
from logd.metadata.voters import add_voter, update_voter
from logd.model.ids import ClusterId, format_id
from logd.model.units import INT64_MAX

R = TypeVar("R", bound=Reply)

#: Every command. The machine's dispatch and the peer codec cover exactly these.
AnyCommand = (
    FormCluster
    | RegisterNode
    | CreateTopic
    | DeleteTopic
    | AlterTopic
    | CreateAssignedTopic
    | AddAssignedPartitions
    | AllocateProducerIds
    | ChangePartition
    | TransferLeader
    | ReassignPartition
    | ReportDamage
    | ReportEnds
    | AddVoter
    | UpdateVoter
    | RemoveNode
    | ReplaceNode
    | FenceNode
    | UnfenceNode
    | EvictNode
    | ElectLeaders
    | BalanceLeaders
    | RaiseLevel
    | ConfigureGroup
    | SetThrottleRates
    | AlterQuotas
    | AccessCommand
    | TopologyCommand
    | Restore
    | AlterMirror
    | SchemaCommand
    | TierCommand
    | AttachTier
    | ErasureCommand
)

PRODUCER_IDS_PER_BLOCK_MAX: Final = 1_000_000
_EMPTY: Final = ClusterImage()


class MetadataMachine:
    """Owns the newest image, committed or not. One caller at a time."""

    def __init__(self, settings: MetadataSettings, image: ClusterImage = _EMPTY) -> None:
        self._settings = settings
        self._image = image

    @property
    def image(self) -> ClusterImage:
        """The image after everything replayed so far."""
        return self._image

    def replay(self, *records: MetadataRecord) -> None:
        """Take in records, all or none; raises InconsistentLogError."""
        self._image = replay(self._image, records)

    def reset(self, image: ClusterImage) -> None:
        """Return to `image`: the records replayed after it will not be committed."""
        self._image = image

    def handle(self, command: Command[R], now_ms: int) -> Outcome[R]:
        """Decide. Raises a LogdError to refuse; the image is the same afterwards either way.

        `now_ms` is the time of the decision; it only names tiers' generations and dates erasures.
        """
        return cast("Outcome[R]", self._decide(cast("AnyCommand", command), now_ms))

    def _decide(self, command: AnyCommand, now_ms: int) -> Outcome[Reply]:  # noqa: C901, PLR0912, PLR0915 - dispatch
        image, settings = self._image, self._settings
        if image.cluster_id is None and not isinstance(command, FormCluster):
            raise InvalidRequestError("the cluster is not formed yet", retriable=True)
        outcome: Outcome[Reply]
        match command:
            case FormCluster():
                return _form(image, settings.founding_level, command)
            case RegisterNode():
                outcome = register(image, settings, command)
            case CreateTopic() | AlterTopic() | CreateAssignedTopic() | AddAssignedPartitions():
                outcome = _shape_topic(image, settings, command)
            case DeleteTopic():
                outcome = delete_topic(image, command)
            case AllocateProducerIds():
                outcome = _allocate(image, command)
            case ChangePartition():
                outcome = change_partition(image, settings, command)
            case TransferLeader():
                outcome = transfer_leader(image, settings, command)
            case ReassignPartition():
                outcome = reassign(image, settings, command)
            case AddVoter():
                outcome = add_voter(image, command)
            case UpdateVoter():
                outcome = update_voter(image, command)
            case RemoveNode():
                outcome = remove(image, command)
            case ReplaceNode():
                outcome = replace_node(image, settings, command)
            case FenceNode():
                outcome = fence(image, settings, command)
            case UnfenceNode():
                outcome = unfence(image, settings, command)
            case ReportDamage():
                outcome = report_damage(image, settings, command)
            case EvictNode():
                outcome = evict(image, settings, command)
            case ReportEnds():
                outcome = report_ends(image, settings, command)
            case ElectLeaders():
                outcome = change_leaders(image, settings, settled)
            case BalanceLeaders():
                outcome = change_leaders(image, settings, preferred, most=settings.balanced_at_once)
            case RaiseLevel():
                outcome = raise_level(image, command)
            case ConfigureGroup():
                outcome = configure_group(image, command)
            case SetThrottleRates():
                outcome = set_throttle_rates(image, command)
            case AlterQuotas():
                outcome = alter_quotas(image, command)
            case AlterMirror():
                outcome = alter_mirror(image, settings, command)
            case Restore():
                outcome = restore(image, settings, command)
            case SetUser() | RemoveUser() | ChangeAcls() | SetMode() | DefineUser() | SetVhost():
                outcome = change_access(image, command)
            case RegisterSchema() | DeleteSchemas() | ConfigureSubject() | SetNormalize():
                outcome = change_schemas(image, command)
            case MoveTier() | ClaimTier() | RetireTier():
                outcome = change_tier(image, command)
            case AttachTier():
                outcome = attach_tier(image, settings, command)
            case EraseKeys() | BoundErasure() | ReportErasure() | ReportTierErasure():
                outcome = change_erasures(image, command, now_ms)
            case _:
                outcome = change_topology(image, settings, command)
        return within_level(image, with_generations(image, settings, outcome, now_ms))


def _shape_topic(
    image: ClusterImage,
    settings: MetadataSettings,
    command: CreateTopic | AlterTopic | CreateAssignedTopic | AddAssignedPartitions,
) -> Outcome[TopicImage]:
    match command:
        case CreateTopic():
            return create_topic(image, settings, command)
        case AlterTopic():
            return alter_topic(image, settings, command)
        case CreateAssignedTopic():
            return create_topic(image, settings, command.creation, command.assignment)
        case AddAssignedPartitions():
            return alter_topic(image, settings, command.change, command.assignment)


def _form(image: ClusterImage, level: int, command: FormCluster) -> Outcome[ClusterId]:
    check_id(command.cluster_id, "cluster id")
    formed = image.cluster_id
    if formed is None:
        records = (
            ClusterFormed(command.cluster_id),
            LevelRaised(level),
            DefaultsChosen(level),
            *founding_records(command),
        )
        return Outcome(records, command.cluster_id)
    if formed != command.cluster_id:
        raise LogdError(
            f"this is cluster {format_id(formed)}, not {format_id(command.cluster_id)}",
            hint="the data folder belongs to another cluster: check cluster.id and data_dir",
            code=ErrorCode.CLUSTER_ID_MISMATCH,
        )
    return Outcome((), formed)


def _allocate(image: ClusterImage, command: AllocateProducerIds) -> Outcome[ProducerIdBlock]:
    if command.node_id not in image.nodes:
        raise InvalidRequestError(f"node {command.node_id} is not registered")
    if not 1 <= command.count <= PRODUCER_IDS_PER_BLOCK_MAX:
        raise InvalidRequestError(f"{command.count} producer ids cannot make a block")
    first = image.next_producer_id
    if first > INT64_MAX - command.count:
        raise LogdError(
            "all producer ids are used up", code=ErrorCode.PRODUCER_ID_LIMIT, retriable=False
        )
    record = ProducerIdsAllocated(command.node_id, first, command.count)
    return Outcome((record,), ProducerIdBlock(first, command.count))

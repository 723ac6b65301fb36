"""The metadata machine: topics, partitions, nodes, voters and producer ids of the cluster.

Start with `machine`. It checks one of the `commands` against the `image`, and returns `records` and
a reply. Only `replay` applies records to an image; `snapshot` turns an image back into records.

topics      `topics`, `placement`, `disk_room`, `topic_levels`, `topic_compression`, `mirrors`
partitions  `partitions`, `elections`, `reassignment`, `damage`, `ends`
nodes       `nodes`, `voters`, `sessions`, `access_changes`, `levels`, `vacancies`
sickness    `triage`, `witnesses`
security    `access`, `permissions`, `vhost_rights`
AMQP        `topology`, `topology_replay`, `queue_topics`
schemas     `schemas`, `schema_image`, `schema_replay`, `schema_records`
the tier    `tier`, `tier_topics`, `tier_image`, `tier_records`
erasure     `erasures`, `erasure_image`, `erasure_records`
clients     `group_configs`, `producer_ids`, `quotas`, `throttle_rates`
disasters   `restore`, `recovery`
retries     `requests`
images      `table`, `overlay`, `changes`
shared      `settings`, `refusals`
"""

from __future__ import annotations

from logd.metadata.access import ChangeAcls, RemoveUser, SetMode, SetUser
from logd.metadata.changes import topic_changes
from logd.metadata.commands import (
    AccessChanges,
    AddVoter,
    AllocateProducerIds,
    AlterTopic,
    BalanceLeaders,
    ChangePartition,
    ClusterLevel,
    Command,
    CreateTopic,
    DeleteTopic,
    ElectLeaders,
    FenceNode,
    FormCluster,
    Member,
    NodeRemoval,
    PartitionChanges,
    PartitionEnd,
    ProducerIdBlock,
    RaiseLevel,
    ReassignPartition,
    RegisterNode,
    RemoveNode,
    ReplaceNode,
    Reply,
    ReportDamage,
    ReportEnds,
    TopologyChange,
    TransferLeader,
    UnfenceNode,
    UpdateVoter,
    VoterSet,
)
from logd.metadata.image import AccessImage, ClusterImage, NodeImage, TopicImage
from logd.metadata.machine import AnyCommand, MetadataMachine
from logd.metadata.producer_ids import ProducerIdPool
from logd.metadata.records import (
    LevelRaised,
    LogEnd,
    MetadataRecord,
    PartitionImage,
    VoterImage,
    VotersChanged,
)
from logd.metadata.replay import InconsistentLogError, replay
from logd.metadata.sessions import NodeSession, NodeSessions, SessionTiming
from logd.metadata.settings import MetadataSettings
from logd.metadata.snapshot import image_records
from logd.metadata.topology import DeleteQueue

__all__ = [
    "AccessChanges",
    "AccessImage",
    "AddVoter",
    "AllocateProducerIds",
    "AlterTopic",
    "AnyCommand",
    "BalanceLeaders",
    "ChangeAcls",
    "ChangePartition",
    "ClusterImage",
    "ClusterLevel",
    "Command",
    "CreateTopic",
    "DeleteQueue",
    "DeleteTopic",
    "ElectLeaders",
    "FenceNode",
    "FormCluster",
    "InconsistentLogError",
    "LevelRaised",
    "LogEnd",
    "Member",
    "MetadataMachine",
    "MetadataRecord",
    "MetadataSettings",
    "NodeImage",
    "NodeRemoval",
    "NodeSession",
    "NodeSessions",
    "PartitionChanges",
    "PartitionEnd",
    "PartitionImage",
    "ProducerIdBlock",
    "ProducerIdPool",
    "RaiseLevel",
    "ReassignPartition",
    "RegisterNode",
    "RemoveNode",
    "RemoveUser",
    "ReplaceNode",
    "Reply",
    "ReportDamage",
    "ReportEnds",
    "SessionTiming",
    "SetMode",
    "SetUser",
    "TopicImage",
    "TopologyChange",
    "TransferLeader",
    "UnfenceNode",
    "UpdateVoter",
    "VoterImage",
    "VoterSet",
    "VotersChanged",
    "image_records",
    "replay",
    "topic_changes",
]

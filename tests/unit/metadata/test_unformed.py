"""Every command waits for the cluster's first record."""

from __future__ import annotations

from typing import get_args

from logd.metadata import (
    AddVoter,
    AllocateProducerIds,
    AlterTopic,
    AnyCommand,
    BalanceLeaders,
    ChangeAcls,
    ChangePartition,
    Command,
    CreateTopic,
    DeleteTopic,
    ElectLeaders,
    FenceNode,
    FormCluster,
    Member,
    MetadataMachine,
    MetadataSettings,
    RaiseLevel,
    ReassignPartition,
    RemoveNode,
    RemoveUser,
    ReplaceNode,
    ReportDamage,
    ReportEnds,
    SetMode,
    SetUser,
    TransferLeader,
    UnfenceNode,
    UpdateVoter,
    topology,
)
from logd.metadata.access import DefineUser, SetVhost
from logd.metadata.commands import AddAssignedPartitions, CreateAssignedTopic, EvictNode
from logd.metadata.erasure_records import ErasureProgressed
from logd.metadata.erasures import BoundErasure, EraseKeys, ReportErasure, ReportTierErasure
from logd.metadata.group_configs import ConfigureGroup
from logd.metadata.mirrors import AlterMirror
from logd.metadata.quotas import AlterQuotas
from logd.metadata.restore import Restore, RestoreStep
from logd.metadata.schemas import ConfigureSubject, DeleteSchemas, RegisterSchema, SetNormalize
from logd.metadata.throttle_rates import SetThrottleRates
from logd.metadata.tier import ClaimTier, MoveTier, RetireTier
from logd.metadata.tier_attaching import AttachTier
from logd.metadata.tier_records import TierClaimed, TierPointer, TierRetired
from logd.model.access import Mode
from logd.model.erasure import digests_of
from logd.model.ids import LeaderEpoch, NodeId
from logd.model.policies import Policy
from logd.model.quotas import Scope
from logd.model.schemas import Compatibility
from logd.model.topology import Binding, Exchange
from logd.model.vhost_access import VirtualHost
from tests.support.schema_values import stored
from tests.unit.metadata.samples import (
    id_of,
    refused,
    registration,
    topic_id,
)


def test_nothing_else_comes_before_the_cluster_is_formed() -> None:
    machine = MetadataMachine(MetadataSettings())
    commands: list[Command] = [
        registration(1),
        CreateTopic(topic_id("t"), "t"),
        DeleteTopic("t"),
        AlterTopic("t"),
        CreateAssignedTopic(CreateTopic(topic_id("t"), "t"), ()),
        AddAssignedPartitions(AlterTopic("t"), ()),
        AllocateProducerIds(NodeId(1)),
        ChangePartition(topic_id("t"), 0, Member(NodeId(1), 1), LeaderEpoch(0), 0, ()),
        TransferLeader(topic_id("t"), 0, NodeId(1)),
        ReassignPartition(topic_id("t"), 0, None),
        ReportDamage(NodeId(1), id_of("inc-1"), ()),
        ReportEnds(NodeId(1), id_of("inc-1"), ()),
        AddVoter(NodeId(1)),
        UpdateVoter(NodeId(1)),
        RemoveNode(NodeId(1)),
        ReplaceNode(NodeId(1)),
        FenceNode(NodeId(1), id_of("inc-1")),
        UnfenceNode(NodeId(1), id_of("inc-1")),
        EvictNode(NodeId(1), id_of("inc-1"), "disk_slow"),
        ElectLeaders(),
        BalanceLeaders(),
        RaiseLevel(7),
        SetThrottleRates("1", {}, (), id_of("r")),
        ConfigureGroup("g", {}, (), id_of("r")),
        RegisterSchema("s", stored("a"), Compatibility.NONE, (), ()),
        DeleteSchemas("s", 1, False, id_of("r")),
        SetNormalize("s", "true", id_of("r")),
        ConfigureSubject("s", True, "", False, id_of("r")),
        AlterMirror(topic_id("t")),
        MoveTier(topic_id("t"), 0, 1, Member(NodeId(1), 1), LeaderEpoch(0), *[TierPointer()] * 2),
        ClaimTier(TierClaimed(), TierClaimed()),
        RetireTier(TierRetired(topic_id("t"), 1)),
        EraseKeys(id_of("e"), topic_id("t"), digests_of(topic_id("t"), [b"k"])),
        BoundErasure(id_of("e"), ()),
        ReportErasure(ErasureProgressed(id_of("e"), NodeId(1))),
        ReportTierErasure(id_of("e"), ()),
        AttachTier(CreateTopic(topic_id("t"), "t"), "s3://a", (), (), 0),
        Restore(topic_id("b"), id_of("c"), RestoreStep.BEGIN, (), id_of("r")),
        topology.DeclareExchange(Exchange("x", "direct"), id_of("r")),
        topology.DeleteExchange("x", False, id_of("r")),
        topology.SetPolicy(Policy("/", "p", "", '{"expires": 1}'), id_of("r")),
        topology.SetOriginals((), id_of("r")),
        topology.DeletePolicy("/", "p", id_of("r")),
        topology.DeclareQueue(id_of("q"), "q", {}),
        topology.DeleteQueue(id_of("q")),
        topology.ReleaseOwner(NodeId(1), id_of("o")),
        topology.ChangeBinding(Binding("x", "q"), True, id_of("r")),
        SetUser("ann"),
        RemoveUser("ann"),
        DefineUser("ann"),
        SetVhost(VirtualHost("shop")),
        AlterQuotas((), Scope(user="ann"), (), id_of("r")),
        ChangeAcls(),
        SetMode(Mode.OPEN, b""),
    ]
    assert {type(command) for command in commands} == set(get_args(AnyCommand)) - {FormCluster}
    for command in commands:
        assert "not formed" in refused(machine, command).message

"""Bytes that earlier versions wrote: they stay what they are, and they stay readable.

`golden_v1.txt` to `golden_v7.txt` hold one record of each kind of that version, every field with
a value of its own. Versions 1 to 5 are only read by now. A new kind gets a new line; a line is
never changed. With LOGD_REWRITE=1 missing lines are added to the newest. In
`golden_v7.txt`, only `LevelRaised` says 7: the other records need no more than 6.
"""

from __future__ import annotations

import os
from dataclasses import replace
from pathlib import Path
from typing import get_args

import pytest

from logd.metadata import MetadataRecord, PartitionImage
from logd.metadata.erasure_records import (
    ErasureBegun,
    ErasureBounded,
    ErasureEnd,
    ErasureFinished,
    ErasureKeysAdded,
    ErasureProgressed,
    TierErased,
)
from logd.metadata.records import (
    AccessModeSet,
    AclsChanged,
    BindingAdded,
    BindingRemoved,
    ClusterFormed,
    DeclarationKept,
    DefaultsChosen,
    ExchangeDeclared,
    ExchangeDeleted,
    GroupConfigured,
    LevelRaised,
    LogEnd,
    MemoryQueueDeclared,
    MemoryQueueDeleted,
    NodeEvicted,
    NodeFenced,
    NodeRegistered,
    NodeRemoved,
    NodeUnfenced,
    OriginalSet,
    PartitionChanged,
    PartitionsAdded,
    PolicyDeleted,
    PolicySet,
    ProducerIdsAllocated,
    QuotaSet,
    RequestDone,
    ThrottleRatesSet,
    TopicConfigured,
    TopicCreated,
    TopicDeleted,
    UserRemoved,
    UserSet,
    VhostSet,
    VoterImage,
    VotersChanged,
)
from logd.metadata.tier_records import (
    TierAttached,
    TierClaimed,
    TierMoved,
    TierOpened,
    TierPointer,
    TierRetired,
    TierSource,
)
from logd.model.access import (
    Credential,
    Mechanism,
    Mode,
    Operation,
    Pattern,
    Permission,
    Resource,
    Rule,
    User,
)
from logd.model.erasure import Digests
from logd.model.ids import ClusterId, DirectoryId, LeaderEpoch, NodeId, TopicId
from logd.model.originals import Original
from logd.model.policies import Policy
from logd.model.quotas import Measure, Quota, Scope
from logd.model.topology import Binding, Declaration, Exchange
from logd.model.vhost_access import VhostPermission, VirtualHost
from logd.runtime.quorum.record_codec import decode_metadata_record, encode_metadata_record
from tests.support.schema_values import SCHEMA_RECORDS

HERE = Path(__file__).parent


def numbered(first: int) -> bytes:
    return bytes(range(first, first + 16))


def state(number: int) -> PartitionImage:
    nodes = tuple(NodeId(number * 10 + step) for step in (1, 300, 70_000))
    return PartitionImage(
        number, nodes[1], LeaderEpoch(number + 20), nodes, nodes[1:], number + 2**20
    )


def state_of_v2(number: int) -> PartitionImage:
    """With eligible replicas, and node 0 as the leader of before: 0 is not the same as none."""
    return replace(state(number), eligible=(NodeId(number * 10 + 1),), last_known_leader=NodeId(0))


def state_of_v3(number: int) -> PartitionImage:
    """On the move, with a damaged replica."""
    nodes = state(number).replicas
    return replace(
        state(number),
        replicas=(*nodes, NodeId(number * 10 + 2), NodeId(0)),
        isr=nodes[1:],
        adding=(NodeId(number * 10 + 2), NodeId(0)),
        target=(NodeId(0), nodes[1]),
        damaged=nodes[:1],
    )


def state_of_v6(number: int) -> PartitionImage:
    """Without a leader: node 0 has not told where its log ends."""
    nodes = state(number).replicas
    ends = (LogEnd(nodes[2], 7, 2**40 + number), LogEnd(NodeId(0)))
    return replace(
        state_of_v3(number),
        leader_id=NodeId(-1),
        isr=nodes[1:2],
        cut_short=ends,
        loss_epoch=number + 5,
    )


TOPIC = TopicId(numbered(0x40))
OVERRIDES = (("flush", "interval:10ms"), ("retention.ms", "604800000"))
NODE = NodeRegistered(
    NodeId(7),
    DirectoryId(numbered(0x20)),
    numbered(0x30),
    "node7.example:7171",
    "zone-b",
    peer_address="",
    node_epoch=0,
    fenced=False,
)
V1: list[MetadataRecord] = [
    ClusterFormed(ClusterId(numbered(0x10))),
    NODE,
    TopicCreated(TOPIC, "orders.v1", (state(0), state(1)), OVERRIDES),
    TopicConfigured(TOPIC, OVERRIDES[1:]),
    PartitionsAdded(TOPIC, (state(2),)),
    TopicDeleted(TOPIC),
    ProducerIdsAllocated(NodeId(7), 2**40 + 5, 1_000),
    PartitionChanged(
        TOPIC,
        PartitionImage(3, NodeId(-1), LeaderEpoch(9), (NodeId(1), NodeId(2)), (NodeId(2),), 4),
    ),
]
V2: list[MetadataRecord] = [
    ClusterFormed(ClusterId(numbered(0x10))),
    replace(NODE, peer_address="node7.example:7172", node_epoch=2**33, fenced=True),
    TopicCreated(TOPIC, "orders.v1", (state_of_v2(0), state(1)), OVERRIDES),
    TopicConfigured(TOPIC, OVERRIDES[1:]),
    PartitionsAdded(TOPIC, (state_of_v2(2),)),
    TopicDeleted(TOPIC),
    ProducerIdsAllocated(NodeId(7), 2**40 + 5, 1_000),
    PartitionChanged(
        TOPIC,
        PartitionImage(
            3,
            NodeId(-1),
            LeaderEpoch(9),
            (NodeId(1), NodeId(2), NodeId(3)),
            (),
            4,
            (NodeId(2), NodeId(3)),
            NodeId(3),
        ),
    ),
    NodeFenced(NodeId(7), numbered(0x30)),
    NodeUnfenced(NodeId(8), numbered(0x31)),
    NodeRemoved(NodeId(9), DirectoryId(numbered(0x21)), 2**33 + 1),
    VotersChanged(
        (
            VoterImage(NodeId(0), DirectoryId(numbered(0x22)), "node0.example:7172"),
            VoterImage(NodeId(7), DirectoryId(numbered(0x20)), ""),
        )
    ),
]
V3: list[MetadataRecord] = [
    *V2[:2],
    TopicCreated(TOPIC, "orders.v1", (state_of_v2(0), state_of_v3(1)), OVERRIDES),
    V2[3],
    PartitionsAdded(TOPIC, (state_of_v3(2),)),
    *V2[5:7],
    PartitionChanged(TOPIC, state_of_v3(3)),
    *V2[8:],
]
V4: list[MetadataRecord] = [
    V3[0],
    replace(NODE, node_epoch=2**33, fenced=True, vote_withdrawn=True),
    *V3[2:5],
    TopicDeleted(TOPIC, numbered(0x50)),
    *V3[6:],
]
V5: list[MetadataRecord] = [*V4, RequestDone(numbered(0x60), TOPIC)]
V6: list[MetadataRecord] = [*V5[:7], PartitionChanged(TOPIC, state_of_v6(3)), *V5[8:]]
V7: list[MetadataRecord] = [
    V6[0],
    replace(NODE, node_epoch=2**33, metadata_version=7),
    *V6[2:9],
    NodeUnfenced(NodeId(8), numbered(0x31), 7),
    *V6[10:],
    LevelRaised(7),
]
NEW = Credential(Mechanism.SHA_256, numbered(1), 4_096, numbered(2) * 2, numbered(3) * 2)
OLD = Credential(Mechanism.SHA_512, numbered(4), 8_192, numbered(5) * 4, numbered(6) * 4)
#: Only the kinds that version 9 adds.
V9: list[MetadataRecord] = [
    UserSet(User("ann", numbered(0x70), (NEW,), True, True, (OLD,), 2**41)),
    UserRemoved("bob"),
    AclsChanged(
        (Rule("User:ann", Operation.READ, Resource.TOPIC, "orders"),),
        (Rule("User:*", Operation.ALL, Resource.GROUP, "g", Pattern.PREFIXED, Permission.DENY),),
    ),
    AccessModeSet(Mode.ENFORCED, numbered(0x80) * 2),
]
V10: list[MetadataRecord] = [
    ExchangeDeclared(Exchange("orders", "topic", True, True, True, "rest")),
    ExchangeDeleted("old"),
    MemoryQueueDeclared(numbered(0x90), "replies", NodeId(7), (("queue", "true"),), numbered(0xA0)),
    MemoryQueueDeleted(numbered(0x91)),
    BindingAdded(Binding("orders", "audit", "order.#", b"\0\0\0\3\1aV", True)),
    BindingRemoved(Binding("orders", "mail")),
]
V14: list[MetadataRecord] = [GroupConfigured("g", (("consumer.session.timeout.ms", "55000"),))]
V16: list[MetadataRecord] = SCHEMA_RECORDS
V17: list[MetadataRecord] = [NodeEvicted(NodeId(7), numbered(0x30), "disk_slow")]
V18: list[MetadataRecord] = [
    DeclarationKept(numbered(0x90), Declaration(b"\0\0\0\3\1aV", True)),
    PolicySet(Policy("shop", "cap", "^orders", '{"max-length": 7}', -2, "queues")),
    PolicyDeleted("shop", "old"),
    VhostSet(VirtualHost("shop", "The shop", ("live",), "quorum")),
]
V19: list[MetadataRecord] = [OriginalSet(Original("k", "{}", "d"))]
V20: list[MetadataRecord] = [QuotaSet(Quota(Scope(*"tvsuc"), Measure.STORED, 2**40), removed=True)]
V21: list[MetadataRecord] = [DefaultsChosen(22), ThrottleRatesSet("3", (("a", "1"),))]
V22: list[MetadataRecord] = [
    TierClaimed("s3://a/b", ("old", "new"), 3, "host:1", "/data"),
    TierOpened(TopicId(numbered(0x40)), 2**40),
    TierMoved(TopicId(numbered(0x40)), 2, TierPointer(3, 9, 5, 2**62, 7, 1, 4, 8)),
    TierRetired(TopicId(numbered(0x40)), 2**40, 6, True),
]
V24: list[MetadataRecord] = [
    TierAttached(TopicId(numbered(0x40)), 1, (TierSource("a/b-7", (0, 2**40)),)),
    ErasureBegun(
        numbered(0x50),
        TopicId(numbered(0x40)),
        2**40,
        (LeaderEpoch(0), LeaderEpoch(7)),
        1,
    ),
    ErasureKeysAdded(numbered(0x50), Digests(numbered(0x60))),
    ErasureBounded(numbered(0x50), (ErasureEnd(1, 2**40),)),
    ErasureProgressed(numbered(0x50), NodeId(3), (0, 1), 2**40, "full", True),
    TierErased(numbered(0x50), (0, 1)),
    ErasureFinished(numbered(0x50)),
]
FROM_V7 = V7 + V9 + V10 + V14 + V16 + V17 + V18 + V19 + V20 + V21 + V22 + V24


def named(record: MetadataRecord) -> str:
    return type(record).__name__


def read_golden(version: int) -> dict[str, str]:
    path = HERE / f"golden_v{version}.txt"
    lines = path.read_text().splitlines() if path.exists() else []
    return dict(line.split(" ", 1) for line in lines if line and not line.startswith("#"))


def test_there_is_a_line_for_each_kind() -> None:
    kinds = [kind.__name__ for kind in get_args(MetadataRecord)]
    assert sorted(map(named, FROM_V7)) == sorted(kinds)
    golden = read_golden(24)
    if os.environ.get("LOGD_REWRITE") == "1":
        for record in V24:
            golden.setdefault(named(record), encode_metadata_record(record).hex())
        path = HERE / "golden_v24.txt"
        path.write_text("".join(f"{kind} {text}\n" for kind, text in golden.items()))
    stored = [
        kind
        for version in (7, 9, 10, 14, 16, 17, 18, 19, 20, 21, 22, 24)
        for kind in read_golden(version)
    ]
    assert sorted(stored) == sorted(kinds)
    assert list(read_golden(6)) == kinds[: len(V6)]
    assert list(read_golden(5)) == kinds[: len(V5)]
    assert list(read_golden(4)) == kinds[: len(V4)]
    assert list(read_golden(3)) == kinds[: len(V3)]
    assert list(read_golden(2)) == kinds[: len(V2)]
    assert list(read_golden(1)) == kinds[: len(V1)]


@pytest.mark.parametrize("record", V1, ids=named)
def test_version_1_is_read(record: MetadataRecord) -> None:
    assert decode_metadata_record(bytes.fromhex(read_golden(1)[named(record)])) == record


@pytest.mark.parametrize("record", V2, ids=named)
def test_version_2_is_read(record: MetadataRecord) -> None:
    assert decode_metadata_record(bytes.fromhex(read_golden(2)[named(record)])) == record


@pytest.mark.parametrize("record", V3, ids=named)
def test_version_3_is_read(record: MetadataRecord) -> None:
    assert decode_metadata_record(bytes.fromhex(read_golden(3)[named(record)])) == record


@pytest.mark.parametrize("record", V4, ids=named)
def test_version_4_is_read(record: MetadataRecord) -> None:
    assert decode_metadata_record(bytes.fromhex(read_golden(4)[named(record)])) == record


@pytest.mark.parametrize("record", V5, ids=named)
def test_version_5_is_read(record: MetadataRecord) -> None:
    assert decode_metadata_record(bytes.fromhex(read_golden(5)[named(record)])) == record


@pytest.mark.parametrize("record", V6, ids=named)
def test_golden_bytes(record: MetadataRecord) -> None:
    golden = bytes.fromhex(read_golden(6)[named(record)])
    assert decode_metadata_record(golden) == record
    assert encode_metadata_record(record) == golden


@pytest.mark.parametrize("record", FROM_V7, ids=named)
def test_golden_bytes_from_version_7(record: MetadataRecord) -> None:
    golden = bytes.fromhex(read_golden(max(record.version, 7))[named(record)])
    assert decode_metadata_record(golden) == record
    assert encode_metadata_record(record) == golden


def test_golden_bytes_of_an_imported_user() -> None:
    permissions = (VhostPermission("v", "c", "w", "r", "x"),)
    record = UserSet(
        User("ann", b"i" * 16, password_hash=b"h" * 20, tags=("t",), permissions=permissions)
    )
    golden = bytes.fromhex(
        "08128201430a410a03616e6e1210696969696969696969696969696969694214686868686868"
        "68686868686868686868686868684a0174520f0a01761201631a01772201722a0178"
    )
    assert (encode_metadata_record(record), decode_metadata_record(golden)) == (golden, record)

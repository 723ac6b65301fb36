"""The limits of each field in commands and replies: by its type, or by an exception."""

from __future__ import annotations

from dataclasses import replace

import pytest
from logd_wire.errors import InvalidRequestError

from logd.metadata import (
    AllocateProducerIds,
    AlterTopic,
    ClusterLevel,
    Command,
    CreateTopic,
    DeleteTopic,
    FenceNode,
    LogEnd,
    PartitionEnd,
    PartitionImage,
    ReassignPartition,
    RegisterNode,
    ReportEnds,
    TopicImage,
)
from logd.model.ids import NO_NODE, TopicPartitionId
from logd.rpc.peers.commands import decode_command, decode_reply, encode_command, encode_reply

ID = b"i" * 16
STATE = PartitionImage(0, 1, 0, (1,), (1,), 0)


def received(value):
    if isinstance(value, Command):
        return decode_command(encode_command(value))
    return decode_reply(encode_reply(value))


def ends(partition, last_epoch):
    return ReportEnds(1, ID, (PartitionEnd(TopicPartitionId(ID, partition), last_epoch, 0),))


@pytest.mark.parametrize(
    "value",
    [
        CreateTopic(ID, "é", partitions=-2, replication_factor=-1),
        AlterTopic("t", partitions=-2),
        DeleteTopic("t", request_id=b""),
        ends(0, last_epoch=-1),
        TopicImage(b"", "planned", (), ()),
        replace(STATE, leader_id=NO_NODE, last_known_leader=0),
        replace(STATE, cut_short=(LogEnd(1, -1, -1),), loss_epoch=-1),
    ],
)
def test_a_permitted_empty_or_negative_value_arrives(value):
    assert received(value) == value


@pytest.mark.parametrize(
    ("value", "complaint"),
    [
        (FenceNode(1, b""), "incarnation_id has 0 bytes"),
        (FenceNode(NO_NODE, ID), "node_id is -1"),
        (DeleteTopic("t", b"x"), "request_id has 1 bytes"),
        (RegisterNode(1, ID, ID, "", peer_address="\n"), "peer_address"),
        (AllocateProducerIds(1, 0), "count is 0"),
        (ReassignPartition(ID, 0, (1, -1)), "node_id is -1"),
        (ends(-1, 0), "partition is -1"),
        (TopicImage(b"x", "t", (), ()), "topic_id has 1 bytes"),
        (replace(STATE, leader_epoch=-1), "leader_epoch is -1"),
        (replace(STATE, isr=(1, -1)), "isr is -1"),
        (replace(STATE, last_known_leader=-2), "node_id is -2"),
        (ClusterLevel(-1), "level is -1"),
    ],
)
def test_a_malformed_field_is_refused(value, complaint):
    with pytest.raises(InvalidRequestError, match=complaint):
        received(value)

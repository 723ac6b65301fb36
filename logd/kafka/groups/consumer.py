"""ConsumerGroupHeartbeat and ConsumerGroupDescribe: KIP-848, on the machine of logd's members."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from logd_wire.errors import (
    GroupNotEmptyError,
    GroupNotFoundError,
    LogdError,
)

from logd.groups import (
    JOINING,
    GroupDescription,
    GroupSettings,
    Heartbeat,
    MemberDescription,
)
from logd.kafka.codec import Fields
from logd.kafka.edge import Api, KafkaCall
from logd.kafka.errors import Code
from logd.kafka.groups.coordinator import describe_each, explain, refusal, refused_code
from logd.kafka.groups.members import client_id_of, heartbeat_response, host_of, named_partitions

_BOUNDS: Final = GroupSettings()
_CLASSIC_MEMBER: Final = 0
_CONSUMER_MEMBER: Final = 1


async def heartbeat(call: KafkaCall, request: Fields) -> Fields:
    groups, topics = call.edge.services.groups, request["topic_partitions"]
    owned = None if topics is None else [(each["topic_id"], each["partitions"]) for each in topics]
    await groups.wait_loaded(request["group_id"])
    try:
        reply = await groups.heartbeat(call.caller, _said(call, request), owned, 0)
    except GroupNotEmptyError as error:
        explain(call, request["group_id"], error)
        return refusal(Code.GROUP_ID_NOT_FOUND, error)
    except LogdError as error:
        return refusal(refused_code(call, request["group_id"], error), error)
    return heartbeat_response(reply)


def _said(call: KafkaCall, request: Fields) -> Heartbeat:
    member_id, names = request["member_id"], request["subscribed_topic_names"]
    if not member_id and request["member_epoch"] == JOINING:
        member_id = call.edge.services.groups.new_member_id(client_id_of(call))
    # This is max.poll.interval.ms, for which Kafka has no bounds. It counts only at the join.
    rebalance_ms = max(request["rebalance_timeout_ms"], _BOUNDS.rebalance_timeout_ms_min)
    return Heartbeat(
        group_id=request["group_id"],
        member_id=member_id,
        member_epoch=request["member_epoch"],
        instance_id=request["instance_id"],
        rack=request["rack_id"],
        rebalance_timeout_ms=min(rebalance_ms, _BOUNDS.rebalance_timeout_ms_max),
        topics=None if names is None else tuple(names),
        pattern=request["subscribed_topic_regex"],
        assignor=request["server_assignor"],
        client_id=client_id_of(call),
        as_given=True,
    )


async def describe(call: KafkaCall, request: Fields) -> Fields:
    return await describe_each(call, request, "group_ids", _describe)


async def _describe(call: KafkaCall, group_id: str) -> Fields:
    return await described_group(call, group_id, _other_kind, _member)


def _other_kind(group_id: str, group: GroupDescription) -> LogdError | None:
    if group.protocol_type or not group.members:
        # Clients go on with DescribeGroups.
        return GroupNotFoundError(f"group {group_id!r} is classic, empty or a share group")
    return None


async def described_group(
    call: KafkaCall,
    group_id: str,
    other_kind: Callable[[str, GroupDescription], LogdError | None],
    member: Callable[[KafkaCall, MemberDescription], Fields],
) -> Fields:
    """A consumer or share group. `other_kind` refuses one that the request is not for."""
    groups = call.edge.services.groups
    await groups.wait_loaded(group_id)
    try:
        group, _ = await groups.describe(call.caller, group_id)
    except LogdError as error:
        return refusal(refused_code(call, group_id, error), error)
    if (other := other_kind(group_id, group)) is not None:
        return refusal(Code.GROUP_ID_NOT_FOUND, other)
    return {
        "group_state": group.state.title(),
        "group_epoch": group.group_epoch,
        "assignment_epoch": group.assignment_epoch,
        "assignor_name": group.assignor,
        "members": [member(call, each) for each in group.members],
    }


def _member(call: KafkaCall, member: MemberDescription) -> Fields:
    return {
        "member_id": member.member_id,
        "instance_id": member.instance_id,
        "rack_id": member.rack or None,
        "member_epoch": member.member_epoch,
        "client_id": member.client_id,
        "client_host": host_of(member),
        "subscribed_topic_names": member.topics,
        "subscribed_topic_regex": member.pattern or None,
        "assignment": named_partitions(call, member.assigned),
        "target_assignment": named_partitions(call, member.target),
        "member_type": _CLASSIC_MEMBER if member.is_classic else _CONSUMER_MEMBER,
    }


APIS: Final = {
    "ConsumerGroupHeartbeat": Api(heartbeat),
    "ConsumerGroupDescribe": Api(describe, waits=True),
}

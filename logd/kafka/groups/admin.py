"""ListGroups, DescribeGroups and DeleteGroups. An empty group is shown as a classic one."""

from __future__ import annotations

from typing import Final

from logd_wire.errors import (
    GroupNotFoundError,
    LogdError,
)

from logd.groups import (
    GroupDescription,
    GroupListing,
    MemberDescription,
)
from logd.groups.classic.consumers import CONSUMER, encode_assignment, encode_subscription
from logd.groups.share.refusals import is_share_group
from logd.kafka.codec import Fields
from logd.kafka.edge import Api, KafkaCall
from logd.kafka.errors import Code, code_of
from logd.kafka.groups.coordinator import describe_each, group_code, refusal, refused_code
from logd.kafka.groups.members import by_topic, host_of
from logd.runtime.pacing import Pacer

_FIRST_DESCRIBE_WITH_NOT_FOUND: Final = 6
_CLASSIC_STATES: Final = {
    "empty": "Empty",
    "reconciling": "PreparingRebalance",
    "assigning": "CompletingRebalance",
    "stable": "Stable",
}


def _protocol_type(group: GroupListing | GroupDescription) -> str:
    """Empty for a group that has offsets and never had a member."""
    return group.protocol_type or (CONSUMER if group.group_epoch else "")


async def list_groups(call: KafkaCall, request: Fields) -> Fields:
    try:
        found = await call.edge.services.groups.listing(call.caller)
    except LogdError as error:
        code = group_code(call, error)
        # The request is for this node, so there is no other coordinator to look for.
        return {
            "error_code": Code.COORDINATOR_LOAD_IN_PROGRESS
            if code is Code.NOT_COORDINATOR
            else code
        }
    groups = [_listed(each) async for each in Pacer(call.edge.clock).each(found)]
    for field, name in (("group_state", "states_filter"), ("group_type", "types_filter")):
        if wanted := {each.lower() for each in request[name]}:
            groups = [each for each in groups if each[field].lower() in wanted]
    return {"groups": groups}


def _listed(group: GroupListing) -> Fields:
    is_classic = not group.is_share and (group.protocol_type or not group.members)
    return {
        "group_id": group.group_id,
        "protocol_type": _protocol_type(group),
        "group_state": _CLASSIC_STATES[group.state] if is_classic else group.state.title(),
        "group_type": "classic" if is_classic else "share" if group.is_share else "consumer",
    }


async def describe_groups(call: KafkaCall, request: Fields) -> Fields:
    return await describe_each(call, request, "groups", _describe)


async def _describe(call: KafkaCall, group_id: str) -> Fields:
    groups = call.edge.services.groups
    await groups.wait_loaded(group_id)
    try:
        group, _ = await groups.describe(call.caller, group_id)
        if group.is_share:
            raise GroupNotFoundError(is_share_group(group_id).message)
    except GroupNotFoundError as error:
        is_told = call.version >= _FIRST_DESCRIBE_WITH_NOT_FOUND
        return {"group_state": "Dead", **(refusal(code_of(error), error) if is_told else {})}
    except LogdError as error:
        return refusal(refused_code(call, group_id, error), error)
    return {
        "group_state": _CLASSIC_STATES[group.state],
        "protocol_type": _protocol_type(group),
        "protocol_data": group.assignor if group.state == "stable" else "",
        "members": [
            _member(call, group, each) async for each in Pacer(call.edge.clock).each(group.members)
        ],
    }


def _member(call: KafkaCall, group: GroupDescription, member: MemberDescription) -> Fields:
    metadata, assignment = member.metadata, member.assignment
    if not group.protocol_type:
        # Tools that lack ConsumerGroupDescribe see the other kind of member too.
        name_of, held = call.edge.services.topics.name_of, by_topic(member.assigned)
        metadata = encode_subscription(member.topics)
        assignment = encode_assignment({name_of(each): held[each] for each in held})
    return {
        "member_id": member.member_id,
        "group_instance_id": member.instance_id,
        "client_id": member.client_id,
        "client_host": host_of(member),
        "member_metadata": metadata,
        "member_assignment": assignment,
    }


async def delete_groups(call: KafkaCall, request: Fields) -> Fields:
    group_ids = dict.fromkeys(request["groups_names"])
    return {
        "results": [
            {"group_id": each, "error_code": await _delete(call, each)}
            async for each in Pacer(call.edge.clock).each(group_ids)
        ]
    }


async def _delete(call: KafkaCall, group_id: str) -> Code:
    groups = call.edge.services.groups
    await groups.wait_loaded(group_id)
    try:
        await groups.delete(call.caller, group_id)
    except LogdError as error:
        return refused_code(call, group_id, error)
    return Code.NONE


APIS: Final = {
    "ListGroups": Api(list_groups, waits=True),
    "DescribeGroups": Api(describe_groups, waits=True),
    "DeleteGroups": Api(delete_groups, waits=True),
}

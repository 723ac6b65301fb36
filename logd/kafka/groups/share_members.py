"""ShareGroupHeartbeat and ShareGroupDescribe."""

from __future__ import annotations

from typing import Final

from logd_wire.errors import LogdError

from logd.groups import GroupDescription, MemberDescription
from logd.groups.share.members import ShareHeartbeat
from logd.groups.share.refusals import is_consumer_group
from logd.kafka.codec import Fields
from logd.kafka.edge import Api, KafkaCall
from logd.kafka.groups.consumer import described_group
from logd.kafka.groups.coordinator import describe_each, refusal, refused_code
from logd.kafka.groups.members import client_id_of, heartbeat_response, host_of, named_partitions


async def heartbeat(call: KafkaCall, request: Fields) -> Fields:
    services, names = call.edge.services, request["subscribed_topic_names"]
    said = ShareHeartbeat(
        group_id=request["group_id"],
        member_id=request["member_id"],
        member_epoch=request["member_epoch"],
        topics=None if names is None else tuple(names),
        rack=request["rack_id"],
        client_id=client_id_of(call),
    )
    await services.groups.wait_loaded(said.group_id)
    try:
        return heartbeat_response(await services.share_groups.heartbeat(call.caller, said))
    except LogdError as error:
        return refusal(refused_code(call, said.group_id, error), error)


async def describe(call: KafkaCall, request: Fields) -> Fields:
    return await describe_each(call, request, "group_ids", _describe)


async def _describe(call: KafkaCall, group_id: str) -> Fields:
    return await described_group(call, group_id, _other_kind, _member)


def _other_kind(group_id: str, group: GroupDescription) -> LogdError | None:
    return None if group.is_share else is_consumer_group(group_id)


def _member(call: KafkaCall, member: MemberDescription) -> Fields:
    return {
        "member_id": member.member_id,
        "rack_id": member.rack or None,
        "member_epoch": member.member_epoch,
        "client_id": member.client_id,
        "client_host": host_of(member),
        "subscribed_topic_names": member.topics,
        "assignment": named_partitions(call, member.assigned),
    }


APIS: Final = {
    "ShareGroupHeartbeat": Api(heartbeat),
    "ShareGroupDescribe": Api(describe, waits=True),
}

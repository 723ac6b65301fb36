"""Members and their partitions in Kafka's terms."""

from __future__ import annotations

from logd_wire.limits import CLIENT_ID_CHARACTERS_MAX

from logd.groups import (
    HeartbeatReply,
    MemberDescription,
    Partitions,
)
from logd.kafka.codec import Fields
from logd.kafka.edge import KafkaCall
from logd.model.ids import TopicId


def client_id_of(call: KafkaCall) -> str:
    """The client id, cut to what a group stores: Kafka takes any."""
    return "".join(filter(str.isprintable, call.client_id[:CLIENT_ID_CHARACTERS_MAX]))


def host_of(member: MemberDescription) -> str:
    """A slash and the IP address, as Kafka shows it."""
    address = member.client_host.removeprefix("ipv4:").removeprefix("ipv6:")
    return "/" + (address.rpartition(":")[0] or address).strip("[]")


def by_topic(partitions: Partitions) -> dict[TopicId, list[int]]:
    numbers: dict[TopicId, list[int]] = {}
    for topic_id, number in sorted(partitions):
        numbers.setdefault(topic_id, []).append(number)
    return numbers


def named_partitions(call: KafkaCall, partitions: Partitions) -> Fields:
    name_of = call.edge.services.topics.name_of
    return {
        "topic_partitions": [
            {"topic_id": topic_id, "topic_name": name_of(topic_id), "partitions": numbers}
            for topic_id, numbers in by_topic(partitions).items()
        ]
    }


def heartbeat_response(reply: HeartbeatReply) -> Fields:
    response: Fields = {
        "member_id": reply.member_id,
        "member_epoch": reply.member_epoch,
        "heartbeat_interval_ms": reply.heartbeat_interval_ms,
    }
    if reply.assignment is not None:
        held = by_topic(reply.assignment)
        response["assignment"] = {
            "topic_partitions": [{"topic_id": each, "partitions": held[each]} for each in held]
        }
    return response

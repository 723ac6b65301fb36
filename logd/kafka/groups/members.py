"""Members and their partitions in Kafka's terms."""

from __future__ import annotations

from logd_wire.limits import CLIENT_ID_CHARACTERS_MAX

from logd.groups import (
    MemberDescription,
    Partitions,
)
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

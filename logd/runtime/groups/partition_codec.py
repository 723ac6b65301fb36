"""Partitions in the records of a group's log ⇄ protobuf."""

from __future__ import annotations

from collections.abc import Iterable

from logd_proto.v1 import record_pb2 as pb
from logd_wire.errors import DataLossError

from logd.groups.records import Partitions
from logd.model.ids import ID_BYTES, TopicId, TopicPartitionId


def grouped(partitions: Partitions) -> list[pb.GroupPartitions]:
    numbers: dict[TopicId, list[int]] = {}
    for topic_id, number in partitions:
        numbers.setdefault(topic_id, []).append(number)
    return [
        pb.GroupPartitions(topic_id=topic_id, partitions=sorted(numbers[topic_id]))
        for topic_id in sorted(numbers)
    ]


def ungrouped(message: Iterable[pb.GroupPartitions]) -> Partitions:
    return frozenset(
        TopicPartitionId(topic_id_in(each.topic_id), number)
        for each in message
        for number in each.partitions
    )


def topic_id_in(value: bytes) -> TopicId:
    if len(value) != ID_BYTES:
        raise DataLossError(f"an id in a group's log has {len(value)} bytes, not {ID_BYTES}")
    return TopicId(value)

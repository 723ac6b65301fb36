"""ListOffsets, OffsetForLeaderEpoch and DeleteRecords: positions in a partition's log."""

from __future__ import annotations

from functools import partial
from typing import Final

from logd_wire.errors import LogdError

from logd.kafka.codec import Fields
from logd.kafka.edge import Api, KafkaCall
from logd.kafka.errors import Code, code_of
from logd.node.checks import check_count
from logd.node.limits import OFFSET_QUERIES_MAX
from logd.node.services.new_partitions import PartitionWait
from logd.runtime.pacing import Pacer
from logd.runtime.readers.offset_lookup import OffsetTarget

_PLACES: Final[dict[int, OffsetTarget]] = {
    -1: "latest",
    -2: "earliest",
    -3: "max_time",
    -4: "local",
    -5: "uploaded",
    -6: "waiting",
}
_FIRST_VERSION_WITH_OFFSET_NOT_AVAILABLE: Final = 5
_NOT_TRIMMED: Final = {
    Code.INVALID_CONFIG: Code.POLICY_VIOLATION,
    Code.INVALID_REQUEST: Code.OFFSET_OUT_OF_RANGE,
}


async def list_offsets(call: KafkaCall, request: Fields) -> Fields:
    records, topics = call.edge.services.records, _topics(request)
    offset = partial(_offset, call, records.partition_wait(), bool(request["isolation_level"]))
    asked = (offset(topic["name"], each) for topic in topics for each in topic["partitions"])
    times = (each["timestamp"] for topic in topics for each in topic["partitions"])
    by_time = (_PLACES.get(each, "max_time") == "max_time" for each in times)
    found, pacer = iter(await records.look_up_all(asked, by_time)), Pacer(call.edge.clock)
    return {
        "topics": [
            {
                "name": topic["name"],
                "partitions": [
                    {"partition_index": each["partition_index"], **next(found)}
                    async for each in pacer.each(topic["partitions"])
                ],
            }
            async for topic in pacer.each(topics)
        ]
    }


async def _offset(
    call: KafkaCall, wait: PartitionWait, read_committed: bool, name: str, asked: Fields
) -> Fields:
    timestamp: int = asked["timestamp"]
    epoch = asked["current_leader_epoch"]
    try:
        log = await call.edge.services.records.offsets(
            call.caller, name, asked["partition_index"], epoch, wait
        )
        if timestamp < 0 and timestamp not in _PLACES:
            return {"error_code": Code.UNSUPPORTED_VERSION}
        place = _PLACES.get(timestamp, timestamp)
        offset, timestamp = await log.find(place, read_committed=read_committed)
    except LogdError as error:
        code = code_of(error, asked_epoch=epoch)
        is_old = call.version < _FIRST_VERSION_WITH_OFFSET_NOT_AVAILABLE
        if code is Code.OFFSET_NOT_AVAILABLE and is_old:
            # Older clients do not know the code. All of them retry after this one.
            code = Code.NOT_LEADER_OR_FOLLOWER
        return {"error_code": code}
    return {"offset": offset, "timestamp": timestamp, "leader_epoch": log.epoch_at(offset)}


async def offset_for_leader_epoch(call: KafkaCall, request: Fields) -> Fields:
    topics, pacer = [], Pacer(call.edge.clock)
    wait = call.edge.services.records.partition_wait()
    async for topic in pacer.each(_topics(request)):
        answers = [
            {
                "partition": each["partition"],
                **await _end_of_epoch(call, wait, topic["topic"], each),
            }
            async for each in pacer.each(topic["partitions"])
        ]
        topics.append({"topic": topic["topic"], "partitions": answers})
    return {"topics": topics}


async def _end_of_epoch(call: KafkaCall, wait: PartitionWait, name: str, asked: Fields) -> Fields:
    current = asked["current_leader_epoch"]
    try:
        log = await call.edge.services.records.offsets(
            call.caller, name, asked["partition"], current, wait
        )
        epoch, end_offset = log.end_of_epoch(asked["leader_epoch"])
    except LogdError as error:
        return {"error_code": code_of(error, asked_epoch=current)}
    return {"leader_epoch": epoch, "end_offset": end_offset}


async def delete_records(call: KafkaCall, request: Fields) -> Fields:
    topics, pacer = [], Pacer(call.edge.clock)
    async for topic in pacer.each(_topics(request)):
        asked = {each["partition_index"]: each["offset"] for each in topic["partitions"]}
        valid = {index: offset for index, offset in asked.items() if index >= 0 and offset >= -1}
        try:
            starts = await call.edge.services.topics.delete_records(
                call.caller, topic["name"], list(valid.items())
            )
        except LogdError as error:
            starts = dict.fromkeys(valid, error)
        answers = [{"partition_index": n, **_trimmed(n, starts.get(n))} for n in asked]
        topics.append({"name": topic["name"], "partitions": answers})
    return {"topics": topics}


def _trimmed(index: int, start: int | LogdError | None) -> Fields:
    """Without a `start`, the partition or the offset was impossible."""
    if isinstance(start, int):
        return {"low_watermark": start}
    impossible = Code.UNKNOWN_TOPIC_OR_PARTITION if index < 0 else Code.OFFSET_OUT_OF_RANGE
    code = impossible if start is None else code_of(start)
    return {"low_watermark": -1, "error_code": _NOT_TRIMMED.get(code, code)}


def _topics(request: Fields) -> list[Fields]:
    topics: list[Fields] = request["topics"]
    check_count("partitions", sum(len(each["partitions"]) for each in topics), OFFSET_QUERIES_MAX)
    return topics


APIS: Final = {
    "ListOffsets": Api(list_offsets),
    "OffsetForLeaderEpoch": Api(offset_for_leader_epoch),
    "DeleteRecords": Api(delete_records),
}

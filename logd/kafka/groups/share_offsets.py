"""DescribeShareGroupOffsets, AlterShareGroupOffsets and DeleteShareGroupOffsets."""

from __future__ import annotations

from typing import Final

from logd_wire.errors import GroupNotFoundError, LogdError, UnknownTopicError

from logd.groups import OffsetToCommit
from logd.groups.share.refusals import GroupTypeError
from logd.kafka.codec import Fields
from logd.kafka.edge import Api, KafkaCall
from logd.kafka.errors import code_of
from logd.kafka.groups.coordinator import refusal, refused_code
from logd.kafka.schema import NO_UUID
from logd.model.access import Operation
from logd.model.ids import TopicId
from logd.runtime.groups.lag import Lag
from logd.runtime.pacing import Pacer

_NO_OFFSET: Final[Fields] = {"start_offset": -1, "leader_epoch": -1, "lag": -1}


async def describe(call: KafkaCall, request: Fields) -> Fields:
    groups = []
    async for asked in Pacer(call.edge.clock).each(request["groups"]):
        group_id = asked["group_id"]
        try:
            answer = {"topics": _topics(call, asked["topics"], await _lags(call, group_id))}
        except LogdError as error:
            answer = refusal(refused_code(call, group_id, error), error)
        groups.append(answer | {"group_id": group_id})
    return {"groups": groups}


async def _lags(call: KafkaCall, group_id: str) -> dict[TopicId, dict[int, Lag]]:
    """As in Kafka, a group that does not exist has no offsets, and is no error."""
    services = call.edge.services
    await services.groups.wait_loaded(group_id)
    found: dict[TopicId, dict[int, Lag]] = {}
    try:
        await services.share_groups.check_exists(call.caller, Operation.DESCRIBE, group_id)
        lags = await services.groups.lag(call.caller, group_id)
    except (GroupNotFoundError, GroupTypeError):
        return found
    for lag in lags:
        topic_id, number = lag.position.partition
        found.setdefault(topic_id, {})[number] = lag
    return found


def _topics(
    call: KafkaCall, asked: list[Fields] | None, lags: dict[TopicId, dict[int, Lag]]
) -> list[Fields]:
    services = call.edge.services
    if asked is None:
        names = {topic_id: services.topics.name_of(topic_id) for topic_id in lags}
        asked = [
            {"topic_name": names[it], "partitions": list(lags[it])} for it in lags if names[it]
        ]
    topics = []
    for each in asked:
        topic_id, failure = TopicId(NO_UUID), {}
        try:
            topic_id = services.share_groups.visible_topic(call.caller, each["topic_name"]).topic_id
        except UnknownTopicError:
            pass
        except LogdError as error:
            failure = refusal(code_of(error), error)
        known = lags.get(topic_id, {})
        partitions = [_partition(it, known.get(it)) | failure for it in each["partitions"]]
        topics.append(
            {"topic_name": each["topic_name"], "topic_id": topic_id, "partitions": partitions}
        )
    return topics


def _partition(number: int, lag: Lag | None) -> Fields:
    known = {} if lag is None else {"start_offset": lag.position.offset, "lag": lag.records}
    return _NO_OFFSET | known | {"partition_index": number}


async def alter(call: KafkaCall, request: Fields) -> Fields:
    services, group_id = call.edge.services, request["group_id"]
    await services.groups.wait_loaded(group_id)
    ids = await services.groups.topic_ids(
        call.caller, (it["topic_name"] for it in request["topics"])
    )
    offsets = tuple(
        OffsetToCommit(topic_id, each["partition_index"], each["start_offset"])
        for topic in request["topics"]
        if not isinstance(topic_id := ids[topic["topic_name"]], LogdError)
        for each in topic["partitions"]
    )
    try:
        outcomes = iter(await services.share_groups.move(call.caller, group_id, offsets))
    except LogdError as error:
        return refusal(refused_code(call, group_id, error), error)
    responses = []
    for topic in request["topics"]:
        found = ids[topic["topic_name"]]
        partitions = [
            {"partition_index": each["partition_index"]}
            | _outcome(found if isinstance(found, LogdError) else next(outcomes))
            for each in topic["partitions"]
        ]
        responses.append(_named(topic["topic_name"], found) | {"partitions": partitions})
    return {"responses": responses}


async def delete(call: KafkaCall, request: Fields) -> Fields:
    services, group_id = call.edge.services, request["group_id"]
    await services.groups.wait_loaded(group_id)
    try:
        await services.share_groups.check_exists(call.caller, Operation.DELETE, group_id)
        names = (each["topic_name"] for each in request["topics"])
        ids = await services.groups.topic_ids(call.caller, names)
        known = (each for each in ids.values() if not isinstance(each, LogdError))
        topics = [(each, services.share_groups.partitions_of(each)) for each in known]
        await services.groups.delete_offsets(call.caller, group_id, topics)
    except LogdError as error:
        return refusal(refused_code(call, group_id, error), error)
    return {"responses": [_named(name, found) | _outcome(found) for name, found in ids.items()]}


def _named(name: str, found: TopicId | LogdError) -> Fields:
    return {"topic_name": name, "topic_id": NO_UUID if isinstance(found, LogdError) else found}


def _outcome(result: object) -> Fields:
    return refusal(code_of(result), result) if isinstance(result, LogdError) else {}


APIS: Final = {
    "DescribeShareGroupOffsets": Api(describe, waits=True),
    "AlterShareGroupOffsets": Api(alter, waits=True),
    "DeleteShareGroupOffsets": Api(delete, waits=True),
}

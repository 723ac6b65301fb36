"""CreateTopics, DeleteTopics and CreatePartitions."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import partial
from typing import Final

from logd_wire.errors import ErrorCode, InvalidRequestError, UnknownTopicError

from logd.kafka.codec import Fields
from logd.kafka.commands import each_of, refusal
from logd.kafka.config_entries import topic_entries
from logd.kafka.configs import given_settings
from logd.kafka.edge import Api, KafkaCall
from logd.kafka.errors import Code, message_of
from logd.model.ids import ID_BYTES

_NO_ID: Final = bytes(ID_BYTES)


async def create_topics(call: KafkaCall, request: Fields) -> Fields:
    create = partial(_create, call, validate_only=request["validate_only"])
    return {"topics": await _add_each(call, request, create)}


async def _add_each(
    call: KafkaCall, request: Fields, add: Callable[[Fields], Awaitable[Fields]]
) -> list[Fields]:
    """The results of a request that adds partitions, once their leaders can answer."""
    results = await each_of(call, request["topics"], ["name"], partial(_placing, add))
    if not request["validate_only"] and any("error_code" not in each for each in results):
        await call.edge.services.topics.wait_until_open()
    return results


async def _placing(act: Callable[[Fields], Awaitable[Fields]], asked: Fields) -> Fields:
    """Kafka has a code of its own for replicas that the request has chosen."""
    try:
        return await act(asked)
    except InvalidRequestError as error:
        if asked["assignments"] and error.code is ErrorCode.INVALID_REPLICATION_FACTOR:
            return refusal(Code.INVALID_REPLICA_ASSIGNMENT, message_of(error))
        raise


async def _create(call: KafkaCall, asked: Fields, *, validate_only: bool) -> Fields:
    partitions, replicas = asked["num_partitions"], asked["replication_factor"]
    # The service takes 0 for the default, and Kafka does not.
    if partitions == 0:
        return refusal(Code.INVALID_PARTITIONS, "a topic needs a partition; -1 is the default")
    if replicas == 0:
        return refusal(
            Code.INVALID_REPLICATION_FACTOR, "a topic needs a replica; -1 is the default"
        )
    topics = call.edge.services.topics
    topic = await topics.create(
        call.caller,
        asked["name"],
        partitions=0 if partitions == -1 else partitions,
        replication_factor=replicas,
        config=given_settings(asked["configs"]),
        assignment=[(each["partition_index"], each["broker_ids"]) for each in asked["assignments"]],
        validate_only=validate_only,
    )
    entries = topic_entries(topics.settings_of(call.caller, topic))
    return {
        "topic_id": topic.topic_id,
        "num_partitions": len(topic.partitions),
        "replication_factor": topic.replication_factor,
        "configs": [entry.brief() for entry in entries],
        "topic_config_error_code": Code.NONE if entries else Code.TOPIC_AUTHORIZATION_FAILED,
    }


async def delete_topics(call: KafkaCall, request: Fields) -> Fields:
    named = [{"name": name, "topic_id": _NO_ID} for name in request["topic_names"]]
    asked = request["topics"] or named
    return {"responses": await each_of(call, asked, ["name", "topic_id"], partial(_delete, call))}


async def _delete(call: KafkaCall, asked: Fields) -> Fields:
    topics = call.edge.services.topics
    if asked["topic_id"] == _NO_ID:
        return {"topic_id": await topics.delete(call.caller, asked["name"] or "")}
    if asked["name"]:
        return refusal(Code.INVALID_REQUEST, "give the name of a topic or its id, not both")
    try:
        return {"name": await topics.delete_by_id(call.caller, asked["topic_id"])}
    except UnknownTopicError as error:
        return refusal(Code.UNKNOWN_TOPIC_ID, message_of(error))


async def create_partitions(call: KafkaCall, request: Fields) -> Fields:
    async def grow(asked: Fields) -> Fields:
        nodes = [each["broker_ids"] for each in asked["assignments"] or ()]
        await call.edge.services.topics.grow(
            call.caller,
            asked["name"],
            asked["count"],
            validate_only=request["validate_only"],
            assignment=list(enumerate(nodes, asked["count"] - len(nodes))),
        )
        return {}

    return {"results": await _add_each(call, request, grow)}


APIS: Final = {
    "CreateTopics": Api(create_topics),
    "DeleteTopics": Api(delete_topics),
    "CreatePartitions": Api(create_partitions),
}

"""Fetch. There are no fetch sessions: the session id stays 0, and clients name all partitions."""

from __future__ import annotations

from typing import Final

from logd_wire.errors import ErrorCode, LogdError

from logd.kafka.codec import Fields
from logd.kafka.edge import Api, Call, Session
from logd.kafka.errors import Code, code_of
from logd.kafka.leaders import name_leader
from logd.node.poller import Poller, Position

_FIRST_VERSION_BY_ID: Final = 13
#: Clients take any other code in a partition's answer for a fatal error.
_INSTEAD: Final = {
    Code.INVALID_TOPIC_EXCEPTION: Code.UNKNOWN_TOPIC_OR_PARTITION,
    Code.REQUEST_TIMED_OUT: Code.NOT_LEADER_OR_FOLLOWER,
}


def _poller(session: Session) -> Poller:
    return session.edge.services.records.poller(session.caller)


async def fetch(call: Call, request: Fields) -> Fields:
    if request["session_epoch"] > 0:
        return {"error_code": Code.FETCH_SESSION_ID_NOT_FOUND}
    poller = call.session.state(_poller)
    call.session.after_response = poller.sent
    naming = "topic_id" if call.version >= _FIRST_VERSION_BY_ID else "topic"
    found = await poller.poll(
        [(topic[naming], list(map(_position, topic["partitions"]))) for topic in request["topics"]],
        min_bytes=request["min_bytes"],
        max_wait_ms=request["max_wait_ms"],
        bytes_max=request["max_bytes"],
    )
    results = iter(found)
    response: Fields = {"responses": []}
    for topic in request["topics"]:
        answers = []
        for asked, result in zip(topic["partitions"], results, strict=False):
            if isinstance(result, LogdError):
                answer = _refusal(call, asked, result)
                name_leader(call.edge, result, answer, response)
            else:
                answer = {
                    "partition_index": asked["partition"],
                    "high_watermark": result.high_watermark,
                    "last_stable_offset": result.high_watermark,
                    "log_start_offset": result.log_start_offset,
                    "aborted_transactions": () if request["isolation_level"] else None,
                    "records": result.records,
                }
            answers.append(answer)
        response["responses"].append({naming: topic[naming], "partitions": answers})
    return response


def _position(asked: Fields) -> Position:
    return Position(
        asked["partition"],
        asked["fetch_offset"],
        asked["current_leader_epoch"],
        asked["partition_max_bytes"],
    )


def _refusal(call: Call, asked: Fields, error: LogdError) -> Fields:
    code = code_of(error, asked_epoch=asked["current_leader_epoch"])
    if error.code is ErrorCode.UNKNOWN_TOPIC and call.version >= _FIRST_VERSION_BY_ID:
        code = Code.UNKNOWN_TOPIC_ID
    elif error.code is ErrorCode.DATA_LOSS:
        call.edge.warn(error.message, f"a Kafka consumer cannot read on: {error}")
    return {
        "partition_index": asked["partition"],
        "error_code": _INSTEAD.get(code, code),
        "high_watermark": -1,
    }


APIS: Final = {"Fetch": Api(fetch, waits=True)}

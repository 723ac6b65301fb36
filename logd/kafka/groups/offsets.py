"""OffsetCommit, OffsetFetch and OffsetDelete."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

from logd_wire.commit_metadata import application_metadata
from logd_wire.errors import (
    AuthError,
    GroupNotEmptyError,
    GroupNotFoundError,
    LogdError,
)

from logd.groups import (
    Commit,
    InTransaction,
    OffsetCommitted,
    OffsetToCommit,
)
from logd.kafka.codec import Fields
from logd.kafka.edge import Api, KafkaCall, Pending
from logd.kafka.errors import Code, code_of
from logd.kafka.groups.coordinator import explain, refused_code
from logd.kafka.groups.removals import LastRemoval
from logd.model.ids import TopicId
from logd.runtime.pacing import SMALL_ITEMS_AT_ONCE, Pacer

_FIRST_FETCH_WITH_MANY_GROUPS: Final = 8

_Ids = dict[str, TopicId | LogdError]


async def _topic_ids(call: KafkaCall, request: Fields) -> _Ids:
    groups = call.edge.services.groups
    await groups.wait_loaded(request["group_id"])
    return await groups.topic_ids(call.caller, (topic["name"] for topic in request["topics"]))


async def _outcomes(
    call: KafkaCall, request: Fields, code_for: Callable[[str, int], Code]
) -> Fields:
    def outcome(name: str, index: int) -> Fields:
        return {"partition_index": index, "error_code": code_for(name, index)}

    pacer = Pacer(call.edge.clock, SMALL_ITEMS_AT_ONCE)
    return {
        "topics": [
            {
                "name": topic["name"],
                "partitions": [
                    outcome(topic["name"], each["partition_index"])
                    async for each in pacer.each(topic["partitions"])
                ],
            }
            async for topic in pacer.each(request["topics"])
        ]
    }


# --- commit --------------------------------------------------------------------------------------


async def commit(
    call: KafkaCall,
    request: Fields,
    transaction: InTransaction | None = None,
    recode: Callable[[Code, LogdError], Code] = lambda code, _: code,
) -> Fields | Pending:
    """OffsetCommit. TxnOffsetCommit adds its transaction, and has other codes for some errors."""

    async def refused(error: LogdError) -> Fields:
        is_outsider = isinstance(error, GroupNotEmptyError)
        code = refused_code(call, request["group_id"], error)
        if request["member_id"]:
            call.session.state(LastRemoval).note(request["group_id"], code)
        code = recode(Code.UNKNOWN_MEMBER_ID if is_outsider else code, error)
        return await _outcomes(call, request, lambda _name, _index: code)

    is_nobody = not request["member_id"] and transaction is None
    if is_nobody and call.session.state(LastRemoval).is_from(request["group_id"]):
        return await _outcomes(call, request, lambda _name, _index: Code.UNKNOWN_MEMBER_ID)
    ids = await _topic_ids(call, request)
    pacer = Pacer(call.edge.clock, SMALL_ITEMS_AT_ONCE)
    offsets = {
        (topic["name"], each["partition_index"]): OffsetToCommit(
            topic_id,
            each["partition_index"],
            each["committed_offset"],
            max(each["committed_leader_epoch"], -1),
            # A tool that resets offsets may send back what it has read, and expects a replay.
            application_metadata(each["committed_metadata"] or ""),
        )
        async for topic in pacer.each(request["topics"])
        if not isinstance(topic_id := ids[topic["name"]], LogdError)
        async for each in pacer.each(topic["partitions"])
    }
    asked = Commit(
        request["group_id"],
        request["member_id"],
        request["generation_id_or_member_epoch"],
        tuple(offsets.values()),
        instance_id=request["group_instance_id"] or "",
        transaction=transaction,
    )
    try:
        stored = call.edge.services.groups.begin_commit(call.caller, asked)
    except LogdError as error:
        return await refused(error)
    if request.get("retention_time_ms", -1) > 0:
        call.edge.warn.once(
            f"the retention time in the commits of group {request['group_id'][:64]!a} has no"
            " effect: set groups.offsets_retention_ms on the nodes",
            "retention_time_ms",
        )

    async def respond() -> Fields:
        try:
            outcomes = dict(zip(offsets, await stored, strict=True))
        except LogdError as error:
            return await refused(error)

        def code_for(name: str, index: int) -> Code:
            outcome = outcomes.get((name, index), ids[name])
            if not isinstance(outcome, LogdError):
                return Code.NONE
            explain(call, request["group_id"], outcome)
            return recode(code_of(outcome), outcome)

        return await _outcomes(call, request, code_for)

    return asyncio.ensure_future(respond())


# --- fetch ---------------------------------------------------------------------------------------


async def fetch(call: KafkaCall, request: Fields) -> Fields:
    pacer = Pacer(call.edge.clock)
    fetch_one = partial(_fetch, call, pacer, is_stable=request["require_stable"])
    if call.version < _FIRST_FETCH_WITH_MANY_GROUPS:
        return await fetch_one(request)
    asked = {each["group_id"]: each for each in request["groups"]}
    return {
        "groups": [
            await fetch_one(asked[each]) | {"group_id": each} async for each in pacer.each(asked)
        ]
    }


async def _fetch(call: KafkaCall, pacer: Pacer, asked: Fields, *, is_stable: bool) -> Fields:
    stored: dict[str, dict[int, OffsetCommitted | None]] = {}
    unstable: dict[tuple[str, int], Code] = {}
    code = Code.NONE
    try:
        committed, pending = await _read(call, asked, is_stable=is_stable)
    except LogdError as error:
        code = refused_code(call, asked["group_id"], error)
    else:
        for each in committed:
            stored.setdefault(each.topic, {})[each.partition] = each
        for each in pending:
            stored.setdefault(each.topic, {})[each.partition] = None
            unstable[each.topic, each.partition] = Code.UNSTABLE_OFFSET_COMMIT
    wanted: dict[str, dict[int, OffsetCommitted | None]] = {}
    async for topic in pacer.each(asked["topics"] or ()):
        found = stored.get(topic["name"], {})
        of_topic = wanted.setdefault(topic["name"], {})
        of_topic.update((index, found.get(index)) for index in topic["partition_indexes"])
    codes = {name: code or _topic_code(call, name) async for name in pacer.each(wanted)}
    return {
        "error_code": code,
        "topics": [
            {
                "name": name,
                "partitions": [
                    _offset(index, offset, codes.get(name) or unstable.get((name, index), code))
                    async for index, offset in pacer.each(offsets.items())
                ],
            }
            for name, offsets in (stored if asked["topics"] is None else wanted).items()
        ],
    }


async def _read(
    call: KafkaCall, asked: Fields, *, is_stable: bool
) -> tuple[Sequence[OffsetCommitted], Sequence[OffsetCommitted]]:
    """The group's offsets, and with `is_stable` those that an open transaction would replace."""
    groups, group_id = call.edge.services.groups, asked["group_id"]
    is_member = asked.get("member_id") and asked["member_epoch"] >= 0
    member = (asked["member_id"], asked["member_epoch"]) if is_member else ("", -1)
    await groups.wait_loaded(group_id)
    if not is_stable:
        return await groups.fetch_offsets(call.caller, group_id, None, *member, as_given=True), ()
    topics, named = asked["topics"], None
    if topics is not None:
        named = {(topic["name"], index) for topic in topics for index in topic["partition_indexes"]}
    return await groups.fetch_stable_offsets(
        call.caller, group_id, None, *member, as_given=True, named=named
    )


def _topic_code(call: KafkaCall, name: str) -> Code:
    try:
        call.edge.services.topics.describe(call.caller, name)
    except LogdError as error:
        # A missing topic only has no offsets.
        return code_of(error) if isinstance(error, AuthError) else Code.NONE
    return Code.NONE


def _offset(index: int, stored: OffsetCommitted | None, code: Code) -> Fields:
    """Each partition repeats the group's code: a client that missed it would reset its position."""
    return {
        "partition_index": index,
        "committed_offset": stored.offset if stored else -1,
        "committed_leader_epoch": stored.leader_epoch if stored else -1,
        "metadata": application_metadata(stored.metadata) if stored else "",
        "error_code": code,
    }


# --- delete --------------------------------------------------------------------------------------


async def delete(call: KafkaCall, request: Fields) -> Fields:
    groups, ids = call.edge.services.groups, await _topic_ids(call, request)
    codes: dict[str, Code] = {}
    try:
        await groups.delete_offsets(call.caller, request["group_id"], ())
        for topic in request["topics"]:
            name = topic["name"]
            codes[name] = await _delete(call, request["group_id"], ids[name], topic["partitions"])
    except LogdError as error:
        return {"error_code": refused_code(call, request["group_id"], error)}
    unknown = Code.UNKNOWN_TOPIC_OR_PARTITION
    return await _outcomes(call, request, lambda name, at: unknown if at < 0 else codes[name])


async def _delete(
    call: KafkaCall, group_id: str, topic_id: TopicId | LogdError, partitions: list[Fields]
) -> Code:
    if isinstance(topic_id, LogdError):
        return code_of(topic_id)
    numbers = [each["partition_index"] for each in partitions if each["partition_index"] >= 0]
    try:
        await call.edge.services.groups.delete_offsets(call.caller, group_id, [(topic_id, numbers)])
    except GroupNotEmptyError as error:
        explain(call, group_id, error)
        return Code.GROUP_SUBSCRIBED_TO_TOPIC
    except GroupNotFoundError:
        # The group existed, and went with the offsets of an earlier topic.
        pass
    return Code.NONE


APIS: Final = {
    "OffsetCommit": Api(commit),
    "OffsetFetch": Api(fetch, waits=True),
    "OffsetDelete": Api(delete),
}

"""ListTransactions, DescribeTransactions and DescribeProducers, for Kafka's tools."""

from __future__ import annotations

from typing import Final

from logd_wire.errors import LogdError, TransactionNotFoundError

from logd.kafka.codec import Fields
from logd.kafka.edge import Api, KafkaCall
from logd.kafka.errors import Code, code_of, message_of
from logd.kafka.groups.coordinator import group_code
from logd.node.checks import check_count
from logd.node.limits import OFFSET_QUERIES_MAX
from logd.runtime.pacing import Pacer
from logd.transactions import Description, State

#: With those of Kafka's that no id has here.
_STATES: Final = frozenset({*State, "PrepareEpochFence", "Dead"})


async def list_transactions(call: KafkaCall, request: Fields) -> Fields:
    try:
        found = await call.edge.services.transactions.listing(call.caller)
    except LogdError as error:
        # Admin clients repeat the request after this code only.
        code = Code.COORDINATOR_LOAD_IN_PROGRESS if error.retriable else _code(call, error)
        return {"error_code": code}
    states, producer_ids = set(request["state_filters"]), set(request["producer_id_filters"])
    duration_ms, now_ms = request["duration_filter"], call.edge.clock.wall_ms()

    def is_wanted(each: Description) -> bool:
        return (
            (not states or each.state in states)
            and (not producer_ids or each.producer.producer_id in producer_ids)
            and (duration_ms < 0 or 0 <= each.started_ms < now_ms - duration_ms)
        )

    return {
        "unknown_state_filters": sorted(states - _STATES),
        "transaction_states": [
            _listed(each) async for each in Pacer(call.edge.clock).each(found) if is_wanted(each)
        ],
    }


def _listed(found: Description) -> Fields:
    return {
        "transactional_id": found.transactional_id,
        "producer_id": found.producer.producer_id,
        "transaction_state": found.state.value,
    }


def _code(call: KafkaCall, error: LogdError) -> Code:
    if isinstance(error, TransactionNotFoundError):
        return Code.TRANSACTIONAL_ID_NOT_FOUND
    return group_code(call, error, Code.TRANSACTIONAL_ID_AUTHORIZATION_FAILED)


async def describe_transactions(call: KafkaCall, request: Fields) -> Fields:
    names = dict.fromkeys(request["transactional_ids"])
    check_count("transactional ids", len(names), OFFSET_QUERIES_MAX)
    return {
        "transaction_states": [
            await _describe(call, name) async for name in Pacer(call.edge.clock).each(names)
        ]
    }


async def _describe(call: KafkaCall, name: str) -> Fields:
    try:
        found = await call.edge.services.transactions.describe(call.caller, name)
    except LogdError as error:
        return {"transactional_id": name, "error_code": _code(call, error)}
    return _listed(found) | {
        "producer_epoch": found.producer.epoch,
        "transaction_timeout_ms": found.timeout_ms,
        "transaction_start_time_ms": found.started_ms,
        "topics": [{"topic": topic, "partitions": numbers} for topic, numbers in found.topics],
    }


async def describe_producers(call: KafkaCall, request: Fields) -> Fields:
    asked: dict[str, dict[int, None]] = {}
    for topic in request["topics"]:
        asked.setdefault(topic["name"], {}).update(dict.fromkeys(topic["partition_indexes"]))
    check_count("partitions", sum(map(len, asked.values())), OFFSET_QUERIES_MAX)
    topics, pacer = [], Pacer(call.edge.clock)
    for name, indexes in asked.items():
        answers = [
            {"partition_index": n, **await _producers(call, name, n)}
            async for n in pacer.each(indexes)
        ]
        topics.append({"name": name, "partitions": answers})
    return {"topics": topics}


async def _producers(call: KafkaCall, name: str, partition: int) -> Fields:
    try:
        found = await call.edge.services.records.producers(call.caller, name, partition)
    except LogdError as error:
        return {"error_code": code_of(error), "error_message": message_of(error)}
    return {
        "active_producers": [
            {
                "producer_id": each.producer_id,
                "producer_epoch": each.epoch,
                "last_sequence": each.last_sequence,
                "last_timestamp": each.last_ms,
                "coordinator_epoch": -1,
                "current_txn_start_offset": each.open_from,
            }
            for each in found
        ]
    }


APIS: Final = {
    "ListTransactions": Api(list_transactions, waits=True),
    "DescribeTransactions": Api(describe_transactions, waits=True),
    "DescribeProducers": Api(describe_producers),
}

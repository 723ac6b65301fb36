"""Produce and InitProducerId."""

from __future__ import annotations

import asyncio
import itertools
from struct import Struct
from typing import Final

from logd_wire.errors import AuthError, ErrorCode, LogdError, NotLeaderError

from logd.kafka.codec import Fields
from logd.kafka.edge import Api, Call, Pending, Session
from logd.kafka.errors import Code, code_of, message_of, no_transactions
from logd.kafka.leaders import name_leader
from logd.node import limits
from logd.node.checks import ACKS, check_count
from logd.node.writer import Batch, Result

#: Kafka does not count its own write against `timeout_ms`, so a sync always gets this long.
_TIMEOUT_MS_MIN: Final = 1_000
#: Producer id, epoch and first sequence in the header of a batch.
_PRODUCER: Final = Struct(">43xqhi")
#: A client has seen a refusal after this time, and sends its batches in order again.
_GAP_MS: Final = 2_000
_FIRST_VERSION_WITH_INVALID_RECORD: Final = 8

#: Topic, partition, producer id and producer epoch.
_Sequence = tuple[str, int, int, int]


class _Response:
    """Collects the results of one request, until all are there or its time is over."""

    def __init__(self, call: Call, request: Fields, count: int) -> None:
        loop = asyncio.get_running_loop()
        self.future: Pending = loop.create_future()
        self.fields: Fields = {"responses": []}
        self._call = call
        self._acks = request["acks"]
        self._missing = count
        timeout_ms = max(request["timeout_ms"], _TIMEOUT_MS_MIN) if count else 0
        self._timer = loop.call_later(timeout_ms / 1000, self._finish)

    def settle(self, answer: Fields, result: Result) -> None:
        if self.future.done():
            return
        if not isinstance(result, LogdError):
            answer["error_code"] = 0
            answer["base_offset"] = result.base_offset
            answer["log_start_offset"] = result.log_start_offset
        elif self._acks:
            answer["error_code"] = self._code(result)
            answer["error_message"] = message_of(result)
            name_leader(self._call.edge, result, answer, self.fields)
        else:
            # With acks=0, only a closed connection makes the client refresh its metadata.
            self._timer.cancel()
            self.future.set_exception(result)
            return
        self._missing -= 1
        if not self._missing:
            self._finish()

    def _code(self, error: LogdError) -> Code:
        code = code_of(error) if self._acks in ACKS else Code.INVALID_REQUIRED_ACKS
        if code is Code.INVALID_RECORD and self._call.version < _FIRST_VERSION_WITH_INVALID_RECORD:
            return Code.INVALID_REQUEST
        return code

    def _finish(self) -> None:
        self._timer.cancel()
        self.future.set_result(self.fields if self._acks else None)


class _Producing:
    """The write path of one connection.

    A partition takes any sequence from a producer that it does not know. If it refused the first
    batch and took the second, the retry of the first would be out of order for ever. So a request
    with a first batch is finished before the next one starts, and its refusal extends to the
    batches that the client has sent behind it.
    """

    def __init__(self, session: Session) -> None:
        edge = session.edge
        self._clock = edge.clock
        self._writer = edge.services.records.writer(
            session.caller,
            lambda batch, result: self._settle(batch.id, result),
            meter=edge.requests.of("kafka.Produce"),
            where="Kafka's Produce",
        )
        self._ids = itertools.count()
        self._open: dict[int, tuple[_Response, Fields]] = {}
        self._firsts: dict[int, _Sequence] = {}
        self._gaps: set[_Sequence] = set()
        self._gaps_until_ms = 0

    async def produce(self, call: Call, request: Fields) -> Pending:
        count = sum(len(topic["partition_data"]) for topic in request["topic_data"])
        check_count("batches", count, limits.PRODUCE_BATCHES_MAX)
        if self._gaps and self._clock.monotonic_ms() > self._gaps_until_ms:
            self._gaps.clear()
        response = _Response(call, request, count)
        batches = []
        for topic in request["topic_data"]:
            name, topic_id = topic["name"], b""
            answers: list[Fields] = []
            response.fields["responses"].append({"name": name, "partition_responses": answers})
            for given in topic["partition_data"]:
                index, records = given["index"], given["records"] or b""
                batch = Batch(next(self._ids), topic_id, index, -1, request["acks"], records)
                answer = {"index": index, "error_code": Code.REQUEST_TIMED_OUT, "base_offset": -1}
                answers.append(answer)
                self._open[batch.id] = response, answer
                try:
                    self._check(name, batch, request["transactional_id"])
                    batch.topic_id = topic_id = topic_id or self._writer.topic_id(name)
                except LogdError as error:
                    self._writer.refuse(batch, error.with_traceback(None))
                else:
                    batches.append(batch)
        await self._writer.write(batches)
        if self._firsts:
            await asyncio.wait([response.future])
        return response.future

    def _check(self, name: str, batch: Batch, transactional_id: str | None) -> None:
        if transactional_id:
            raise no_transactions()
        if len(batch.records) < _PRODUCER.size:
            return
        producer_id, epoch, number = _PRODUCER.unpack_from(batch.records)
        sequence = (name, batch.partition, producer_id, epoch)
        if number == 0 and producer_id >= 0:
            self._firsts[batch.id] = sequence
            self._gaps.discard(sequence)
        elif sequence in self._gaps:
            raise NotLeaderError(
                f"the producer's first batch for {name}-{batch.partition} was refused",
                hint="send that one again, then this one",
            )

    def _settle(self, batch_id: int, result: Result) -> None:
        sequence = self._firsts.pop(batch_id, None)
        if sequence and _is_passing(result) and len(self._gaps) < limits.PRODUCE_BATCHES_MAX:
            self._gaps.add(sequence)
            self._gaps_until_ms = self._clock.monotonic_ms() + _GAP_MS
        response, answer = self._open.pop(batch_id)
        response.settle(answer, result)


def _is_passing(result: Result) -> bool:
    """Whether the batch was refused, and Kafka's clients send it again."""
    return isinstance(result, LogdError) and (
        result.retriable or result.code is ErrorCode.CORRUPT_BATCH
    )


async def produce(call: Call, request: Fields) -> Pending:
    return await call.session.state(_Producing).produce(call, request)


async def init_producer_id(call: Call, request: Fields) -> Fields:
    """A producer that has an id gets a new one, as from Kafka without a transactional id."""
    if request["transactional_id"]:
        call.edge.warn("transactions", f"{call.caller.peer}: {no_transactions()}")
        return {"error_code": Code.TRANSACTIONAL_ID_AUTHORIZATION_FAILED, "producer_epoch": -1}
    try:
        producer_id, epoch = await call.edge.services.records.init_producer_id(call.caller)
    except AuthError:
        return {"error_code": Code.CLUSTER_AUTHORIZATION_FAILED, "producer_epoch": -1}
    except LogdError:
        # The controller is away. Every client retries this code.
        return {"error_code": Code.COORDINATOR_LOAD_IN_PROGRESS, "producer_epoch": -1}
    return {"producer_id": producer_id, "producer_epoch": epoch}


APIS: Final = {"Produce": Api(produce, meters_itself=True), "InitProducerId": Api(init_producer_id)}

"""Produce."""

from __future__ import annotations

from struct import Struct
from typing import Final, cast

from logd_wire.errors import ChecksumError, LogdError, NotLeaderError
from logd_wire.records import Buffer

from logd.kafka import framing
from logd.kafka.codec import Fields
from logd.kafka.edge import FramesApi, KafkaEdge, Rest, Session
from logd.kafka.errors import Code, code_of, message_of
from logd.kafka.leaders import name_leader
from logd.kafka.outbox import Outbox, Owed
from logd.kafka.produce_codec import PRODUCE, Request, RequestReader, write_success
from logd.kafka.transactions.codes import batch_code
from logd.node import limits
from logd.node.checks import ACKS, check_count
from logd.node.writer import Batch, Result
from logd.runtime.records.outcomes import ProduceOutcome

#: Kafka does not count its own write against `timeout_ms`, so a sync always gets this long.
_TIMEOUT_MS_MIN: Final = 1_000
#: Producer id, epoch and first sequence in the header of a batch.
_PRODUCER: Final = Struct(">43xqhi")
#: A client has seen a refusal after this time, and sends its batches in order again.
_GAP_MS: Final = 2_000
_FIRST_VERSION_WITH_INVALID_RECORD: Final = 8

#: Topic, partition, producer id and producer epoch.
_Sequence = tuple[str, int, int, int]


class _Response(Owed):
    """Collects the results of one request, whose batches have the ids from `first_id` on."""

    __slots__ = ("_edge", "_request", "failure", "first_id", "results")

    def __init__(self, edge: KafkaEdge, request: Request, size: int, first_id: int) -> None:
        count, timeout_ms = len(request.batches), max(request.timeout_ms, _TIMEOUT_MS_MIN)
        super().__init__(size, count, edge.clock.monotonic_ms() + timeout_ms)
        self._edge = edge
        self._request = request
        self.first_id = first_id
        self.results: list[Result | None] = [None] * count
        self.failure: LogdError | None = None

    def frame(self) -> bytes:
        request = self._request
        if not request.acks:
            if self.failure is not None:
                # With acks=0, only a closed connection makes the client refresh its metadata.
                raise self.failure
            return b""
        if self.failure is None and not self.missing:
            return write_success(request, cast("list[ProduceOutcome]", self.results))
        results = iter(self.results)
        fields: Fields = {"responses": []}
        for name, partitions in request.topics:
            answers = [self._answer(index, next(results), fields) for index in partitions]
            fields["responses"].append({"name": name, "partition_responses": answers})
        header = framing.Header(PRODUCE, request.version, request.correlation_id, "")
        return b"".join(framing.encode_response(header, fields))

    def _answer(self, index: int, result: Result | None, response: Fields) -> Fields:
        answer: Fields = {"index": index, "base_offset": -1}
        if result is None:
            answer["error_code"] = Code.REQUEST_TIMED_OUT
        elif isinstance(result, LogdError):
            answer["error_code"] = self._code(result)
            answer["error_message"] = message_of(result)
            name_leader(self._edge, result, answer, response)
        else:
            answer["base_offset"] = result.base_offset
            answer["log_append_time_ms"] = result.log_append_time_ms
            answer["log_start_offset"] = result.log_start_offset
        return answer

    def _code(self, error: LogdError) -> Code:
        request = self._request
        if request.acks not in ACKS:
            return Code.INVALID_REQUIRED_ACKS
        code = batch_code(request.version, error) if request.transactional else code_of(error)
        # Clients repeat a batch after this code. That helps only if it was damaged on its way.
        if code is Code.CORRUPT_MESSAGE and not isinstance(error, ChecksumError):
            code = Code.INVALID_RECORD
        if code is Code.INVALID_RECORD and request.version < _FIRST_VERSION_WITH_INVALID_RECORD:
            return Code.INVALID_REQUEST
        return code


class _Producing:
    """The write path of one connection.

    A partition takes any sequence from a producer that it does not know. If it refused the first
    batch and took the second, the retry of the first would be out of order for ever. So the next
    batch for that partition waits for the result of the first, and a refusal of the first extends
    to the batches that the client has sent behind it.
    """

    _outbox: Outbox

    def __init__(self, session: Session) -> None:
        self._edge = edge = session.edge
        self._writer = edge.services.records.writer(
            session.caller,
            self._settle,
            meter=edge.requests.of("kafka.Produce"),
            where="Kafka's Produce",
        )
        self._reader = RequestReader()
        self._next_id = 0
        self._open: dict[int, _Response] = {}
        #: First batches without a result: by their id, and the latest of each sequence.
        self._firsts: dict[int, _Sequence] = {}
        self._beginning: dict[_Sequence, int] = {}
        self._gaps: set[_Sequence] = set()
        self._gaps_until_ms = 0

    async def produce(self, session: Session, frames: list[Buffer], outbox: Outbox) -> None:
        self._outbox = outbox
        if self._gaps and self._edge.clock.monotonic_ms() > self._gaps_until_ms:
            self._gaps.clear()
        batches: list[Batch] = []
        try:
            for frame in frames:
                request = self._reader.read(frame)
                session.client_id = request.client_id
                check_count("batches", len(request.batches), limits.PRODUCE_BATCHES_MAX)
                if self._beginning and self._follows_first(request):
                    before, batches = batches, []
                    await self._writer.write(before)
                    await outbox.drain()
                self._accept(request, len(frame), batches)
        except LogdError:
            # The requests before an unusable one are served.
            await self._writer.write(batches)
            raise
        await self._writer.write(batches)

    def _follows_first(self, request: Request) -> bool:
        records = iter(request.batches)
        return any(
            (name, index, *_producer_of(next(records))[:2]) in self._beginning
            for name, partitions in request.topics
            for index in partitions
        )

    def _accept(self, request: Request, size: int, batches: list[Batch]) -> None:
        """Owe the response, and add those batches that are not refused at once."""
        response = _Response(self._edge, request, size, self._next_id)
        self._outbox.add(response)
        records, acks, transactional = iter(request.batches), request.acks, request.transactional
        for name, partitions in request.topics:
            for index in partitions:
                batch = Batch(self._next_id, b"", index, -1, acks, next(records), transactional)
                self._next_id += 1
                self._open[batch.id] = response
                try:
                    self._check_sequence(name, batch)
                    batch.topic_id = self._writer.topic_id(name)
                except LogdError as error:
                    self._writer.refuse(batch, error.with_traceback(None))
                else:
                    batches.append(batch)
        # The broker decides how long the bytes stay.
        request.batches.clear()

    def _check_sequence(self, name: str, batch: Batch) -> None:
        producer_id, epoch, number = _producer_of(batch.records)
        if producer_id < 0:
            return
        sequence = (name, batch.partition, producer_id, epoch)
        if number == 0:
            self._firsts[batch.id] = sequence
            self._beginning[sequence] = batch.id
            self._gaps.discard(sequence)
        elif sequence in self._gaps:
            raise NotLeaderError(
                f"the producer's first batch for {name}-{batch.partition} was refused",
                hint="send that one again, then this one",
            )

    def _settle(self, batch: Batch, result: Result) -> None:
        if self._firsts and (sequence := self._firsts.pop(batch.id, None)):
            if self._beginning.get(sequence) == batch.id:
                del self._beginning[sequence]
            if _is_passing(result) and len(self._gaps) < limits.PRODUCE_BATCHES_MAX:
                self._gaps.add(sequence)
                self._gaps_until_ms = self._edge.clock.monotonic_ms() + _GAP_MS
        response = self._open.pop(batch.id)
        response.results[batch.id - response.first_id] = result
        if isinstance(result, LogdError):
            response.failure = result
        response.missing -= 1
        if not response.missing:
            self._outbox.wake()


def _producer_of(records: Buffer) -> tuple[int, ...]:
    return _PRODUCER.unpack_from(records) if len(records) >= _PRODUCER.size else (-1, -1, -1)


def _is_passing(result: Result) -> bool:
    """Whether the batch was refused, and Kafka's clients send it again."""
    return isinstance(result, LogdError) and (result.retriable or isinstance(result, ChecksumError))


def produce(session: Session, frames: list[Buffer], outbox: Outbox) -> Rest | None:
    return session.state(_Producing).produce(session, frames, outbox)


APIS: Final = {"Produce": FramesApi(produce)}

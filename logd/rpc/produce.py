"""The produce stream: batches in, results out, both without waiting for each other."""

from __future__ import annotations

import asyncio
from typing import Final

from logd_proto.v1 import log_pb2
from logd_wire.errors import LogdError

from logd.model.transactions import Transactional
from logd.node.checks import check_count
from logd.node.limits import PRODUCE_BATCHES_MAX
from logd.node.writer import Batch, Rest, Result
from logd.rpc.api import ServerStream
from logd.rpc.edge import Edge
from logd.rpc.errors import to_proto
from logd.rpc.produce_parts import PartsReader
from logd.runtime.signal import Wake

METHOD: Final = "/logd.v1.Log/Produce"

#: Results that may be owed to one stream. A client that sends and does not read stops here.
UNANSWERED_MAX: Final = 10_000
#: Results in one response: with the longest error texts still far below a message's limit.
RESULTS_PER_RESPONSE_MAX: Final = 2_000


class ProduceStream:
    """One stream: callbacks take its requests and send its results.

    What has to wait goes to two tasks: that of `run` reads, and a second one writes.
    """

    def __init__(self, edge: Edge, stream: ServerStream) -> None:
        self._stream = stream
        self._batches = edge.services.records.writer(
            stream.caller, self._answer, meter=edge.requests.of("Produce"), where=METHOD
        )
        self._parts = PartsReader(stream, self._batches, edge.services.records.arrivals)
        self._ready: list[tuple[int, Result]] = []
        #: Batches that get an answer and whose answer is not written.
        self._unanswered = 0
        self._answers = edge.services.records.answers
        #: Whether the pass of answers or the writing task is going to look at `_ready`.
        self._is_woken = False
        #: What the request that `_take` has begun last leaves for the reading task.
        self._rest: Rest | None = None
        self._is_taking = False
        self._reading = True
        self._news = Wake(edge.clock)
        self._written = Wake(edge.clock)

    async def run(self) -> None:
        """Serve the stream to its end; everything accepted is answered before an error ends it."""
        writer = asyncio.ensure_future(self._write_results())
        writer.add_done_callback(lambda _: self._written.set())
        ending: LogdError | None = None
        try:
            try:
                await self._read_requests(writer)
            except LogdError as error:
                ending = error
            await self._finish_taken()
            self._reading = False
            self._news.set()
            await writer
        finally:
            # It must have ended before the call does: a write may not follow the call's status.
            writer.cancel()
            self._reading = False
            if self._rest is not None:
                self._rest.close()
            await asyncio.gather(writer, return_exceptions=True)
        if ending is not None:
            raise ending

    async def _read_requests(self, writer: asyncio.Future[None]) -> None:
        while not writer.done():
            if self._unanswered >= UNANSWERED_MAX or not self._batches.has_room:
                await self._wait_for_room(writer)
            request = await self._stream.read(self._take)
            if await self._finish_taken():
                continue
            if request is None:
                return
            assert isinstance(request, log_pb2.ProduceRequest)
            batches, size = self._taken(request)
            # While this stream waits below, one copy of its bytes is enough.
            del request
            if size:
                await self._parts.receive(batches[0], size)
            else:
                await self._batches.write(batches)

    def _take(self, request: log_pb2.ProduceRequest) -> bool:
        """Implements `Take`. A full budget leaves a rest, so the stream then reads no further."""
        given = request.batches[:]
        if (
            not 0 < len(given) <= PRODUCE_BATCHES_MAX
            or self._unanswered + len(given) >= UNANSWERED_MAX
            or given[0].size
        ):
            return False
        self._is_taking = True
        self._rest = self._batches.start(self._copied(given, request.transactional_id))
        self._is_taking = False
        return self._rest is None

    async def _finish_taken(self) -> bool:
        """Whether `_take` had left a rest."""
        rest, self._rest = self._rest, None
        if rest is not None:
            await rest
        return rest is not None

    async def _wait_for_room(self, writer: asyncio.Future[None]) -> None:
        """Read no further while too many results are owed, or while the budget is used up.

        A request has to be read before its size is known, so each stream may hold one beyond the
        budget; those that come to a full budget do not even read that.
        """
        while self._unanswered >= UNANSWERED_MAX and not writer.done():
            await self._written.wait(None)
        await self._batches.wait_for_room()

    def _taken(self, request: log_pb2.ProduceRequest) -> tuple[list[Batch], int]:
        """Copy the batches out of a request; with the size of one whose parts follow, or 0."""
        # Slicing is cheaper than iterating, which ends with an IndexError.
        given = request.batches[:]
        check_count("batches", len(given), PRODUCE_BATCHES_MAX)
        size = given[0].size if len(given) == 1 else 0
        return self._copied(given, request.transactional_id), size

    def _copied(self, given: list[log_pb2.ProduceBatch], transactional_id: str) -> list[Batch]:
        batches = []
        for each in given:
            acks = each.acks
            batches.append(
                Batch(each.id, each.topic_id, each.partition, each.leader_epoch, acks, each.records)
            )
            self._unanswered += acks != 0
        if transactional_id:
            transactional = Transactional(transactional_id)
            for batch in batches:
                batch.transactional = transactional
        return batches

    def _answer(self, batch: Batch, result: Result) -> None:
        if batch.acks != 0:
            self._ready.append((batch.id, result))
            if not self._is_woken:
                self._is_woken = True
                self._answers.add(self._send, self._unanswered == 1 and not self._is_taking)

    def _send(self) -> None:
        ready = self._ready
        if (
            self._reading
            and 0 < len(ready) <= RESULTS_PER_RESPONSE_MAX
            and self._unanswered < UNANSWERED_MAX
            and self._stream.offer(_response(ready).SerializeToString())
        ):
            self._unanswered -= len(ready)
            ready.clear()
            self._is_woken = False
        else:
            self._news.set()

    async def _write_results(self) -> None:
        while self._reading or self._unanswered:
            if not self._ready:
                self._is_woken = False
                await self._news.wait(None)
                continue
            ready = self._ready[:RESULTS_PER_RESPONSE_MAX]
            del self._ready[:RESULTS_PER_RESPONSE_MAX]
            await self._stream.write(_response(ready))
            self._unanswered -= len(ready)
            self._written.set()


def _response(ready: list[tuple[int, Result]]) -> log_pb2.ProduceResponse:
    response = log_pb2.ProduceResponse()
    add = response.results.add
    for batch_id, result in ready:
        if isinstance(result, LogdError):
            add(id=batch_id, error=to_proto(result))
            continue
        add(
            id=batch_id,
            base_offset=result.base_offset,
            leader_epoch=result.leader_epoch,
            append_time_ms=result.append_time_ms,
            synced=result.synced,
            replicas=result.replicas,
            log_start_offset=result.log_start_offset,
            duplicate=result.duplicate,
            deduplicated=result.deduplicated,
            deduplicated_ids=result.deduplicated.ids if result.deduplicated else None,
            is_append_time=result.log_append_time_ms >= 0,
        )
    return response


class ProduceHandlers:
    """The calls of this family."""

    def __init__(self, edge: Edge) -> None:
        self._edge = edge

    async def produce(self, stream: ServerStream) -> None:
        """Serve one produce stream."""
        await ProduceStream(self._edge, stream).run()

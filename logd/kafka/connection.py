"""One client connection: requests in, responses out in the same order.

    IDLE -> RECEIVING -> WORKING -> SENDING -> IDLE

A request starts when those before it are answered, as on Kafka. The exception is a run of requests
of one API whose responses wait in the outbox: consecutive Produce requests share syncs.
Nothing is read while the connection waits for memory or for the client to take its responses.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
import mmap
import re
from collections.abc import Awaitable, Callable, Mapping
from enum import Enum
from functools import partial
from typing import Final, NamedTuple

from logd_wire.errors import AuthenticationError, LogdError
from logd_wire.limits import MIB
from logd_wire.records import Buffer

from logd.kafka import framing, login
from logd.kafka.arrivals import Arrivals
from logd.kafka.codec import Fields
from logd.kafka.edge import Api, Call, FramesApi, Pending, Session
from logd.kafka.errors import Code
from logd.kafka.framing import Header
from logd.kafka.outbox import Outbox, Owed
from logd.kafka.primitives import INT32
from logd.kafka.schema import Schema
from logd.kafka.stream import SMALL_FRAME_BYTES, Stream
from logd.model.node_config import LimitsSection
from logd.node.incidents import presentable
from logd.transactions import LateRequestError

#: Batches without a response. librdkafka sends a request for each batch, and a round
#: of the writer holds no more of them than this.
OWED_MAX: Final = 5_000
#: A commit may name many partitions, so it counts as this many batches.
_LATER_WEIGHT: Final = 50
#: A large frame is received in steps of this size. One holds a request of the clients' default.
_STEP_BYTES: Final = MIB + SMALL_FRAME_BYTES
#: Other connections get a turn after so many requests or runs, which may all have arrived at once.
_REQUESTS_PER_TURN: Final = 16


class Phase(Enum):
    """What a connection waits for."""

    IDLE = "sent no request"
    RECEIVING = "did not complete its request"
    WORKING = "waited for the node"
    SENDING = "did not read its responses"


class Shared(NamedTuple):
    """What the connections of a listener have in common."""

    apis: Mapping[str, Api | FramesApi]
    limits: LimitsSection
    arrivals: Arrivals
    buffer: memoryview


class _Later(Owed):
    """The response of a handler that has returned a future."""

    __slots__ = ("_encode", "_pending")

    def __init__(
        self, pending: Pending, encode: Callable[[Fields], list[Buffer]], size: int, outbox: Outbox
    ) -> None:
        super().__init__(size, 1)
        self.weight = _LATER_WEIGHT
        self._pending = pending
        self._encode = encode
        pending.add_done_callback(partial(self._complete, outbox))

    def _complete(self, outbox: Outbox, _: Pending) -> None:
        self.missing = 0
        outbox.wake()

    def frame(self) -> bytes:
        return b"".join(self._encode(self._pending.result()))


class Connection:
    """`run` serves the client once `stream` has a transport."""

    def __init__(self, session: Session, shared: Shared) -> None:
        self.session = session
        self.stream = Stream(shared.buffer, self._cancel_waiting_handler)
        self._shared = shared
        self._clock = session.edge.clock
        self._outbox = Outbox(self._clock, self.stream.write, self.abort)
        #: The API of the latest request whose response went to the outbox: batches or commits.
        self._written: Schema | None = None
        self._stopping = False
        self._task: asyncio.Task[object] | None = None
        self._handler_waits = False
        self._unsent_bytes: float = 0
        self._enter(Phase.WORKING)
        self.opened_ms = self.phase_since_ms

    @property
    def under_way(self) -> int:
        """Requests without a response."""
        return len(self._outbox) + (self.phase is Phase.WORKING)

    async def run(self) -> None:
        """Serve until the client ends, sends something unusable, or `stop` is called."""
        self._task = asyncio.current_task()
        self.session.draw_number()
        try:
            with contextlib.suppress(EOFError, LateRequestError, asyncio.CancelledError):
                await self._serve()
        except Exception as error:
            self._log(presentable(error, "a Kafka request"))
        self._task = None
        try:
            await self._answer_all()
            self._enter(Phase.SENDING)
            if self._stopping and self._written is not None:
                await self.stream.linger()
            await self.stream.close()
        finally:
            self.stream.transport.abort()
            self._outbox.close()
            self.session.close()

    def note_progress(self) -> None:
        """A client has its whole timeout for each step of a large response."""
        if self.phase is Phase.SENDING and self._unsent_bytes > _STEP_BYTES:
            unsent = self.stream.transport.get_write_buffer_size()
            if unsent <= self._unsent_bytes - _STEP_BYTES:
                self._unsent_bytes = unsent
                self._enter(Phase.SENDING)

    def stop(self) -> None:
        """Start no more requests, answer those under way, and close."""
        self._stopping = True
        if self._task is not None and self.phase in {Phase.IDLE, Phase.RECEIVING}:
            self._task.cancel()
        self._cancel_waiting_handler()

    def abort(self, why: LogdError | None = None) -> None:
        """Close at once."""
        if why is not None:
            self._log(why)
        self.stop()
        self.stream.transport.abort()

    def _cancel_waiting_handler(self) -> None:
        if self._task is not None and self._handler_waits:
            self._task.cancel()

    def _enter(self, phase: Phase) -> None:
        """WORKING has no time limit, so it may also be set without the time."""
        self.phase = phase
        self.phase_since_ms = self._clock.monotonic_ms()

    def _log(self, why: LogdError) -> None:
        session, peer = self.session, self.session.caller.peer
        client = " ".join(
            filter(None, (session.client_id, session.software, session.software_version))
        )
        named = f" ({client[:200]!a})" if client else ""
        subject = (peer.rpartition(":")[0], re.sub(r"-?\d+", "", why.message))
        session.edge.warn(subject, f"closing the Kafka connection from {peer}{named}: {why}")

    # --- requests ----------------------------------------------------------------------------

    async def _serve(self) -> None:
        """A request that has arrived in full passes no coroutine that it does not wait in."""
        stream, size_max = self.stream, self._shared.limits.kafka_frame_bytes
        served = 0
        while not self._stopping:
            self._enter(Phase.IDLE)
            while len(stream.received) < INT32.size:
                served = 0
                await stream.more()
            size = framing.frame_size(stream.received, size_max)
            if len(stream.received) < framing.PREFIX.size:
                self._enter(Phase.RECEIVING)
                await stream.peek(framing.PREFIX.size)
            await self._serve_one(framing.schema_of(stream.received), size)
            if (served := served + 1) % _REQUESTS_PER_TURN == 0:
                await self._clock.sleep_ms(0)

    async def _serve_one(self, schema: Schema, size: int) -> None:
        session, stream, is_small = self.session, self.stream, size <= SMALL_FRAME_BYTES
        login.admit(session, schema.name, size)
        if schema is not self._written and self._outbox.weight:
            await self._answer_all()
        try:
            await self._handle(
                schema, (is_small and stream.take(size)) or await self._receive(size)
            )
            while self._owes_too_much():
                await self._outbox.progress()
            if stream.congested:
                self._shared.arrivals.release(self)
                self._enter(Phase.SENDING)
                self._unsent_bytes = math.inf
                await stream.drain()
            if session.farewell:
                raise AuthenticationError(session.farewell)
        finally:
            if not is_small:
                self._shared.arrivals.release(self)
            if (after_response := session.after_response) is not None:
                session.after_response = None
                after_response()

    def _owes_too_much(self) -> bool:
        """A frame stays in memory as long as any of its batches does."""
        outbox, bytes_max = self._outbox, self._shared.limits.produce_bytes_per_connection
        return outbox.weight >= OWED_MAX or outbox.frame_bytes > bytes_max

    async def _receive(self, size: int) -> Buffer:
        if size <= SMALL_FRAME_BYTES:
            self._enter(Phase.RECEIVING)
            return await self.stream.read(size)
        for at in range(0, size, _STEP_BYTES):
            self._enter(Phase.WORKING)
            await self._shared.arrivals.acquire(self, min(_STEP_BYTES, size - at))
            if at == 0:
                frame = _allocate(size)
            self._enter(Phase.RECEIVING)
            await self.stream.read_into(frame[at : at + _STEP_BYTES])
        return frame

    def _handle(self, schema: Schema, frame: Buffer) -> Awaitable[None]:
        self.phase = Phase.WORKING
        api = self._shared.apis[schema.name]
        if isinstance(api, Api):
            return self._call(api, frame)
        self._written = schema
        frames = [frame]
        if self.stream.received:
            room = OWED_MAX - self._outbox.weight - 1
            frames += self.stream.read_alike(frame, room, self._shared.limits.kafka_frame_bytes)
        return api.handler(self.session, frames, self._outbox)

    async def _call(self, api: Api, frame: Buffer) -> None:
        begun_ns = self._clock.monotonic_ns()
        header, request = framing.decode_request(frame, api.codec_of)
        session = self.session
        session.client_id = header.client_id
        if api.waits and (self.stream.ended or self._stopping):
            raise EOFError
        call = Call(session.edge, session.caller, session, header.version, header.client_id)
        self._handler_waits = api.waits
        try:
            response = await api.handler(call, request)
        finally:
            self._handler_waits = False
        if isinstance(response, dict):
            if api.waits:
                # The response may be a refusal that a new login would not get.
                login.check_login(session)
            if self._outbox.weight:
                await self._answer_all()
            self.stream.write(self._encode(api, header, begun_ns, response))
        else:
            self._written = header.schema
            encode = partial(self._encode, api, header, begun_ns)
            self._outbox.add(_Later(response, encode, len(frame), self._outbox))

    # --- responses ---------------------------------------------------------------------------

    async def _answer_all(self) -> None:
        if self._outbox:
            self._enter(Phase.WORKING)
            await self._outbox.drain()

    def _encode(self, api: Api, header: Header, begun_ns: int, response: Fields) -> list[Buffer]:
        """Also counts the request's outcome."""
        parts = framing.encode_response(header, response, api.codec_of)
        meter = self.session.edge.requests.of(f"kafka.{header.schema.name}")
        duration_ns = self._clock.monotonic_ns() - begun_ns
        if code := response.get("error_code"):
            meter.failed(Code(code).name, duration_ns)
        else:
            meter.succeeded(duration_ns)
        return parts


def _allocate(size: int) -> memoryview:
    """The pages of a mapping cost nothing until they are written, but the heap is faster."""
    if size <= _STEP_BYTES:
        return memoryview(bytearray(size))
    return memoryview(mmap.mmap(-1, size, flags=mmap.MAP_PRIVATE))

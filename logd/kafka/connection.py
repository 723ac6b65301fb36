"""One client connection: requests in, responses out in the same order.

    IDLE -> RECEIVING -> WORKING -> SENDING -> IDLE

A request starts when those before it are answered, as on Kafka. The exception is a run of requests
of one API whose handler returns a future: the batches of consecutive Produce requests share syncs.
Nothing is read while the connection waits for memory or for the client to take its responses.
"""

from __future__ import annotations

import asyncio
import contextlib
import mmap
import re
from collections import deque
from collections.abc import Mapping
from enum import Enum
from typing import Final, NamedTuple

from logd_wire.errors import AuthenticationError, LogdError
from logd_wire.limits import MIB
from logd_wire.records import Buffer

from logd.kafka import framing, login
from logd.kafka.arrivals import Arrivals
from logd.kafka.codec import Fields
from logd.kafka.edge import Api, Call, Pending, Session
from logd.kafka.errors import Code
from logd.kafka.framing import Header
from logd.kafka.primitives import INT32
from logd.kafka.stream import SMALL_FRAME_BYTES, Stream
from logd.model.node_config import LimitsSection
from logd.node.incidents import presentable

OWED_MAX: Final = 100
#: A large frame is received in steps of this size. One holds a request of the clients' default.
_STEP_BYTES: Final = MIB + SMALL_FRAME_BYTES
#: Other connections get a turn after so many requests, which may all have arrived at once.
_REQUESTS_PER_TURN: Final = 16


class Phase(Enum):
    """What a connection waits for."""

    IDLE = "sent no request"
    RECEIVING = "did not complete its request"
    WORKING = "waited for the node"
    SENDING = "did not read its responses"


class Shared(NamedTuple):
    """What the connections of a listener have in common."""

    apis: Mapping[str, Api]
    limits: LimitsSection
    arrivals: Arrivals
    buffer: memoryview


class _Owed(NamedTuple):
    header: Header
    response: Pending
    frame_bytes: int
    begun_ns: int


class Connection:
    """`run` serves the client once `stream` has a transport."""

    def __init__(self, session: Session, shared: Shared) -> None:
        self.session = session
        self.stream = Stream(shared.buffer, self._cancel_waiting_handler)
        self._shared = shared
        self._clock = session.edge.clock
        self._owed: deque[_Owed] = deque()
        self._owed_bytes = 0
        #: Whether the client has sent batches or commits.
        self._has_written = False
        self._client_id = ""
        self._stopping = False
        self._task: asyncio.Task[object] | None = None
        self._handler_waits = False
        self._enter(Phase.WORKING)
        self.opened_ms = self.phase_since_ms

    @property
    def under_way(self) -> int:
        """Requests without a response."""
        return len(self._owed) + (self.phase is Phase.WORKING)

    async def run(self) -> None:
        """Serve until the client ends, sends something unusable, or `stop` is called."""
        self._task = asyncio.current_task()
        served = 0
        try:
            with contextlib.suppress(EOFError, asyncio.CancelledError):
                while not self._stopping:
                    await self._serve_one()
                    if (served := served + 1) % _REQUESTS_PER_TURN == 0:
                        await self._clock.sleep_ms(0)
        except Exception as error:
            self._log(presentable(error, "a Kafka request"))
        self._task = None
        try:
            await self._answer_all()
            self._enter(Phase.SENDING)
            if self._stopping and self._has_written:
                await self.stream.linger()
            await self.stream.close()
        finally:
            self.stream.transport.abort()
            self.session.close()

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
        self.phase = phase
        self.phase_since_ms = self._clock.monotonic_ms()

    def _log(self, why: LogdError) -> None:
        session, peer = self.session, self.session.caller.peer
        client = " ".join(
            filter(None, (self._client_id, session.software, session.software_version))
        )
        named = f" ({client[:200]!a})" if client else ""
        subject = (peer.rpartition(":")[0], re.sub(r"-?\d+", "", why.message))
        session.edge.warn(subject, f"closing the Kafka connection from {peer}{named}: {why}")

    # --- requests ----------------------------------------------------------------------------

    async def _serve_one(self) -> None:
        stream, limits = self.stream, self._shared.limits
        self._enter(Phase.IDLE)
        size = framing.frame_size(await stream.peek(INT32.size), limits.kafka_frame_bytes)
        self._enter(Phase.RECEIVING)
        schema = framing.schema_of(await stream.peek(framing.PREFIX.size))
        login.admit(self.session, schema.name, size)
        if self._owed and self._owed[-1].header.schema is not schema:
            await self._answer_all()
        try:
            await self._handle(await self._receive(size))
            # A frame stays in memory as long as any of its batches does.
            while (
                len(self._owed) >= OWED_MAX
                or self._owed_bytes > limits.produce_bytes_per_connection
            ):
                await self._answer_oldest()
            self._shared.arrivals.release(self)
            self._enter(Phase.SENDING)
            await stream.drain()
            if self.session.farewell:
                raise AuthenticationError(self.session.farewell)
        finally:
            self._shared.arrivals.release(self)
            if (after_response := self.session.after_response) is not None:
                self.session.after_response = None
                after_response()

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

    async def _handle(self, frame: Buffer) -> None:
        self._enter(Phase.WORKING)
        begun_ns = self._clock.monotonic_ns()
        header, request = framing.decode_request(frame)
        self._client_id = header.client_id
        api, session = self._shared.apis[header.schema.name], self.session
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
            await self._answer_all()
            self._send(header, response, begun_ns)
        else:
            self._owed.append(_Owed(header, response, len(frame), begun_ns))
            self._owed_bytes += len(frame)
            self._has_written = True
            response.add_done_callback(self._send_ready)

    # --- responses ---------------------------------------------------------------------------

    async def _answer_all(self) -> None:
        while self._owed:
            await self._answer_oldest()

    async def _answer_oldest(self) -> None:
        self._enter(Phase.WORKING)
        await asyncio.wait([self._owed[0].response])
        self._send_ready()

    def _send_ready(self, _: object = None) -> None:
        while self._owed and self._owed[0].response.done():
            header, pending, frame_bytes, begun_ns = self._owed.popleft()
            self._owed_bytes -= frame_bytes
            try:
                if (response := pending.result()) is not None:
                    self._send(header, response, begun_ns)
            except asyncio.CancelledError:
                self.abort()
            except Exception as error:
                self.abort(presentable(error, f"Kafka's {header.schema.name}"))

    def _send(self, header: Header, response: Fields, begun_ns: int) -> None:
        self.stream.write(framing.encode_response(header, response))
        if not self._shared.apis[header.schema.name].meters_itself:
            meter = self.session.edge.requests.of(f"kafka.{header.schema.name}")
            duration_ns = self._clock.monotonic_ns() - begun_ns
            if code := response.get("error_code"):
                meter.failed(Code(code).name, duration_ns)
            else:
                meter.succeeded(duration_ns)


def _allocate(size: int) -> memoryview:
    """The pages of a mapping cost nothing until they are written, but the heap is faster."""
    if size <= _STEP_BYTES:
        return memoryview(bytearray(size))
    return memoryview(mmap.mmap(-1, size, flags=mmap.MAP_PRIVATE))

"""The client's side of an HTTP/2 connection that carries gRPC, as a machine without I/O."""

from __future__ import annotations

from typing import Final

from logd_wire.http2 import frames
from logd_wire.http2.frames import UINT31_MAX, Piece
from logd_wire.http2.headers import HeaderReader
from logd_wire.http2.multiplexer import Limits, Multiplexer
from logd_wire.http2.status import Code, Status

from logd_client._transport.call import Call

_BY_RESET: Final = {
    frames.CANCEL: Code.CANCELLED,
    frames.ENHANCE_YOUR_CALM: Code.RESOURCE_EXHAUSTED,
}
_LIMITS: Final = Limits()


class Http2(Multiplexer[Call]):
    """The machine of a client's connection. It opens a stream for each call."""

    def __init__(self, limits: Limits = _LIMITS, *, first_id: int = 1) -> None:
        super().__init__(limits, frames.PREFACE, {frames.OWN_CLIENT: 1, frames.ENABLE_PUSH: 0})
        #: Set when no further call can start: how those end that try.
        self.refusal: Status | None = None
        #: Whether the peer has complained of too many pings.
        self.is_pinged_too_often = False
        #: Calls with a message that has partly arrived, here or at the peer. The driver clears it.
        self.moved: set[Call] = set()
        #: An ordered set: the calls that wait for a stream.
        self._waiting: dict[Call, None] = {}
        self._next_id = first_id
        self._block_start = frames.NO_HEADER_TABLE
        self._headers = HeaderReader(limits.header_bytes)

    @property
    def has_calls(self) -> bool:
        return bool(self._open or self._waiting)

    def start(self, call: Call) -> None:
        """`call` gets a stream as soon as the peer allows one more."""
        if self.refusal is not None:
            self._end(call, self.refusal)
        else:
            self._waiting[call] = None

    def write(self, call: Call, message: bytes) -> None:
        if call.status is None:
            call.queue(message)
            if call.id:
                self._sending[call] = None

    def read(self, call: Call) -> bytes:
        """The first of the call's messages."""
        message = call.messages.popleft()
        self._acknowledge(call)
        return message

    def cancel(self, call: Call, status: Status) -> None:
        if call.status is None:
            if call.id:
                self._reset(call.id, frames.CANCEL)
            self._end(call, status)

    def close(self, status: Status) -> None:
        """End every call: the connection is gone."""
        self._refuse(status)
        for call in list(self._open.values()):
            self._end(call, status)

    def _refuse(self, status: Status) -> None:
        self.refusal = status._replace(is_unseen=True)
        for call in list(self._waiting):
            self._end(call, self.refusal)

    def _end(self, call: Call, status: Status) -> None:
        call.end(status)
        self._open.pop(call.id, None)
        self._waiting.pop(call, None)
        self._sending.pop(call, None)
        self.changed.append(call)

    # Sending

    def outgoing(self) -> list[Piece]:
        while self._waiting and self.is_ready and len(self._open) < self._streams_max:
            self._begin(next(iter(self._waiting)))
        return super().outgoing() if self._control or self._sending else []

    def _begin(self, call: Call) -> None:
        del self._waiting[call]
        call.id, call.send_window = self._next_id, self._initial_window
        self._next_id += 2
        self._open[call.id] = call
        self._control.append(frames.header_frames(call.id, self._block_start + call.headers))
        self._block_start = b""
        if call.unsent:
            self._sending[call] = None
        if self._next_id > UINT31_MAX:
            self._refuse(Status(Code.UNAVAILABLE, "the connection has used up its stream ids"))

    def _on_sent(self, call: Call, pieces: list[Piece]) -> None:
        self.changed.append(call)

    def _acknowledge(self, call: Call) -> None:
        """Renew the window, unless a message waits to be read."""
        is_due = call.unacknowledged * 4 >= self._limits.window_bytes
        if is_due and not call.messages and call.status is None:
            self._renew_window(call, call.unacknowledged)

    # Receiving

    def _on_content(self, call: Call, content: Piece, is_last: bool) -> None:
        had = len(call.messages)
        status = call.on_data(content, self._limits.message_bytes)
        if status is None and is_last:
            status = Status(Code.UNKNOWN, "the response has no status")
        if status is not None:
            self.cancel(call, status)
        elif len(call.messages) > had:
            self.changed.append(call)
        else:
            if content:
                self.moved.add(call)
            self._acknowledge(call)

    def _on_receipt(self, call: Call) -> None:
        self.moved.add(call)

    def _on_ack(self) -> None:
        """The driver takes any byte for a sign of life."""

    def _on_headers(self, stream: int, block: bytes, *, is_last: bool) -> None:
        self._check_opened(stream)
        fields = self._headers.read(block)
        call = self._open.get(stream)
        if call is None or (status := call.on_headers(fields, is_last=is_last)) is None:
            return
        if is_last and call.is_unary and not call.unsent:
            self._end(call, status)
        else:
            # Half a stream would count against the peer's limit for ever.
            self.cancel(call, status)

    def _on_reset(self, call: Call, reason: int) -> None:
        code = _BY_RESET.get(reason, Code.UNAVAILABLE)
        details = f"Received RST_STREAM with error code {reason}"
        self._end(call, Status(code, details, is_unseen=reason == frames.REFUSED_STREAM))

    def _on_goaway(self, payload: memoryview) -> None:
        last = frames.number(payload[:4], "GOAWAY") & UINT31_MAX
        reason = frames.number(payload[4:8], "GOAWAY")
        said = bytes(payload[8:200]).decode(errors="replace")
        self.is_pinged_too_often |= said == "too_many_pings"
        details = f"GOAWAY received with error code {reason}" + (said and f": {said}")
        status = Status(Code.UNAVAILABLE, details, is_unseen=True)
        self._refuse(status)
        for call in [call for call in self._open.values() if call.id > last]:
            self._end(call, status)

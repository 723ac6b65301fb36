"""The node's side of an HTTP/2 connection from logd's own clients, as a machine without I/O."""

from __future__ import annotations

import base64
import logging
from collections.abc import Mapping
from typing import Final
from urllib.parse import quote

from logd_wire.http2 import frames
from logd_wire.http2.frames import Piece, ProtocolError, frame, header_block
from logd_wire.http2.headers import HeaderReader
from logd_wire.http2.multiplexer import PREFIX, Limits, Multiplexer, StreamState
from logd_wire.http2.status import ERROR_TRAILER, Code, Status
from logd_wire.limits import KIB, MESSAGE_BYTES_MAX

from logd.rpc.http2.windows import Growth, WindowSizer

# At its debug level, `hpack` logs every header that it decodes, and so a client's password.
logging.getLogger("hpack").setLevel(logging.INFO)

LIMITS: Final = Limits(
    window_bytes=256 * KIB,
    message_bytes=MESSAGE_BYTES_MAX,
    header_bytes=64 * KIB,
    control_frames=1_000,
)
#: A call with more is refused, and its connection goes on.
METADATA_BYTES_MAX: Final = 8 * KIB

#: The ping of logd's client, and its answer.
KEEPALIVE: Final = frame(frames.PING, 0, 0, bytes(8))
KEEPALIVE_ACK: Final = frame(frames.PING, frames.ACK, 0, bytes(8))

_PREFIX_BYTES: Final = PREFIX.size
_RESPONSE: Final = header_block(((":status", "200"), ("content-type", "application/grpc")))
_TRAILER_FLAGS: Final = frames.END_HEADERS | frames.END_STREAM
_SUCCESS: Final = header_block((("grpc-status", "0"),))


class ServedCall(StreamState):
    """The state of one call that a client has begun. `Http2Server` moves it on."""

    __slots__ = (
        "buffer",
        "growth",
        "has_responded",
        "headers",
        "is_ended",
        "is_whole",
        "trailers",
        "wanted",
    )

    def __init__(self, headers: Mapping[bytes, bytes], *, is_whole: bool) -> None:
        super().__init__()
        self.headers = headers
        #: Received and not read: at most a window, beyond the message that a read waits for.
        self.buffer = bytearray()
        self.growth = Growth()
        #: The length of `buffer` at which a read gets further.
        self.wanted = _PREFIX_BYTES
        #: Whether the client has sent everything.
        self.is_whole = is_whole
        #: Whether it takes no more reads and writes.
        self.is_ended = False
        self.has_responded = False
        #: The frames that follow what is unsent.
        self.trailers = b""


class Http2Server(Multiplexer[ServedCall]):
    """The machine of a node's connection. A call is among the `changed` first when it begins."""

    def __init__(
        self,
        streams_max: int,
        limits: Limits = LIMITS,
        sizer: WindowSizer | None = None,
        metadata_bytes_max: int = METADATA_BYTES_MAX,
    ) -> None:
        """Without a `sizer`, windows keep their initial size."""
        super().__init__(limits, b"", {frames.MAX_CONCURRENT_STREAMS: streams_max})
        #: Calls whose last unsent byte has been returned by `outgoing`.
        self.sent: list[ServedCall] = []
        self._sizer = sizer
        if sizer is not None:
            # The client acknowledges the settings.
            sizer.begin_sample()
        self._open_max = streams_max
        self._metadata_max = metadata_bytes_max
        self._preface = frames.PREFACE
        self._is_draining = False
        self._headers = HeaderReader(metadata_bytes_max)

    @property
    def has_calls(self) -> bool:
        return bool(self._open)

    @property
    def has_output(self) -> bool:
        """Whether frames are queued, even if they wait for a window."""
        return bool(self._control or self._sending)

    @property
    def unsent_bytes(self) -> int:
        return sum(len(piece) for call in self._open.values() for piece in call.unsent)

    @property
    def is_between_frames(self) -> bool:
        """Whether the next byte begins a frame, which may be of any type."""
        return self.is_ready and not (self._partial or self._data[2] or self._block)

    def read(self, call: ServedCall) -> bytes | None:
        """The next message. Without one, the client may send all of it, however large it is."""
        buffer, end = call.buffer, _PREFIX_BYTES
        if len(buffer) >= end:
            is_compressed, size = PREFIX.unpack_from(buffer)
            if is_compressed or size > self._limits.message_bytes:
                self.finish(call, self._refusal(is_compressed, size))
                return None
            end += size
        message = None
        if len(buffer) >= end:
            message = bytes(memoryview(buffer)[_PREFIX_BYTES:end])
            del buffer[:end]
            call.growth.read_bytes += end
            call.wanted, owed = _PREFIX_BYTES, call.unacknowledged - len(buffer)
        else:
            call.wanted, owed = end, call.unacknowledged + end - len(buffer)
        owed += call.growth.held_bytes
        if owed * 4 >= self._limits.window_bytes and not (call.is_whole or call.is_ended):
            if self._sizer is not None:
                owed += self._sizer.resize(call.growth, owed)
                if self._sizer.begin_sample():
                    # Before the new window, so that the answer does not wait behind its bytes.
                    self.ping()
            self._renew_window(call, owed)
        return message

    def peek(self, call: ServedCall, data: bytes) -> list[bytes]:
        """What `read` would return first after `receive(data)`, while each frame is one message.

        It changes nothing, and finds nothing if a window may need renewing.
        """
        owed = call.unacknowledged + call.growth.held_bytes + len(data)
        if owed * 4 >= self._limits.window_bytes or call.buffer or call.is_whole or call.is_ended:
            return []
        return self._sole_messages(call, data) if self.is_between_frames else []

    def skip(self, call: ServedCall, messages: list[bytes]) -> int:
        """Count the first messages of a `peek` as read. Returns the size of their frames."""
        size = sum(map(len, messages)) + len(messages) * _PREFIX_BYTES
        self._unacknowledged += size
        call.unacknowledged += size
        call.growth.read_bytes += size
        return size + len(messages) * frames.HEAD.size

    def write(self, call: ServedCall, message: bytes) -> None:
        if call.is_ended:
            return
        if not call.has_responded:
            call.has_responded = True
            self._control.append(frame(frames.HEADERS, frames.END_HEADERS, call.id, _RESPONSE))
        call.queue(message)
        self._sending[call] = None

    def sole_answer(self, call: ServedCall, message: bytes) -> bytes | None:
        """End a unary call with a small response, and return all its frames.

        None: nothing has changed, and the answer needs `write` and `finish`.
        """
        is_plain = call.is_whole and not (call.is_ended or call.has_responded)
        if not is_plain or (data := self.sole_frame(call, message)) is None:
            return None
        self._end(call)
        del self._open[call.id]
        headers = frame(frames.HEADERS, frames.END_HEADERS, call.id, _RESPONSE)
        return headers + data + frame(frames.HEADERS, _TRAILER_FLAGS, call.id, _SUCCESS)

    def finish(self, call: ServedCall, status: Status) -> None:
        """End the call, after the messages that were written."""
        if call.is_ended:
            return
        block = _trailers(status) if call.has_responded else _RESPONSE + _trailers(status)
        trailers = frame(frames.HEADERS, _TRAILER_FLAGS, call.id, block)
        if not call.is_whole:
            # The client need not send the rest of its request (RFC 9113, 8.1).
            trailers += frame(frames.RST_STREAM, 0, call.id, frames.NO_ERROR.to_bytes(4))
        self._end(call)
        if call.unsent:
            call.trailers = trailers
        else:
            self._control.append(trailers)
            del self._open[call.id]

    def drain(self) -> None:
        """Take no further calls. The client may repeat those that this cuts off."""
        if not self._is_draining:
            self._is_draining = True
            last = max(self._next_id - 2, 0)
            self._control.append(frame(frames.GOAWAY, 0, 0, last.to_bytes(4) + bytes(4)))

    def close(self) -> None:
        """End every call: the connection is gone."""
        for call in list(self._open.values()):
            self._on_reset(call, frames.CANCEL)

    def receive(self, received: Piece) -> None:
        if self._preface:
            start, received = received[: len(self._preface)], received[len(self._preface) :]
            if not self._preface.startswith(start):
                raise ProtocolError("the peer does not speak HTTP/2")
            self._preface = self._preface[len(start) :]
        super().receive(received)

    def _end(self, call: ServedCall) -> None:
        call.is_ended = True
        call.buffer.clear()
        if self._sizer is not None:
            self._sizer.release(call.growth)
        self.changed.append(call)

    def _refusal(self, is_compressed: int, size: int) -> Status:
        if is_compressed:
            return Status(Code.UNIMPLEMENTED, "a message is compressed, which was not offered")
        details = f"Received message larger than max ({size} vs. {self._limits.message_bytes})"
        return Status(Code.RESOURCE_EXHAUSTED, details)

    def _on_headers(self, stream: int, block: bytes, *, is_last: bool) -> None:
        if not stream & 1 or stream < self._next_id:
            raise ProtocolError(f"stream {stream} cannot begin")
        self._next_id = stream + 2
        fields = self._headers.read(block)
        if self._is_draining or len(self._open) >= self._open_max:
            self._reset(stream, frames.REFUSED_STREAM)
            return
        fits = len(block) <= self._metadata_max
        call = ServedCall(fields if fits else {}, is_whole=is_last)
        call.id, call.send_window = stream, self._initial_window
        self._open[stream] = call
        if fits:
            self.changed.append(call)
        else:
            details = f"the metadata has {len(block)} bytes, at most {self._metadata_max} are taken"
            self.finish(call, Status(Code.RESOURCE_EXHAUSTED, details))

    def _on_content(self, call: ServedCall, content: Piece, is_last: bool) -> None:
        if call.is_ended or call.is_whole:
            return
        call.buffer += content
        call.is_whole = is_last
        if is_last or len(call.buffer) >= call.wanted:
            self.changed.append(call)

    def _on_reset(self, call: ServedCall, reason: int) -> None:
        self._end(call)
        call.unsent.clear()
        self._sending.pop(call, None)
        del self._open[call.id]

    def _on_receipt(self, call: ServedCall) -> None:
        """The driver takes any byte for a sign of life."""

    def _on_ack(self) -> None:
        if self._sizer is not None:
            self._sizer.end_sample()

    def _on_goaway(self, payload: memoryview) -> None:
        """It concerns only streams that a server begins."""

    def _on_sent(self, call: ServedCall, pieces: list[Piece]) -> None:
        self.sent.append(call)
        if call.trailers:
            pieces.append(call.trailers)
            del self._open[call.id]


def _trailers(status: Status) -> bytes:
    if status.code is Code.OK:
        return _SUCCESS
    fields = {"grpc-status": str(status.code.value), "grpc-message": quote(status.details, " ")}
    if status.error is not None:
        fields[ERROR_TRAILER] = base64.b64encode(status.error).decode()
    return header_block(fields.items())

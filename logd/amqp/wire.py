"""The bytes of one connection. What is sent in one iteration of the loop shares a write."""

from __future__ import annotations

import asyncio
from typing import Final, Protocol, cast

from logd_wire.limits import KIB, MIB

#: The size of the buffer that all connections read into. It bounds the work of one iteration.
READ_BYTES: Final = 64 * KIB
_WRITE_BYTES: Final = 64 * KIB
#: Replies to a client that does not read, beyond which its requests are not read either.
_UNREAD_BYTES_MAX: Final = MIB // 4


class Reader(Protocol):
    """The connection, as its wire calls it."""

    def received(self, data: bytes) -> None: ...
    def regulate(self) -> None: ...
    def lost(self) -> None: ...


class Wire(asyncio.BufferedProtocol):
    """The asyncio protocol of one connection.

    Sending never waits; whoever sends messages awaits `drained` in between.
    """

    def __init__(self, shared: memoryview, reader: Reader) -> None:
        self._shared = shared
        self._reader = reader
        self._loop = asyncio.get_running_loop()
        self._transport: asyncio.Transport | None = None
        self._output: list[bytes] = []
        self._output_bytes = 0
        self._unread_bytes = self._unsent_bytes = 0
        self._muted = False
        self._writable = asyncio.Event()
        self._writable.set()
        self.gone = asyncio.Event()
        self.paused = False
        #: What has happened since the sweep reset these.
        self.has_received = self.has_sent = self.has_drained = False

    @property
    def is_congested(self) -> bool:
        return not self._writable.is_set()

    @property
    def has_unread_replies(self) -> bool:
        """Whether replies pile up."""
        return self._unread_bytes > _UNREAD_BYTES_MAX

    def note_progress(self) -> None:
        """A client that has taken another MiB of a large message counts as one that reads."""
        unsent = self._transport.get_write_buffer_size() if self._transport else 0
        if unsent <= self._unsent_bytes - MIB:
            self.has_drained = True
        elif unsent <= self._unsent_bytes:
            return
        self._unsent_bytes = unsent

    def reply(self, frames: bytes) -> None:
        if not self._writable.is_set():
            self._unread_bytes += len(frames)
        self.push(frames)

    def push(self, frames: bytes) -> None:
        """Send frames whose memory is on a budget until `drained` returns."""
        if not self._output:
            self._loop.call_soon(self._flush)
        self._output.append(frames)
        self._output_bytes += len(frames)
        if self._output_bytes >= _WRITE_BYTES:
            self._flush()

    def send_last(self, frames: bytes) -> None:
        """Send this at once, and drop whatever `reply` and `push` get later."""
        self._flush()
        self._muted = True
        self._write(frames)

    async def drained(self) -> None:
        while not self._writable.is_set():
            await self._writable.wait()

    def set_reading(self, *, reading: bool) -> None:
        transport = self._transport
        if reading == self.paused and transport and not transport.is_closing():
            self.paused = not reading
            (transport.resume_reading if reading else transport.pause_reading)()

    def close(self) -> None:
        """Close once the output is sent."""
        if self._transport and not self._transport.is_closing():
            self._transport.close()

    def abort(self) -> None:
        if self._transport:
            self._transport.abort()

    def _flush(self) -> None:
        output, self._output, self._output_bytes = self._output, [], 0
        if output and not self._muted:
            self._write(b"".join(output))

    def _write(self, data: bytes) -> None:
        if self._transport and not self._transport.is_closing():
            self.has_sent = True
            self._transport.write(data)

    # --- called by the transport -------------------------------------------------------------

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", transport)

    def get_buffer(self, sizehint: int) -> memoryview:
        return self._shared

    def buffer_updated(self, nbytes: int) -> None:
        self.has_received = True
        self._reader.received(bytes(self._shared[:nbytes]))

    def pause_writing(self) -> None:
        self._writable.clear()

    def resume_writing(self) -> None:
        self._unread_bytes = 0
        self.has_drained = True
        self._writable.set()
        self._reader.regulate()

    def eof_received(self) -> None:
        self._reader.lost()

    def connection_lost(self, exc: Exception | None) -> None:
        self._transport = None
        self.gone.set()
        self._reader.lost()
        self._writable.set()

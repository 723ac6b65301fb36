"""TLS for an accepted socket, with the ends that a plaintext connection has.

The TLS transports of asyncio and uvloop drop input that is still buffered when the stream ends, and
cannot end their output alone. This one reads the socket only while all complete records are
delivered, so the end of the stream comes after the last byte.
"""

from __future__ import annotations

import asyncio
import socket
import ssl
from collections.abc import Iterable
from contextlib import suppress
from typing import Any, Final, cast

from logd_wire import Buffer
from logd_wire.limits import KIB

from logd.node.network.scheduler import Share
from logd.node.network.socket_transport import SocketTransport

#: Output is encrypted in steps of this size, because a `MemoryBIO` never shrinks.
_STEP_BYTES: Final = 128 * KIB
_RECORD_BYTES: Final = 16 * KIB


async def connect_accepted(
    accepted: socket.socket,
    protocol: asyncio.BufferedProtocol | asyncio.Protocol,
    context: ssl.SSLContext | None,
    *,
    handshake_s: float,
    share: Share | None = None,
) -> asyncio.Transport:
    """Give `protocol` its transport, in plaintext without `context`. Raises OSError.

    With a `share` the scheduler reads the socket, and otherwise the event loop.
    """

    async def connect(lowest: asyncio.BufferedProtocol | asyncio.Protocol) -> asyncio.Transport:
        if share is not None:
            return SocketTransport(accepted, lowest, share)
        loop = asyncio.get_running_loop()
        return (await loop.connect_accepted_socket(lambda: lowest, accepted))[0]

    if context is None:
        return await connect(protocol)
    secured = TlsTransport(protocol, context)
    await connect(secured)
    try:
        async with asyncio.timeout(handshake_s):
            failure = await secured.handshake
    except BaseException:
        secured.abort()
        raise
    if failure is not None:
        raise failure
    return secured


class TlsTransport(asyncio.Transport, asyncio.Protocol):
    """A transport to `protocol`, and the protocol of the socket's own transport."""

    _socket: asyncio.Transport

    def __init__(
        self, protocol: asyncio.BufferedProtocol | asyncio.Protocol, context: ssl.SSLContext
    ) -> None:
        super().__init__()
        self._protocol = protocol
        self._loop = asyncio.get_running_loop()
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls = context.wrap_bio(self._incoming, self._outgoing, server_side=True)
        #: Its result is the error, or None.
        self.handshake: asyncio.Future[OSError | None] = self._loop.create_future()
        self._is_open = self._paused = self._input_ended = self._output_ended = False

    # --- as the transport --------------------------------------------------------------------

    def get_extra_info(self, name: str, default: Any = None) -> Any:
        if name == "ssl_object":
            return self._tls
        if name == "peercert":
            return self._tls.getpeercert()
        return self._socket.get_extra_info(name, default)

    def pause_reading(self) -> None:
        if not self._paused:
            self._paused = True
            self._socket.pause_reading()

    def resume_reading(self) -> None:
        if self._paused:
            self._paused = False
            self._loop.call_soon(self._resume)

    def write(self, data: Buffer) -> None:
        self._encrypt(data)
        self._flush()

    def writelines(self, list_of_data: Iterable[Buffer]) -> None:
        parts = list(list_of_data)
        for part in parts if sum(map(len, parts)) > _STEP_BYTES else [b"".join(parts)]:
            self._encrypt(part)
        self._flush()

    def _encrypt(self, data: Buffer) -> None:
        if self._output_ended or self._socket.is_closing():
            return
        rest = memoryview(data)
        while rest:
            rest = rest[self._tls.write(rest[:_STEP_BYTES]) :]
            if self._outgoing.pending >= _STEP_BYTES:
                self._flush()

    def get_write_buffer_size(self) -> int:
        return self._socket.get_write_buffer_size()

    def can_write_eof(self) -> bool:
        return True

    def write_eof(self) -> None:
        """End the output. Further input is discarded, and only its end is reported."""
        self._notify_of_close()
        self._socket.write_eof()

    def is_closing(self) -> bool:
        return self._socket.is_closing()

    def close(self) -> None:
        self._notify_of_close()
        self._socket.close()

    def abort(self) -> None:
        self._socket.abort()

    def _notify_of_close(self) -> None:
        if self._output_ended:
            return
        self._output_ended = True
        self._incoming.read()
        # It would wait for the client's notice.
        with suppress(ssl.SSLError):
            self._tls.unwrap()
        self._flush()

    def _flush(self) -> None:
        if (data := self._outgoing.read()) and not self._socket.is_closing():
            self._socket.write(data)

    # --- as the protocol ---------------------------------------------------------------------

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._socket = cast("asyncio.Transport", transport)

    def data_received(self, data: bytes) -> None:
        if self._output_ended or self._input_ended:
            return
        self._incoming.write(data)
        if not self._is_open:
            self._shake_hands()
        if self._is_open:
            self._deliver()

    def eof_received(self) -> bool:
        if self._is_open:
            self._end_input()
        return self._is_open

    def pause_writing(self) -> None:
        self._protocol.pause_writing()

    def resume_writing(self) -> None:
        self._protocol.resume_writing()

    def connection_lost(self, exc: Exception | None) -> None:
        if self._is_open:
            self._protocol.connection_lost(exc)
        elif not self.handshake.done():
            self.handshake.set_result(ConnectionResetError("closed during the handshake"))
        # The protocol refers to its transport. A cycle would keep its buffers until a collection.
        self._protocol = asyncio.Protocol()

    def _shake_hands(self) -> None:
        if self.handshake.done():
            return
        try:
            self._tls.do_handshake()
        except ssl.SSLWantReadError:
            self._flush()
        except ssl.SSLError as error:
            self._flush()
            self.abort()
            self.handshake.set_result(error.with_traceback(None))
        else:
            self._flush()
            self._is_open = True
            self._protocol.connection_made(self)
            self.handshake.set_result(None)

    def _resume(self) -> None:
        self._deliver()
        if not self._paused and not self.is_closing():
            self._socket.resume_reading()

    def _deliver(self) -> None:
        """Pass on the complete records, until the protocol pauses."""
        protocol = self._protocol
        while not (self._paused or self._input_ended or self._output_ended or self.is_closing()):
            if isinstance(protocol, asyncio.BufferedProtocol):
                size, stop = self._decrypt(memoryview(protocol.get_buffer(-1)))
                if size:
                    protocol.buffer_updated(size)
            else:
                data, stop = self._decrypt_all()
                if data:
                    protocol.data_received(data)
            if stop is not None:
                # Reading may have called for an answer: new keys, or an alert.
                self._flush()
                if stop is ssl.SSLZeroReturnError:
                    self._end_input()
                elif stop is not ssl.SSLWantReadError:
                    self.abort()
                return

    def _decrypt(self, buffer: memoryview) -> tuple[int, type[ssl.SSLError] | None]:
        """Fill `buffer`. Returns the size, and why that is less than all of it."""
        size = 0
        try:
            while size < len(buffer):
                count = cast("int", self._tls.read(len(buffer) - size, buffer[size:]))
                if not count:
                    return size, ssl.SSLZeroReturnError
                size += count
                # Asking costs less than the exception that the next read would raise.
                if not (self._incoming.pending or self._tls.pending()):
                    return size, ssl.SSLWantReadError
        except ssl.SSLError as error:
            return size, type(error)
        return size, None

    def _decrypt_all(self) -> tuple[bytes, type[ssl.SSLError]]:
        """The complete records, and why no more follow."""
        records = []
        try:
            while self._incoming.pending:
                records.append(self._tls.read(_RECORD_BYTES))
                if not records[-1]:
                    return b"".join(records), ssl.SSLZeroReturnError
        except ssl.SSLError as error:
            return b"".join(records), type(error)
        return b"".join(records), ssl.SSLWantReadError

    def _end_input(self) -> None:
        if not self._input_ended:
            self._input_ended = True
            if not self._protocol.eof_received():
                self.close()

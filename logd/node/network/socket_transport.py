"""asyncio's transport interface for a socket that the scheduler reads."""

from __future__ import annotations

import asyncio
import socket
from collections import deque
from collections.abc import Callable, Iterable
from itertools import islice
from typing import Final

from logd_wire import Buffer
from logd_wire.limits import KIB
from logd_wire.platform.sockets import NO_SIGNAL

from logd.native.socket_calls import receive, receive_into, send
from logd.node.network.scheduler import Share

#: One read for a protocol that has no buffer of its own.
_RECEIVE_BYTES: Final = 128 * KIB
#: Pieces of no more bytes together are joined, which costs less than passing a list.
_JOINED_BYTES_MAX: Final = 32 * KIB
#: What one system call takes.
_PIECES_MAX: Final = 1024


def _read_size(allowed: int) -> int:
    return allowed if allowed < _RECEIVE_BYTES else _RECEIVE_BYTES


def _drop(size: int, pieces: deque[Buffer]) -> deque[Buffer]:
    """Remove the first `size` bytes from `pieces`, and return it."""
    while pieces and len(pieces[0]) <= size:
        size -= len(pieces.popleft())
    if size:
        pieces[0] = memoryview(pieces[0])[size:]
    return pieces


class SocketTransport(asyncio.Transport):
    """The transport of an accepted, non-blocking socket, which it owns.

    Large output is not copied, so readers can share it. The caller must not change it later.
    The protocol's writing is paused while any byte waits, so it knows when its memory is free.
    For a protocol without a buffer, `read_size` turns the scheduler's allowance into a read's size.
    """

    def __init__(
        self,
        accepted: socket.socket,
        protocol: asyncio.BufferedProtocol | asyncio.Protocol,
        share: Share,
        read_size: Callable[[int], int] = _read_size,
    ) -> None:
        super().__init__()
        self._socket = accepted
        self._fileno = accepted.fileno()
        self._protocol = protocol
        self._share = share
        self._read_size = read_size
        self._loop = asyncio.get_running_loop()
        #: None while the socket has taken everything.
        self._unsent: deque[Buffer] | None = None
        self._unsent_bytes = 0
        self._is_congested = self._is_closing = self._is_lost = self._output_ended = False
        try:
            share.attach(self._fileno, self._read)
        except OSError:
            accepted.close()
            raise
        self.buffered = share.buffers.add(accepted, share, self.get_write_buffer_size, self.abort)
        protocol.connection_made(self)

    # --- input -------------------------------------------------------------------------------

    def feed(self, received: bytes) -> None:
        """Deliver bytes that were read from the socket before it had a transport."""
        assert isinstance(self._protocol, asyncio.Protocol), "a buffer may be too small"
        self._protocol.data_received(received)

    def pause_reading(self) -> None:
        self._share.pause_reading()

    def resume_reading(self) -> None:
        self._share.resume_reading()

    def _read(self, wanted: int) -> bool:
        protocol = self._protocol
        try:
            if isinstance(protocol, asyncio.BufferedProtocol):
                buffer: memoryview = protocol.get_buffer(wanted)  # type: ignore[assignment]
                if len(buffer) < wanted:  # noqa: PLR1730 - `min` takes three times as long
                    wanted = len(buffer)
                if size := receive_into(self._fileno, buffer, wanted):
                    protocol.buffer_updated(size)
            else:
                wanted = self._read_size(wanted)
                if size := len(data := receive(self._fileno, wanted)):
                    protocol.data_received(data)
            if not size:
                self._share.detach()
                if not protocol.eof_received():
                    self.close()
        except BlockingIOError:
            return False
        except OSError as error:
            self._lose(error)
            return False
        except Exception as error:
            self._lose(error)
            raise
        self._share.bytes_in += size
        return size == wanted

    # --- output ------------------------------------------------------------------------------

    def write(self, data: Buffer) -> None:
        sent, buffered = 0, self.buffered
        buffered.credit -= len(data)
        if buffered.credit < 0:
            buffered.overdrawn()
        if self._unsent is None and not self._output_ended:
            try:
                sent = send(self._fileno, data)
            except BlockingIOError:
                pass
            except OSError as error:
                self._lose(error)
            share = self._share
            share.writes += 1
            share.bytes_out += sent
        if sent < len(data):
            self._queue([memoryview(data)[sent:]])

    def writelines(self, list_of_data: Iterable[Buffer]) -> None:
        pieces = list(list_of_data)
        if (size := sum(map(len, pieces))) <= _JOINED_BYTES_MAX:
            self.write(b"".join(pieces))
            return
        self.buffered.spend(size)
        if self._unsent is not None or self._output_ended:
            self._queue(pieces)
        elif (sent := self._send(pieces[:_PIECES_MAX])) < size:
            self._queue(_drop(sent, deque(pieces)))

    def get_write_buffer_size(self) -> int:
        return self._unsent_bytes

    def _queue(self, pieces: list[Buffer] | deque[Buffer]) -> None:
        if self._output_ended:
            return
        if self._unsent is None:
            self._unsent = deque()
            self._loop.add_writer(self._fileno, self._on_writable)
        self._unsent += pieces
        self._unsent_bytes += sum(map(len, pieces))
        self._check_congestion()

    def _send(self, pieces: Iterable[Buffer]) -> int:
        """Returns how many bytes the socket has taken."""
        try:
            sent = self._socket.sendmsg(pieces, (), NO_SIGNAL)
        except BlockingIOError:
            return 0
        except OSError as error:
            self._lose(error)
            return 0
        self._share.writes += 1
        self._share.bytes_out += sent
        return sent

    def _on_writable(self) -> None:
        assert self._unsent is not None, "the loop watches the socket only while bytes wait"
        sent = self._send(islice(self._unsent, _PIECES_MAX))
        if self._is_lost:
            return
        self._unsent_bytes -= sent
        if not _drop(sent, self._unsent):
            self._drop_unsent()
            self._finish_output()
        self._check_congestion()

    def _drop_unsent(self) -> None:
        if self._unsent is not None:
            self._unsent, self._unsent_bytes = None, 0
            self._loop.remove_writer(self._fileno)

    def _check_congestion(self) -> None:
        if self._is_congested and not self._unsent_bytes:
            self._is_congested = False
            self._protocol.resume_writing()
        elif not self._is_congested and self._unsent_bytes:
            self._is_congested = True
            self._protocol.pause_writing()

    # --- the end -----------------------------------------------------------------------------

    def can_write_eof(self) -> bool:
        return True

    def write_eof(self) -> None:
        self._output_ended = True
        self._finish_output()

    def is_closing(self) -> bool:
        return self._is_closing

    def close(self) -> None:
        self._is_closing = True
        self._share.detach()
        self.write_eof()

    def abort(self) -> None:
        self._lose(None)

    def _finish_output(self) -> None:
        """Carry out a `close` or a `write_eof`, if all that came before it is sent."""
        if self._unsent is not None:
            return
        if self._is_closing:
            self._lose(None)
        elif self._output_ended:
            try:
                self._socket.shutdown(socket.SHUT_WR)
            except OSError as error:
                self._lose(error)

    def _lose(self, error: Exception | None) -> None:
        if self._is_lost:
            return
        self._is_lost = self._is_closing = self._output_ended = True
        self._share.detach()
        self._drop_unsent()
        self.buffered.end()
        self._socket.close()
        self._loop.call_soon(self._protocol.connection_lost, error)
        # The protocol refers to its transport. A cycle would keep its buffers until a collection.
        self._protocol, self._read_size = asyncio.Protocol(), _read_size

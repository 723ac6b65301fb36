"""What the client needs of a transport. Implemented over gRPC and in memory (`logd.testing`)."""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol, runtime_checkable

from google.protobuf.message import Message
from logd_wire.http2.frames import Piece
from logd_wire.joined import Outgoing

#: Makes the bytes to parse from the pieces in which a message has arrived.
Assemble = Callable[[list[Piece]], bytes]


class Stream(Protocol):
    """One bidirectional stream. Every method raises NetworkError once the stream is broken."""

    async def write(self, message: Outgoing) -> None:
        """Send one message; waits while the peer does not read."""
        ...

    async def read(self) -> Message | None:
        """The next message; None when the peer ended the stream in good order."""
        ...

    def cancel(self) -> None:
        """Give the stream up; idempotent."""
        ...


@runtime_checkable
class Progressing(Stream, Protocol):
    """A stream whose messages take time to travel."""

    def is_moving(self) -> bool:
        """Whether a message has lately been arriving in parts, here or at the peer."""
        ...


@runtime_checkable
class Piecewise(Stream, Protocol):
    """A stream whose messages arrive in pieces."""

    def assemble_with(self, assemble: Assemble) -> None:
        """Replace the joining of each message. Call it before the first read or write."""
        ...


@runtime_checkable
class Unparsed(Stream, Protocol):
    """A stream whose messages can be had as they arrived."""

    async def read_unparsed(self) -> bytes | None:
        """As `read`."""
        ...


class Channel(Protocol):
    """A connection to one address. It reconnects by itself; calls fail while it cannot."""

    address: str

    async def unary(self, method: str, request: Message, *, timeout_ms: float) -> Message:
        """Call `method` ("/logd.v1.Log/Hello").

        Raises the LogdError that the node answered with, NetworkError when there was no answer,
        TimeoutError after `timeout_ms` in which no part of the request or the response has arrived.
        """
        ...

    def stream(self, method: str) -> Stream: ...

    async def close(self) -> None: ...


class Transport(Protocol):
    """Opens channels. Opening does not connect: the first call does."""

    def connect(self, address: str, client_id: str = "") -> Channel: ...

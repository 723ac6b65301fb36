"""The transport that speaks gRPC over the client's own HTTP/2, without gRPC's runtime."""

from __future__ import annotations

import asyncio
import builtins
import math
from collections.abc import Callable, Mapping
from functools import partial
from typing import Final
from urllib.parse import quote

from google.protobuf.message import DecodeError, Message
from logd_wire.errors import LogdError, NetworkError, TimeoutError
from logd_wire.http2.frames import header_block
from logd_wire.http2.status import Code, Status
from logd_wire.joined import Outgoing
from logd_wire.limits import MESSAGE_BYTES_MAX

from logd_client._redirect import Redirect
from logd_client._transport import sockets
from logd_client._transport.api import Assemble
from logd_client._transport.call import Call
from logd_client._transport.connection import BULK_BYTES, Connection, KeepaliveTimeouts
from logd_client._transport.diagnosis import diagnose
from logd_client._transport.dialer import Dialer, Resolve
from logd_client._transport.errors import translate
from logd_client._transport.lent import LentStream
from logd_client._transport.methods import (
    COMMIT_OFFSETS,
    GROUP_HEARTBEAT,
    HELLO,
    QUEUE_RENEW,
    RESPONSES,
    WHO_AM_I,
)
from logd_client._transport.renewal import Renewal
from logd_client._transport.security import (
    PLAINTEXT,
    Certificates,
    Credentials,
    Login,
    Metadata,
    Security,
    is_socket_file,
)
from logd_client._transport.token_login import TokenLogin

#: How long a node delays logins from an address that has sent wrong passwords.
_LOGIN_DELAY_MS: Final = 5_000
_RENEWAL_TIMEOUT_S: Final = 10.0
#: `grpc-timeout` has eight digits at most.
_TIMEOUT_MAX: Final = 10**8 - 1
_CANCELLED: Final = Status(Code.CANCELLED, "the call was cancelled")
_LATE: Final = Status(Code.DEADLINE_EXCEEDED)
_KEEPALIVE: Final = KeepaliveTimeouts()
#: Calls that must not wait behind records, not even behind those that are sent after the request.
_URGENT: Final = frozenset({GROUP_HEARTBEAT, COMMIT_OFFSETS, QUEUE_RENEW})


class Http2Transport:
    """See `Transport`. To be used on one event loop."""

    def __init__(
        self,
        *,
        responses: Mapping[str, type[Message]] = RESPONSES,
        security: Security = PLAINTEXT,
        keepalive: KeepaliveTimeouts = _KEEPALIVE,
        resolve: Resolve = sockets.resolve,
    ) -> None:
        """`responses`: what each method that is called answers with."""
        self._responses = responses
        self._security = security
        self._dialer = partial(Dialer, keepalive=keepalive, resolve=resolve)
        self._target_of = Redirect.target_of

    def connect(self, address: str, client_id: str = "") -> Http2Channel:
        security = PLAINTEXT if is_socket_file(address) else self._security
        if self._target_of is not None and (target := self._target_of(address)):
            address, security = target, PLAINTEXT
        new_dialer = partial(self._dialer, address, partial(_certificates, security))
        return Http2Channel(address, self._responses, security, new_dialer, client_id)


class Http2Channel:
    """See `Channel`. It opens a side connection for calls that would wait behind bulk."""

    def __init__(
        self,
        address: str,
        responses: Mapping[str, type[Message]],
        security: Security,
        new_dialer: Callable[[], Dialer],
        client_id: str = "",
    ) -> None:
        self.address = address
        # Each call names the client, because the dialer may connect again without a Hello.
        self._naming = {"logd-client-id": _percent_encoded(client_id)} if client_id else {}
        self._responses = responses
        self._security = security
        self._dialer, self._side_dialer = new_dialer(), new_dialer()
        self._accepted: Metadata | None = None
        self._header_blocks: dict[str, bytes] = {}
        login = security.login
        self._renewal = Renewal(login, self._present) if isinstance(login, TokenLogin) else None

    async def unary(self, method: str, request: Message, *, timeout_ms: float) -> Message:
        login, message = self._security.login, request.SerializeToString()
        if login is None:
            outcome = await self._call(method, message, timeout_ms, ())
        else:
            outcome = await self._call_as(login, method, message, timeout_ms)
        if isinstance(outcome, bytes):
            return self.parse(method, outcome)
        error = translate(outcome, self.address, method)
        if method == HELLO and isinstance(error, NetworkError | TimeoutError):
            error = await diagnose(self.address, error, _certificates(self._security))
        raise error

    def stream(self, method: str) -> Http2Stream:
        sent = self._metadata()
        call = Call(self._headers(method, sent), is_unary=False)
        return Http2Stream(self, self._dialer, call, method, sent)

    async def close(self) -> None:
        try:
            await self._dialer.close()
        finally:
            await self._side_dialer.close()
            if self._renewal is not None:
                await self._renewal.close()

    def parse(self, method: str, message: bytes) -> Message:
        try:
            return self._responses[method].FromString(message)
        except DecodeError:
            status = Status(Code.INTERNAL, "the answer cannot be read")
            raise translate(status, self.address, method) from None

    async def has_new_login(self, status: Status, sent: Metadata) -> bool:
        """Whether the login `sent` was refused, and there is another password or token."""
        login = self._security.login
        if login is None or status.code is not Code.UNAUTHENTICATED:
            return False
        return await login.replace(sent, translate(status, self.address, HELLO))

    async def update_login(self, call: Call, method: str) -> Metadata:
        """Give a stream that starts the current login: a token may have expired in an idle time."""
        if self._security.login is not None:
            await self._security.login.prepare()
        sent = self._metadata()
        call.headers = self._headers(method, sent)
        return sent

    def keep_renewed(self, connection: Connection, sent: Metadata) -> None:
        """Let a call that begins with the login `sent` outlast its token."""
        if self._renewal is not None:
            self._renewal.watch(connection, sent)

    async def _present(self, connection: Connection, metadata: Metadata) -> bool:
        call = Call(self._headers(WHO_AM_I, metadata), is_unary=True)
        call.queue(b"")
        deadline = asyncio.get_running_loop().time() + _RENEWAL_TIMEOUT_S
        try:
            outcome = await _exchange(connection, call, deadline, _RENEWAL_TIMEOUT_S)
        except builtins.TimeoutError:
            return False
        return isinstance(outcome, bytes)

    def _metadata(self) -> Metadata:
        if self._security.login is None:
            return ()
        self._security.check(self.address)
        return self._security.login.metadata

    def _headers(self, method: str, metadata: Metadata) -> bytes:
        block = self._header_blocks.get(method)
        if block is None:
            block = self._header_blocks[method] = header_block(
                {
                    ":method": "POST",
                    ":scheme": "http" if self._security.tls is None else "https",
                    ":path": method,
                    ":authority": _authority(self.address),
                    "content-type": "application/grpc",
                    "te": "trailers",
                    "user-agent": "logd-client",
                    **self._naming,
                }.items()
            )
        return block + header_block(metadata) if metadata else block

    async def _call_as(
        self, login: Credentials, method: str, message: bytes, timeout_ms: float
    ) -> bytes | Status:
        """Call once more if the login has changed, or if the node holds a first login back."""
        await login.prepare()
        sent = self._metadata()
        outcome = await self._call(method, message, timeout_ms, sent)
        if isinstance(outcome, Status):
            held_back = (
                method == HELLO
                and outcome.code is Code.DEADLINE_EXCEEDED
                and sent != self._accepted
                and (isinstance(login, Login) or self._accepted is None)
                and self._dialer.standing is not None
            )
            if held_back or await self.has_new_login(outcome, sent):
                sent = self._metadata()
                outcome = await self._call(method, message, timeout_ms + _LOGIN_DELAY_MS, sent)
        if isinstance(outcome, bytes):
            self._accepted = sent
            if isinstance(login, TokenLogin):
                login.tokens.has_worked = True
        return outcome

    def _dialer_for(self, method: str, message: bytes) -> Dialer:
        main = self._dialer.standing
        would_wait = main is not None and main.is_loaded and len(message) < BULK_BYTES
        return self._side_dialer if would_wait or method in _URGENT else self._dialer

    async def _call(
        self, method: str, message: bytes, timeout_ms: float, metadata: Metadata
    ) -> bytes | Status:
        """The response, or why there is none. A call that the peer never saw is made again."""
        if len(message) > MESSAGE_BYTES_MAX:
            return _too_large(message)
        loop = asyncio.get_running_loop()
        timeout_s = min(timeout_ms / 1000, _TIMEOUT_MAX)
        deadline = loop.time() + timeout_s
        headers, dialer = self._headers(method, metadata), self._dialer_for(method, message)
        try:
            for _ in range(2):
                if (connection := dialer.ready()) is None:
                    async with asyncio.timeout_at(deadline):
                        connection = await dialer.connection()
                call = Call(headers + _timeout(deadline - loop.time()), is_unary=True)
                call.queue(message)
                self.keep_renewed(connection, metadata)
                outcome = await _exchange(connection, call, deadline, timeout_s)
                if isinstance(outcome, bytes) or not outcome.is_unseen:
                    break
        except builtins.TimeoutError:
            return _LATE
        except ConnectionError as error:
            return Status(Code.UNAVAILABLE, str(error))
        # A server resets the stream at the deadline, and may be quicker than our timer.
        is_reset = isinstance(outcome, Status) and outcome.code is Code.CANCELLED
        return _LATE if is_reset and loop.time() >= deadline - 0.005 else outcome


class Http2Stream:
    """See `Stream`. It starts with its first read or write."""

    def __init__(
        self, channel: Http2Channel, dialer: Dialer, call: Call, method: str, sent: Metadata
    ) -> None:
        self._channel = channel
        self._dialer = dialer
        self._call = call
        self._method = method
        self._sent = sent
        self._connection: Connection | None = None

    async def write(self, message: Outgoing) -> None:
        call, data = self._call, message.SerializeToString()
        connection = self._connection or await self._start()
        if connection.recall is not None:
            connection.recall()
        if len(data) > MESSAGE_BYTES_MAX:
            connection.cancel(call, _too_large(data))
        if call.status is not None:
            raise await self._error()
        connection.write(call, data)
        while call.unsent:
            await connection.change(call)

    async def read(self) -> Message | None:
        data = await self.read_unparsed()
        return None if data is None else self._channel.parse(self._method, data)

    async def read_unparsed(self) -> bytes | None:
        """See `Unparsed`."""
        call = self._call
        connection = self._connection or await self._start()
        while connection.recall or not call.messages:
            if connection.recall or call.status is None:
                await connection.change(call)
            elif call.status.code is Code.OK:
                return None
            else:
                raise await self._error()
        return connection.read(call)

    def assemble_with(self, assemble: Assemble) -> None:
        """See `Piecewise`."""
        self._call.assemble = assemble

    def is_moving(self) -> bool:
        """See `Progressing`."""
        return self._connection is not None and self._connection.is_moving

    def lend(self, recall: Callable[[], None]) -> LentStream | None:
        """See `Connection.lend`. A `read` waits meanwhile."""
        return None if self._connection is None else self._connection.lend(self._call, recall)

    def cancel(self) -> None:
        if self._connection is not None and self._connection.recall is not None:
            self._connection.recall()
        self._call.messages.clear()
        if self._connection is not None:
            self._connection.cancel(self._call, _CANCELLED)
        elif self._call.status is None:
            self._call.end(_CANCELLED)

    async def _start(self) -> Connection:
        """The reader and the writer may both be here."""
        call = self._call
        try:
            if call.status is None:
                self._sent = await self._channel.update_login(call, self._method)
                connection = await self._dialer.connection()
                if self._connection is None and call.status is None:
                    self._connection = connection
                    self._channel.keep_renewed(connection, self._sent)
                    connection.start(call)
        except ConnectionError as error:
            if self._connection is None:
                call.end(Status(Code.UNAVAILABLE, str(error)))
        if self._connection is None:
            raise await self._error()
        return self._connection

    async def _error(self) -> LogdError:
        status, address = self._call.status, self._channel.address
        if status is None or status.code is Code.OK:
            return NetworkError(f"{self._method} has ended", broker=address)
        if await self._channel.has_new_login(status, self._sent):
            return NetworkError("the password or token has changed", broker=address)
        return translate(status, address, self._method)


async def _exchange(
    connection: Connection, call: Call, deadline: float, timeout_s: float
) -> bytes | Status:
    """The timeout begins again whenever a part of the request or of the response arrives."""
    connection.start(call)
    try:
        while call.status is None:
            try:
                async with asyncio.timeout_at(deadline):
                    while call.status is None:
                        await connection.change(call)
            except builtins.TimeoutError:
                if call.moved_at + timeout_s <= deadline:
                    raise
                deadline = call.moved_at + timeout_s
    finally:
        connection.cancel(call, _CANCELLED)
    if call.status.code is not Code.OK:
        return call.status
    if len(call.messages) != 1:
        return Status(Code.INTERNAL, f"the response has {len(call.messages)} messages")
    return call.messages[0]


def _certificates(security: Security) -> Certificates | None:
    return None if security.tls is None else security.tls()


def _percent_encoded(text: str) -> str:
    """Importing `urllib.parse` would lengthen every client's start."""
    return "".join(
        chr(byte) if 0x20 < byte < 0x7F and byte != ord("%") else f"%{byte:02X}"
        for byte in text.encode()
    )


def _authority(address: str) -> str:
    if is_socket_file(address):
        return "localhost"
    host, port = sockets.host_and_port(address)
    return quote(f"[{host}]:{port}" if ":" in host else f"{host}:{port}", "[]:", errors="replace")


def _timeout(seconds: float) -> bytes:
    milliseconds = max(1, math.ceil(seconds * 1000))
    text = f"{milliseconds}m" if milliseconds <= _TIMEOUT_MAX else f"{int(seconds)}S"
    return header_block((("grpc-timeout", text),))


def _too_large(message: bytes) -> Status:
    details = f"Sent message larger than max ({len(message)} vs. {MESSAGE_BYTES_MAX})"
    return Status(Code.RESOURCE_EXHAUSTED, details)

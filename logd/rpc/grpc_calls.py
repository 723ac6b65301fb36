"""Bound methods as handlers of grpcio.

Requests reach the handlers as bytes, because an exception inside gRPC's own deserializer would be
answered with its text. For the same reason nothing but an abort ever leaves a handler.

Unary methods are bound as client-streaming ones, which look the same on the wire. gRPC then calls
the handler before it receives the message, so a stranger is refused without using memory.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Any, Final
from urllib.parse import unquote

import grpc
import grpc.aio
from logd_wire.errors import AuthError, LogdError
from logd_wire.shield import wake

from logd.node.listeners.call_limits import shutting_down
from logd.node.logins.origin import CertificateNames
from logd.node.network.scheduler import Share
from logd.rpc.api import CLIENT_ID_HEADER, Certificate, ClientGone, Take, TakeBytes
from logd.rpc.binding import BoundMethod
from logd.rpc.errors import details_of, status_of, trailers
from logd.rpc.transport import GrpcHandler

Context = Any  # grpc.aio.ServicerContext[bytes, bytes]; its stubs know no raw messages.
#: The caller's connection for the address that grpcio sees; None: it may not call.
ShareOf = Callable[[str], Share | None]

_NAMES: Final = ("x509_common_name", "x509_subject_alternative_name", "x509_subject")


def grpc_handler(method: BoundMethod, share_of: ShareOf, *, urgent: bool) -> GrpcHandler:
    kind = GrpcStreamCall if method.is_stream else GrpcCall

    async def serve(_requests: object, context: Context) -> bytes | None:
        share = await known_share(context, share_of)
        # gRPC's abort leaves this frame in a cycle with the call: it must not hold the request.
        outcome = await share.run(method.serve, kind(context, share), urgent=urgent)
        if isinstance(outcome, LogdError):
            await abort(context, outcome)
            return None
        return outcome if outcome is not None or method.is_stream else b""

    if method.is_stream:
        return grpc.stream_stream_rpc_method_handler(serve)
    return grpc.stream_unary_rpc_method_handler(serve)


async def known_share(context: Context, share_of: ShareOf) -> Share:
    """The caller's connection. Aborts a call that has not come through the node's listener."""
    share = share_of(context.peer())
    if share is None:
        await abort(context, AuthError("this socket is internal", hint="connect to the gRPC port"))
    assert share is not None, "`abort` raises"
    return share


async def abort(context: Context, error: LogdError) -> None:
    """End the call with `error`; raises gRPC's own exception, which must leave the handler."""
    await context.abort(status_of(error.code), details_of(error), trailers(error))


class GrpcCall:
    """Implements `ServerCall` for a unary call, whose `receive` need not be stopped."""

    def __init__(self, context: Context, share: Share) -> None:
        self.peer = share.peer
        self._share = share
        self._context = context

    def authorization(self) -> str | None:
        return self._header("authorization")

    def identify(self, user: str) -> str:
        self._share.identify(user, unquote(self._header(CLIENT_ID_HEADER) or ""))
        return self._share.client_id

    def _header(self, name: str) -> str | None:
        metadata = self._context.invocation_metadata()
        return next((value for key, value in metadata if key == name), None)

    def certificate(self) -> Certificate | None:
        shown = self._context.auth_context()
        if "x509_pem_cert" not in shown:
            return None
        names = (shown.get(name, [b""])[0].decode(errors="surrogateescape") for name in _NAMES)
        hosts = (*shown.get("peer_dns", ()), *shown.get("peer_ip", ()))
        return Certificate(
            CertificateNames(*names), tuple(host.decode(errors="replace") for host in hosts)
        )

    async def receive(
        self, take: Take | None = None, take_bytes: TakeBytes | None = None
    ) -> bytes | None:
        try:
            data = await self._context.read()
        except grpc.aio.BaseError:
            raise ClientGone from None
        self._share.requests += 1
        return data if isinstance(data, bytes) else None

    async def send(self, message: bytes) -> None:
        try:
            await self._context.write(message)
        except grpc.aio.BaseError:
            raise ClientGone from None

    def offer(self, message: bytes) -> bool:
        """grpcio sends only from a task."""
        return False

    def stop(self) -> None:
        pass


class GrpcStreamCall(GrpcCall):
    """Implements `ServerCall` for a stream."""

    def __init__(self, context: Context, share: Share) -> None:
        super().__init__(context, share)
        self._loop = asyncio.get_running_loop()
        self._stopped = False
        self._reading: asyncio.Task[bytes | None] | None = None
        #: Done when the read that is under way is, or the call is to stop.
        self._news: asyncio.Future[None] | None = None

    def stop(self) -> None:
        self._stopped = True
        wake(self._news)

    def _has_read(self, reading: asyncio.Task[bytes | None]) -> None:
        # One that is under way when the call ends fails after nobody waits for it.
        if not reading.cancelled():
            reading.exception()
        wake(self._news)

    async def receive(
        self, take: Take | None = None, take_bytes: TakeBytes | None = None
    ) -> bytes | None:
        if self._reading is None:
            self._reading = self._loop.create_task(super().receive())
            self._reading.add_done_callback(self._has_read)
        # A read cannot be taken back, so a stop leaves it under way until the call has ended.
        # (`asyncio.wait` would do, and take as long as all the rest here.)
        if not (self._stopped or self._reading.done()):
            self._news = self._loop.create_future()
            await self._news
        if self._stopped:
            raise shutting_down()
        reading, self._reading = self._reading, None
        return reading.result()

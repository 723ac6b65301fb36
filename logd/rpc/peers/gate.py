"""Lets only nodes call the peer port.

TLS has verified the certificate's authority, which may also sign users; this checks its names.
gRPC reads a unary request before it calls the handler, so every method is served as one with a
stream of requests. That looks the same on the wire, and reads nothing until it is asked to.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence
from functools import lru_cache
from typing import Any, Final

import grpc
import grpc.aio
from logd_wire.errors import AuthError, InvalidRequestError

from logd.rpc.binding import Context, abort
from logd.rpc.transport import Handler
from logd.tls.names import is_node

_logger = logging.getLogger("logd.peer")

#: Certificates whose verdict is remembered, so that a refusal is logged once.
_VERDICTS_MAX: Final = 256


class NodesOnly:
    """Called with a handler, it returns one that refuses whoever is not a node."""

    def __init__(self, peer_names: Sequence[str]) -> None:
        self._peer_names = peer_names
        self._admits = lru_cache(_VERDICTS_MAX)(self._judge)

    def __call__(self, handler: Handler) -> Handler:
        serve = handler.unary_unary or handler.unary_stream or handler.stream_stream

        async def guarded(requests: object, context: Context) -> Any:
            await self._check(context)
            return await serve(
                requests if handler.request_streaming else await _request(context), context
            )

        serializer = handler.response_serializer
        if handler.response_streaming:
            return grpc.stream_stream_rpc_method_handler(guarded, None, serializer)
        return grpc.stream_unary_rpc_method_handler(guarded, None, serializer)

    async def _check(self, context: Context) -> None:
        found = context.auth_context()
        hosts = (*found.get("peer_dns", ()), *found.get("peer_ip", ()))
        if not self._admits(b"".join(found.get("x509_subject", ())), hosts):
            hint = "one of its DNS names or IP addresses must match tls.peer_names on every node"
            await abort(context, AuthError("this certificate is not a node's", hint=hint))

    def _judge(self, subject: bytes, hosts: tuple[bytes, ...]) -> bool:
        names = [host.decode(errors="replace") for host in hosts]
        if is_node(names, self._peer_names):
            return True
        _logger.warning(
            "refusing %.200a on the peer port: its hosts %.200a do not match tls.peer_names (%s)",
            subject.decode(errors="replace"),
            names,
            ", ".join(self._peer_names),
        )
        return False


async def _request(context: Context) -> object:
    data = await context.read()
    if data is grpc.aio.EOF:
        await abort(context, InvalidRequestError("the call has no request"))
    return data

"""grpcio's asyncio server, on a Unix socket."""

from __future__ import annotations

import os
from collections.abc import Collection, Mapping, Sequence
from typing import Any

import grpc
import grpc.aio

from logd.rpc.errors import details_of, no_such_method, trailers

GrpcHandler = Any  # grpc.RpcMethodHandler, generic in its stubs only
Options = Sequence[tuple[str, int]]


class Transport:
    """A gRPC server with exactly these methods, by full name.

    Calls are accepted in the order of their arrival, but each `urgent` method has a queue of its
    own. Every queue adds to the cost of every call, so there are few.
    """

    def __init__(
        self,
        handlers: Mapping[str, GrpcHandler],
        *,
        urgent: Collection[str],
        options: Options,
        rpcs_max: int,
    ) -> None:
        self._server: Any = grpc.aio.server(
            handlers=(_Handlers(handlers),), options=options, maximum_concurrent_rpcs=rpcs_max
        )
        for path in handlers.keys() & urgent:
            _, service, method = path.split("/")
            self._server.add_registered_method_handlers(service, {method: handlers[path]})

    def listen(self, address: str, tls: grpc.ServerCredentials | None = None) -> None:
        """Bind the Unix socket `address`; raises OSError when it cannot be had."""
        # A socket file accepts connections from its first moment, so a chmod would be too late.
        mask = os.umask(0o077)
        try:
            if tls:
                self._server.add_secure_port(address, tls)
            else:
                self._server.add_insecure_port(address)
        except RuntimeError:
            raise OSError(f"cannot bind {address}") from None
        finally:
            os.umask(mask)

    async def start(self) -> None:
        await self._server.start()

    async def stop(self, grace_s: float) -> None:
        """Close the listener, wait so long for calls to end, cancel the rest."""
        await self._server.stop(grace_s)


async def _refuse(_requests: object, context: Any) -> None:
    error = no_such_method()
    await context.abort(grpc.StatusCode.UNIMPLEMENTED, details_of(error), trailers(error))


class _Handlers(grpc.GenericRpcHandler):
    """Answers by full method name."""

    def __init__(self, handlers: Mapping[str, GrpcHandler]) -> None:
        self._handlers = handlers
        self._unknown: GrpcHandler = grpc.stream_stream_rpc_method_handler(_refuse)

    def service(self, handler_call_details: grpc.HandlerCallDetails) -> GrpcHandler:
        return self._handlers.get(handler_call_details.method, self._unknown)

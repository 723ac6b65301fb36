"""The gRPC server of one node: listener, transport limits, start and stop in good order."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Sequence
from functools import partial
from typing import Final

from google.protobuf.internal import api_implementation
from logd_wire.errors import ConfigError
from logd_wire.limits import KIB, LARGE_MESSAGE_BYTES_MAX, MESSAGE_BYTES_MAX

from logd.node.listeners.call_limits import CallLimits, Calls
from logd.node.listeners.client_calls import ClientCalls
from logd.node.network.scheduler import Scheduler
from logd.node.services.connections import Connections
from logd.observe import RequestMeters
from logd.rpc.api import URGENT_METHODS, Methods
from logd.rpc.binding import bind
from logd.rpc.credentials import Credentials
from logd.rpc.grpc_calls import grpc_handler
from logd.rpc.http2.connection import Timeouts
from logd.rpc.http2.listener import Listener
from logd.rpc.http2.machine import LIMITS, METADATA_BYTES_MAX
from logd.rpc.identity import Identity
from logd.rpc.memory import Memory
from logd.rpc.probes import Probes
from logd.rpc.transport import Transport

logger = logging.getLogger(__name__)

#: Calls that reach Python beyond `CallLimits.calls_max`, to be refused in words; more are refused
#: by gRPC itself.
_REFUSALS_MAX: Final = 256
#: Streams that logd's own clients may open beyond `calls_per_connection_max`, so that a surplus
#: call gets an error and does not wait in silence.
_STREAMS_MARGIN: Final = 16
#: What is left for transport work after the calls have ended.
_CLOSE_GRACE_S: Final = 0.5
_TIMEOUTS: Final = Timeouts()


def transport_options(
    limits: CallLimits, metadata_bytes_max: int = METADATA_BYTES_MAX
) -> list[tuple[str, int]]:
    """Options of grpcio; those not named here stay at its defaults.

    A connection's age is not limited: ending it would end the streams on it, which live as long
    as their clients.
    """
    sockets, ping_ms = limits.sockets_max, int(_TIMEOUTS.ping_s * 1000)
    return [
        *([] if sockets is None else [("grpc.max_allowed_incoming_connections", sockets)]),
        ("grpc.max_receive_message_length", MESSAGE_BYTES_MAX),
        ("grpc.max_send_message_length", LARGE_MESSAGE_BYTES_MAX + 64 * KIB),
        ("grpc.max_metadata_size", metadata_bytes_max),
        ("grpc.absolute_max_metadata_size", metadata_bytes_max),
        # No margin: a proxy fills a connection up to this number before it opens another.
        ("grpc.max_concurrent_streams", limits.calls_per_connection_max),
        # Otherwise gRPC refuses streams while those that have ended, and are not tidied up yet by
        # a busy node, make up more than the limit: a client within its limit would be refused.
        # Calls that are reset as soon as they are made are bounded by those of the node.
        ("grpc.http.overload_protection", 0),
        # Calls that Python has not taken yet. Left to itself, gRPC cancels some beyond a thousand,
        # and all beyond three, without a word: the members of large groups come all at once when
        # their coordinator has moved, and find a node busy for a second.
        ("grpc.server.max_pending_requests", limits.calls_max),
        ("grpc.server.max_pending_requests_hard_limit", limits.calls_max),
        ("grpc.server_handshake_timeout_ms", int(_TIMEOUTS.handshake_s * 1000)),
        # Connections without calls go after five minutes; clients connect again when they need to.
        ("grpc.max_connection_idle_ms", limits.idle_ms or _TIMEOUTS.idle_periods * ping_ms),
        # Clients and other nodes may ping every second, to notice soon that this node is frozen or
        # cut off; the third ping too many ends the connection.
        ("grpc.http2.min_ping_interval_without_data_ms", 1_000),
        ("grpc.keepalive_permit_without_calls", 1),
        ("grpc.http2.max_ping_strikes", 2),
        # A client that vanished without a word, or does not read its socket, is found by pings.
        ("grpc.keepalive_time_ms", _TIMEOUTS.quiet_periods * ping_ms),
        ("grpc.keepalive_timeout_ms", ping_ms),
        ("grpc.http2.ping_timeout_ms", ping_ms),
        ("grpc.http2.max_pings_without_data", 0),
        # A stream that is not read holds up to twice as much in the transport, and no more: what is
        # announced for a message under way comes on top of the window, and is not taken back when
        # the message has been read (seen in grpcio 1.85.1; once or twice, by the messages' sizes).
        # Left to itself, gRPC would grow the window of every stream with the connection's speed.
        ("grpc.http2.bdp_probe", 0),
        ("grpc.http2.lookahead_bytes", LIMITS.window_bytes),
        # A connection sets aside what its next read may bring, and keeps it while nothing comes:
        # without a limit, as much as its fastest reads ever brought.
        ("grpc.experimental.tcp_max_read_buffer_size", 64 * KIB),
    ]


class RpcServer:
    """Serves `methods` on one address. Start and stop it once, on one event loop.

    On a TCP port `Listener` serves logd's own client, and passes every other connection to grpcio.
    """

    def __init__(
        self,
        methods: Methods,
        *,
        services: Sequence[str],
        limits: CallLimits | None = None,
        requests: RequestMeters | None = None,
        identity: Identity | None = None,
        reflects: bool = True,
        scheduler: Scheduler | None = None,
        name: str = "",
        connections: Connections | None = None,
        metadata_bytes_max: int = METADATA_BYTES_MAX,
    ) -> None:
        """`services`: full names of the services in `methods`, for health and reflection;
        `requests`: where calls are counted; `name`: the listener's setting.

        Without a `scheduler`, no connection waits for a time slice. With `connections`, the port
        shares the limits of the node's clients.
        """
        _require_fast_protobuf()
        limits = limits or CallLimits()
        self.calls: Calls = (
            ClientCalls(limits, connections, name, self._sockets_of)
            if connections
            else Calls(limits)
        )
        identity = identity or Identity()
        bound = bind(methods, self.calls, Memory(), requests or RequestMeters(), identity)
        self._listener = Listener(
            bound,
            streams_max=self.calls.limits.calls_per_connection_max + _STREAMS_MARGIN,
            sockets_max=self.calls.limits.sockets_max,
            open_max=self.calls.limits.open_max,
            timeouts=_TIMEOUTS,
            metadata_bytes_max=metadata_bytes_max,
            new_share=partial((scheduler or Scheduler(has_slices=False)).share, port=name),
            gives_way=self.calls.is_idle,
        )
        self.calls.is_limited_by_transport = self._listener.is_served_by_grpcio
        share_of = self._listener.share_of
        self._probes = Probes(services, self.calls, identity, share_of)
        handlers = {
            path: grpc_handler(method, share_of, urgent=path in URGENT_METHODS)
            for path, method in bound.items()
        }
        health = self._probes.health()
        self._transport = Transport(
            handlers | health | (self._probes.reflection() if reflects else {}),
            urgent={*URGENT_METHODS, *health},
            options=transport_options(self.calls.limits, metadata_bytes_max),
            rpcs_max=self.calls.limits.calls_max + _REFUSALS_MAX,
        )

    def _sockets_of(self, peer: str) -> int:
        return self._listener.sockets_of(peer)

    async def start(self, address: str, tls: Credentials | None = None) -> int:
        """Listen on `address` ("host:port", port 0: any; or "unix:PATH") and return the port.

        Raises ConfigError when the address cannot be had.
        """
        try:
            port = await self._listener.bind(address)
            self._transport.listen(self._listener.inner_address, None if tls is None else tls.grpc)
        except OSError:
            self._listener.drain()
            raise ConfigError(
                f"cannot listen on {address}",
                hint="another process may have the port, or the address is not this machine's",
            ) from None
        await self._transport.start()
        await self._probes.set_serving(True)
        self._listener.accept(None if tls is None else tls.context)
        return port

    async def stop(self, grace_s: float) -> None:
        """Refuse new calls, let those under way end, and close; at most about `grace_s` seconds.

        New calls get SHUTTING_DOWN while old ones are ending. Streams answer what they have
        accepted and end with SHUTTING_DOWN. What is left after the grace time is cancelled.
        """
        deadline = asyncio.get_running_loop().time() + grace_s
        await self._probes.set_serving(False)
        self.calls.stop()
        if not await self.calls.wait_idle(grace_s):
            logger.warning("%d calls did not end within %.1f s", self.calls.under_way, grace_s)
        left_s = deadline - asyncio.get_running_loop().time()
        close_s = max(min(left_s, _CLOSE_GRACE_S), 0)
        self._listener.drain()
        await asyncio.gather(self._transport.stop(close_s), self._listener.close(close_s))


def _require_fast_protobuf() -> None:
    """The other backends of protobuf differ in speed by 50 times and in their recursion limits."""
    backend = api_implementation.Type()
    if backend != "upb":
        raise ConfigError(
            f"protobuf runs on its backend {backend!r}",
            hint="install a protobuf wheel with 'upb', and unset"
            " PROTOCOL_BUFFERS_PYTHON_IMPLEMENTATION",
        )

"""The listening sockets of a gRPC port, and who serves each connection."""

from __future__ import annotations

import asyncio
import logging
import socket
from collections.abc import Callable, Mapping
from contextlib import suppress
from ssl import SSLContext
from typing import Final

from logd.model.addresses import host_of
from logd.node.logins.origin import peer_name
from logd.node.network.accepting import Acceptor, listen_on
from logd.node.network.scheduler import Share
from logd.platform.inner_sockets import InnerSockets, inner_sockets
from logd.rpc.binding import BoundMethod
from logd.rpc.http2.connection import ServerConnection, Timeouts
from logd.rpc.http2.machine import METADATA_BYTES_MAX
from logd.rpc.http2.opening import OPENING_BYTES_MAX, is_own_plaintext, is_own_tls
from logd.rpc.http2.proxy import Proxy
from logd.rpc.http2.windows import WindowBudget

_logger = logging.getLogger("logd.rpc")

#: Descriptors that a proxy takes beside the accepted one: both ends of its connection to grpcio.
_PROXY_SOCKETS: Final = 2
#: A connection has this long for its first call before it gives way to a newer one.
_GRACE_S: Final = 1.0
_ANY_HOST: Final = ("0.0.0.0", "::")
_FILE: Final = "unix:"
#: Of a caller on a socket file, whose name may be logged.
_PEER_CHARACTERS_MAX: Final = 128


class Listener:
    """Accepts the connections of one port, and serves each or passes it to grpcio.

    grpcio listens at `inner_address`, a Unix socket. Other local processes could connect there, so
    only those that `share_of` knows may call. A socket file given to `bind` is left to grpcio.
    """

    def __init__(
        self,
        methods: Mapping[str, BoundMethod],
        *,
        streams_max: int,
        sockets_max: int | None,
        timeouts: Timeouts,
        new_share: Callable[[str], Share],
        open_max: int | None = None,
        gives_way: Callable[[str], bool] | None = None,
        metadata_bytes_max: int = METADATA_BYTES_MAX,
    ) -> None:
        """`gives_way`: whether a peer's connection may be closed to make room for a new one."""
        self._gives_way = gives_way
        self._accepted_at: dict[socket.socket, float] = {}
        self._proxied: set[str] = set()
        self._new_share = new_share
        self.inner_address = ""
        self._is_left_to_grpcio = False
        self._inner: InnerSockets | None = None
        self._methods = methods
        self._streams_max = streams_max
        self._metadata_bytes_max = metadata_bytes_max
        self._sockets_max = sockets_max
        self._open_max = open_max
        self._timeouts = timeouts
        self._windows = WindowBudget()
        self._tls: Callable[[], SSLContext] | None = None
        self._listening: list[socket.socket] = []
        self._acceptors: list[Acceptor] = []
        self._connections: dict[socket.socket, _Opening | ServerConnection | Proxy] = {}
        #: Of each proxy: its own address, and its share by that.
        self._proxy_addresses: dict[socket.socket, str] = {}
        self._shares: dict[str, Share] = {}
        self._is_empty = asyncio.Event()

    def share_of(self, inner_peer: str) -> Share | None:
        """The caller's connection, for the address that grpcio sees."""
        if self._is_left_to_grpcio:
            return self._new_share(inner_peer[:_PEER_CHARACTERS_MAX])
        return self._shares.get(inner_peer)

    def is_served_by_grpcio(self, peer: str) -> bool:
        return self._is_left_to_grpcio or peer in self._proxied

    def sockets_of(self, peer: str) -> int:
        return 1 + _PROXY_SOCKETS * (peer in self._proxied)

    async def bind(self, address: str) -> int:
        """Take "host:port" on every address of the host, and return the port. Raises OSError."""
        if address.startswith(_FILE):
            self.inner_address, self._is_left_to_grpcio = address, True
            return 0
        host, port = host_of(address), int(address.rpartition(":")[2])
        failure = OSError(f"{host} has no address")
        for family, place in await _places(host):
            try:
                made, at = socket.socket(family), (place[0], port, *place[2:])
                self._listening.append(listen_on(made, at, socket.SOMAXCONN, dual_stack=True))
            except OSError as error:
                failure = error
                continue
            port = self._listening[0].getsockname()[1]
            if host in _ANY_HOST:
                break
        if not self._listening:
            raise failure
        self._inner = inner_sockets()
        self.inner_address = self._inner.address
        return port

    def accept(self, tls: Callable[[], SSLContext] | None) -> None:
        """`tls` returns the context for a new connection, so that certificates can be renewed."""
        self._tls = tls
        for each in self._listening:
            self._acceptors.append(Acceptor("gRPC", self._accepted))
            self._acceptors[-1].adopt(each)

    def drain(self) -> None:
        """Stop listening. Each connection closes when its calls have ended."""
        for acceptor in self._acceptors:
            acceptor.close()
        for each in self._listening:
            each.close()
        for connection in list(self._connections.values()):
            connection.drain()
        if self._inner is not None:
            self._inner.close()

    async def close(self, grace_s: float) -> None:
        """After `drain`: wait so long for the connections to close, and close the rest."""
        if self._connections:
            self._is_empty.clear()
            with suppress(TimeoutError):
                async with asyncio.timeout(grace_s):
                    await self._is_empty.wait()
        left = list(self._connections.values())
        tasks = [task for each in left if isinstance(each, ServerConnection) for task in each.tasks]
        for connection in left:
            connection.close()
        await asyncio.gather(*tasks, return_exceptions=True)

    def _has_room(self, sockets: int) -> bool:
        # A connection that needs a proxy is counted already.
        is_new = sockets != _PROXY_SOCKETS
        if is_new and self._open_max is not None and len(self._connections) >= self._open_max:
            return False
        used = len(self._connections) + _PROXY_SOCKETS * len(self._shares)
        return self._sockets_max is None or used + sockets <= self._sockets_max

    def _make_room(self, sockets: int, accepted: socket.socket) -> bool:
        """Close idle connections, the oldest first, until there is room."""
        if self._gives_way is None or self._has_room(sockets):
            return self._has_room(sockets)
        latest = asyncio.get_running_loop().time() - _GRACE_S
        for key, each in list(self._connections.items()):
            if self._accepted_at[key] > latest:
                break
            is_idle = isinstance(each, _Opening) or self._gives_way(each.share.peer)
            if is_idle and key is not accepted:
                each.close()
                if self._has_room(sockets):
                    return True
        return False

    def _accepted(self, accepted: socket.socket) -> None:
        if not self._make_room(1, accepted):
            accepted.close()
            return
        self._accepted_at[accepted] = asyncio.get_running_loop().time()
        is_own = is_own_plaintext if self._tls is None else is_own_tls
        self._connections[accepted] = _Opening(
            accepted, is_own, self._timeouts.handshake_s, self._serve, self._forget
        )

    def _serve(self, accepted: socket.socket, opening: bytes, is_own: bool) -> None:
        try:
            accepted.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            share = self._new_share(peer_name(*accepted.getpeername()[:2]))
            connection = self._own(accepted, share) if is_own else self._proxy(accepted, share)
        except OSError as error:
            _logger.debug("closing a new connection: %s", error)
            accepted.close()
            self._forget(accepted)
            return
        self._connections[accepted] = connection
        connection.take(opening)

    def _own(self, accepted: socket.socket, share: Share) -> ServerConnection:
        return ServerConnection(
            accepted,
            share,
            None if self._tls is None else self._tls(),
            methods=self._methods,
            streams_max=self._streams_max,
            metadata_bytes_max=self._metadata_bytes_max,
            timeouts=self._timeouts,
            windows=self._windows,
            ended=self._forget,
        )

    def _proxy(self, accepted: socket.socket, share: Share) -> Proxy:
        if not self._make_room(_PROXY_SOCKETS, accepted):
            raise OSError("the limit of open files leaves no room")
        assert self._inner is not None, "a port is bound"
        inner = socket.socket(socket.AF_UNIX)
        try:
            inner.setblocking(False)
            address = self._inner.connect(inner)
        except OSError:
            inner.close()
            raise
        self._proxy_addresses[accepted], self._shares[address] = address, share
        self._proxied.add(share.peer)
        stall_s = (self._timeouts.quiet_periods + 1) * self._timeouts.ping_s
        return Proxy(accepted, inner, share, stall_s=stall_s, ended=self._forget)

    def _forget(self, accepted: socket.socket) -> None:
        del self._connections[accepted], self._accepted_at[accepted]
        if share := self._shares.pop(self._proxy_addresses.pop(accepted, ""), None):
            self._proxied.discard(share.peer)
        if not self._connections:
            self._is_empty.set()


class _Opening:
    """A connection whose first bytes have not yet told whose it is."""

    def __init__(
        self,
        accepted: socket.socket,
        is_own: Callable[[bytes], bool | None],
        timeout_s: float,
        decided: Callable[[socket.socket, bytes, bool], None],
        ended: Callable[[socket.socket], None],
    ) -> None:
        self._socket = accepted
        self._is_own = is_own
        self._decided = decided
        self._ended = ended
        self._received = b""
        self._loop = asyncio.get_running_loop()
        self._timer = self._loop.call_later(timeout_s, self.close)
        self._loop.add_reader(accepted.fileno(), self._receive)

    def drain(self) -> None:
        self.close()

    def close(self) -> None:
        self._stop()
        self._socket.close()
        self._ended(self._socket)

    def _stop(self) -> None:
        self._timer.cancel()
        self._loop.remove_reader(self._socket.fileno())

    def _receive(self) -> None:
        try:
            received = self._socket.recv(OPENING_BYTES_MAX)
        except BlockingIOError:
            return
        except OSError:
            received = b""
        self._received += received
        if not received:
            self.close()
        elif (is_own := self._is_own(self._received)) is not None:
            self._stop()
            self._decided(self._socket, self._received, is_own)


async def _places(host: str) -> list[tuple[int, tuple[object, ...]]]:
    """Where to listen for `host`. Either wildcard stands for IPv4 and IPv6, as it does in gRPC."""
    if host in _ANY_HOST:
        return [(socket.AF_INET6, ("::", 0)), (socket.AF_INET, (_ANY_HOST[0], 0))]
    if host.lower() == "localhost":
        return [(socket.AF_INET, ("127.0.0.1", 0)), (socket.AF_INET6, ("::1", 0))]
    try:
        found = socket.getaddrinfo(
            host.encode(), 0, 0, socket.SOCK_STREAM, 0, socket.AI_NUMERICHOST
        )
    except socket.gaierror:
        found = await asyncio.get_running_loop().getaddrinfo(host, 0, type=socket.SOCK_STREAM)
    return list(dict.fromkeys((family, place) for family, *_, place in found))

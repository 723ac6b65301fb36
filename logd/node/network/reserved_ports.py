"""The ports of a node, reserved before it starts. This module imports little, so it can run first.

A node registers its addresses before it serves, so port 0 must become a real port that no other
process is given meanwhile. A taken port also fails at once, and not after a wait for other nodes.
"""

from __future__ import annotations

import errno
import socket
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import replace
from typing import Any, Final

from logd_wire.errors import ConfigError

from logd.model.addresses import host_of, with_port
from logd.model.listeners import ListenersSection
from logd.model.node_config import NodeConfig
from logd.platform.ports import check_not_served
from logd.platform.system import CAN_BIND_TWICE

_BACKLOG: Final = 1_024


class Reserved:
    """`config` has the real ports. `taken` has the default addresses that were not free."""

    def __init__(self, config: NodeConfig, held: ExitStack) -> None:
        self._held = held
        self._sockets: dict[str, list[socket.socket]] = {}
        self.taken: dict[str, str] = {}
        at = config.listeners
        grpc, peer = self._for_grpc("grpc", at.grpc), self._for_grpc("peer", at.peer)
        self._for_clients("kafka_outside", at)
        kafka, amqp = self._for_clients("kafka", at), self._for_clients("amqp", at)
        listeners = replace(
            at,
            grpc=grpc,
            advertised=grpc if at.advertised == at.grpc else at.advertised,
            peer=peer,
            peer_advertised=peer if at.peer_advertised == at.peer else at.peer_advertised,
            amqp=amqp,
            schema_registry=self._for_clients("schema_registry", at),
            kafka=kafka,
            kafka_advertised=kafka if at.kafka_advertised == at.kafka else at.kafka_advertised,
        )
        self.config = replace(config, listeners=listeners)

    def listening(self, setting: str) -> list[socket.socket]:
        """The sockets of a listener that is not gRPC's, ready to accept. Raises ConfigError."""
        try:
            for each in self._sockets[setting]:
                each.listen(_BACKLOG)
        except OSError as error:
            raise _unavailable(setting, getattr(self.config.listeners, setting), error) from error
        return self._sockets[setting]

    def make_way(self, setting: str) -> None:
        """Call it just before a gRPC listener binds its port, which macOS gives to one socket."""
        if not CAN_BIND_TWICE:
            for each in self._sockets.pop(setting, ()):
                each.close()

    def _for_grpc(self, setting: str, address: str) -> str:
        """The listener binds a socket of its own beside this one, which never listens."""
        if not address:
            return address
        try:
            bound = self._bind(address, listen=False)
        except OSError as error:
            if not address.endswith(":0") and error.errno != errno.EADDRINUSE:
                # Names of hosts are the server's to look up.
                return address
            raise _unavailable(setting, address, error) from error
        self._sockets[setting] = [bound]
        return with_port(address, bound.getsockname()[1])

    def _for_clients(self, setting: str, at: ListenersSection) -> str:
        address: str = getattr(at, setting)
        if not address:
            return address
        # A refused client backs off for up to a second, so a single node lets it wait in the
        # backlog. A node of a cluster refuses until it serves, and the client asks another node.
        alone = not at.peer
        if setting in at.required:
            return self._hold(setting, address, listen=alone)
        try:
            held = self._hold(setting, at.wanted(setting), listen=True)
        except ConfigError:
            held = self._hold(setting, with_port(address, 0), listen=alone)
        if held != address:
            self.taken[setting] = address
        return held

    def _hold(self, setting: str, address: str, *, listen: bool) -> str:
        try:
            sockets = self._sockets[setting] = [self._bind(address, listen=listen)]
        except OSError as error:
            raise _unavailable(setting, address, error) from error
        host, port = sockets[0].getsockname()[:2]
        if host == "127.0.0.1":
            # Some clients resolve `localhost` to ::1 and try nothing else.
            with suppress(OSError):
                sockets.append(self._bind(f"[::1]:{port}", listen=listen))
        return with_port(address, port)

    def _bind(self, address: str, *, listen: bool) -> socket.socket:
        port = int(address.rpartition(":")[2])
        # IPv4 first, for a name that has both.
        family, _, _, _, place = min(
            socket.getaddrinfo(host_of(address).encode(), port, type=socket.SOCK_STREAM),
            key=lambda found: found[0],
        )
        bound, place = socket_for(family, place)
        self._held.enter_context(bound)
        bound.setblocking(False)
        check_not_served(bound.family, place)
        # Connections that have ended do not hold the port.
        bound.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        bound.bind(place)
        if listen:
            bound.listen(_BACKLOG)
        return bound


def socket_for(family: int, place: tuple[Any, ...]) -> tuple[socket.socket, tuple[Any, ...]]:
    """A new socket, and where to bind it. `::` is both families, or IPv4 where that is all."""
    if place[0] != "::":
        return socket.socket(family), place
    if not socket.has_dualstack_ipv6():
        return socket.socket(), ("0.0.0.0", place[1])
    made = socket.socket(family)
    made.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
    return made, place


@contextmanager
def reserved_ports(config: NodeConfig) -> Iterator[Reserved]:
    """Hold the ports for clients and nodes inside the block. Raises ConfigError."""
    with ExitStack() as held:
        yield Reserved(config, held)


def _unavailable(setting: str, address: str, error: OSError) -> ConfigError:
    return ConfigError(f"cannot listen on {address}: {error.strerror}", hint=choosing(setting))


def choosing(setting: str) -> str:
    """What chooses the address of a listener."""
    return f"{'--port or ' if setting == 'grpc' else ''}listeners.{setting} chooses another"

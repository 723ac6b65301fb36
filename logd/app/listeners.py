"""The servers of a node: for clients, for other nodes, and for health and metrics."""

from __future__ import annotations

import asyncio
import logging
import resource
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from dataclasses import replace

from logd_wire.errors import ConfigError
from logd_wire.installing import install_command

from logd.amqp.server import AmqpServer
from logd.app.announcements import announce_to_clients, announce_to_peers
from logd.app.socket_file import free_socket_file
from logd.app.tls import NodeTls
from logd.http.endpoints import ADMIN_LIMITS, Endpoints
from logd.http.server import HttpServer
from logd.http.watch import NodeWatch
from logd.kafka.edge import KafkaEdge
from logd.kafka.server import KafkaServer
from logd.model.ids import NodeId
from logd.model.node_config import NodeConfig
from logd.model.open_files import LOCAL_SOCKETS, FileShares, share_open_files
from logd.node.listeners.call_limits import CallLimits
from logd.node.listeners.catching_up import SlowedConnection, catch_up
from logd.node.logins.origin import LoginPolicy
from logd.node.network.reserved_ports import Reserved, choosing
from logd.node.node import Node
from logd.rpc.edge import Edge, ThreadOffload
from logd.rpc.identity import ClientIdentity, LocalIdentity
from logd.rpc.methods import SERVICES, build_methods
from logd.rpc.peers.gate import NodesOnly
from logd.rpc.peers.handlers import PEER_LIMITS, PEER_SERVICES, build_peer_methods
from logd.rpc.server import RpcServer
from logd.runtime.budget import OWN_BYTES
from logd.runtime.quorum.voters import voters_of

_logger = logging.getLogger("logd.node")

_Addresses = Mapping[NodeId, str]

#: How long calls under way may take to end when the node is told to stop.
STOP_GRACE_S = 5.0
#: The same of other nodes, which have to do without this one anyway.
PEER_STOP_GRACE_S = 1.0
#: The same for answers of the admin port that are on their way.
ADMIN_STOP_GRACE_S = 1.0
#: A gRPC connection without calls is not in `limits.connections`, and still takes memory.
_IDLE_CONNECTIONS = 256
#: Each call may hold `OWN_BYTES`, so a node with a small `limits.fetch_bytes` takes fewer.
_CALLS_MIN = 2_048
#: grpcio accepts on the socket file, and there no connection gives way to a new one. So idle ones
#: go soon, or a leak would lock the administrator out.
_LOCAL_LIMITS = CallLimits(sockets_max=LOCAL_SOCKETS, idle_ms=5_000)


def file_shares(config: NodeConfig) -> FileShares:
    """How this process divides its limit of open files."""
    limit, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    at = config.listeners
    for_clients = at.grpc, at.outside, at.kafka, at.kafka_outside, at.amqp, at.schema_registry
    return share_open_files(limit, listeners=sum(map(bool, for_clients)))


def check_extras(config: NodeConfig) -> None:
    """Raise ConfigError for a listener whose libraries are not installed."""
    if not config.listeners.schema_registry:
        return
    # Most nodes have no registry, and start faster without the module.
    from logd.schemas.checker import missing_libraries

    if missing := missing_libraries():
        raise ConfigError(
            f"listeners.schema_registry needs {', '.join(missing)}",
            hint=install_command(*missing),
        )


@asynccontextmanager
async def client_listeners(
    node: Node, watch: NodeWatch, reserved: Reserved, tls: NodeTls
) -> AsyncIterator[None]:
    """Serve clients of a node that has started, inside the block."""
    at, servers = node.config.listeners, _ClientServers(node, tls)
    kafka_outside = dict(at.kafka_outside_advertised)
    sampling = asyncio.create_task(node.scheduler.keep_sampling())
    try:
        # Binding a socket file waits for the disk, so it comes before any client is served.
        if at.local:
            await servers.add_local(at.local)
        reserved.make_way("grpc")
        await servers.add_grpc("grpc", {}, {})
        if at.outside:
            await servers.add_grpc("outside", dict(at.outside_advertised), kafka_outside)
        if at.kafka:
            servers.add_kafka("kafka", {}, reserved)
        if at.kafka_outside:
            servers.add_kafka("kafka_outside", kafka_outside, reserved)
        if at.amqp:
            servers.add_amqp(reserved)
        if at.schema_registry:
            servers.add_schema_registry(reserved)
        announce_to_clients(node.config, taken=reserved.taken)
        watch.serves(node, [server.calls for server in servers.grpc], servers.kafka, servers.amqp)
        yield
    finally:
        sampling.cancel()
        watch.stops()
        await servers.stop()


class _ClientServers:
    """The servers for clients. They share `limits.connections`, and stop at the same time."""

    def __init__(self, node: Node, tls: NodeTls) -> None:
        self._tls = tls
        self._node = node
        self._limits = node.config.limits
        self._offload = ThreadOffload()
        self.grpc: list[RpcServer] = []
        self.kafka: list[KafkaServer] = []
        self.amqp: list[AmqpServer] = []
        self._http: list[HttpServer] = []

    async def add_grpc(
        self, setting: str, addresses: _Addresses, kafka_addresses: _Addresses
    ) -> None:
        node, requests = self._node, self._node.meters.requests
        edge = Edge(
            node.services, node.ports.clock, self._offload, addresses, requests, kafka_addresses
        )
        calls_max = max(self._limits.fetch_bytes // OWN_BYTES, _CALLS_MIN)
        limits = CallLimits(
            calls_max=min(calls_max, CallLimits().calls_max),
            calls_per_connection_max=self._limits.streams_per_connection,
            sockets_max=self._sockets_max(setting),
            open_max=self._limits.connections + _IDLE_CONNECTIONS,
        )
        identity = ClientIdentity(
            node.services.logins,
            LoginPolicy.of(node.config, setting),
            tls=setting in node.config.tls.listeners,
        )
        server = RpcServer(
            build_methods(edge),
            services=SERVICES,
            limits=limits,
            requests=requests,
            identity=identity,
            scheduler=node.scheduler,
            name=setting,
            connections=node.services.connections,
            metadata_bytes_max=node.config.oidc.login_bytes_max,
        )
        self.grpc.append(server)
        await _listen(server, setting, getattr(node.config.listeners, setting), self._tls)

    async def add_local(self, path: str) -> None:
        """Its limits are its own, so that an administrator reaches a node that is full."""
        node, requests = self._node, self._node.meters.requests
        methods = build_methods(Edge(node.services, node.ports.clock, self._offload, {}, requests))
        identity = LocalIdentity(node.services.logins)
        try:
            address = free_socket_file(path)
            server = RpcServer(
                methods,
                services=SERVICES,
                limits=_LOCAL_LIMITS,
                requests=requests,
                identity=identity,
            )
            await server.start(address)
            self.grpc.append(server)
        except (OSError, ValueError, ConfigError) as error:
            _logger.warning("no socket for --local at %s: %s (%s)", path, error, choosing("local"))

    def add_kafka(self, setting: str, addresses: _Addresses, reserved: Reserved) -> None:
        node = self._node
        node.services.connections.limit_sockets(setting, self._sockets_max(setting))
        edge = KafkaEdge(node.services, node.ports.clock, addresses, node.meters.requests)
        server = KafkaServer(
            edge,
            self._limits,
            scheduler=node.scheduler,
            name=setting,
            policy=LoginPolicy.of(node.config, setting),
            tls=self._tls.contexts(setting),
        )
        self.kafka.append(server)
        server.serve(reserved.listening(setting))

    def add_amqp(self, reserved: Reserved) -> None:
        node = self._node
        node.services.connections.limit_sockets("amqp", self._sockets_max("amqp"))
        server = AmqpServer(
            node.services,
            node.ports.clock,
            self._limits,
            scheduler=node.scheduler,
            policy=LoginPolicy.of(node.config, "amqp"),
            tls=self._tls.contexts("amqp"),
        )
        self.amqp.append(server)
        server.serve(reserved.listening("amqp"))

    def add_schema_registry(self, reserved: Reserved) -> None:
        """Its connections are its own, because an idle one gives way to a new one."""
        # Most nodes have no registry, and start faster without the module.
        from logd.http.registry import RegistryEndpoints, limits_within

        node, setting = self._node, "schema_registry"
        endpoints = RegistryEndpoints(
            node.services,
            node.ports.clock,
            node.meters.requests,
            node.config,
        )
        limits = limits_within(file_shares(node.config).sockets)
        limits = replace(limits, head_bytes_max=node.config.oidc.login_bytes_max)
        server = HttpServer(endpoints, limits, tls=self._tls.contexts(setting), name=setting)
        self._http.append(server)
        server.serve(reserved.listening(setting))

    async def stop(self) -> None:
        slowed: list[SlowedConnection] = [each for it in self.kafka for each in it.slowed()]
        slowed += [each for it in self.amqp for each in it.slowed()]
        self._node.broker.quotas.rates.lift()
        grace_s = STOP_GRACE_S if self._node.failure is None else 0
        servers: list[RpcServer | KafkaServer | AmqpServer | HttpServer]
        servers = [*self.grpc, *self.kafka, *self.amqp, *self._http]
        try:
            if grace_s:
                # All ports still serve, because this node leads its partitions until it stops.
                await catch_up(slowed, self._node.ports.clock)
            await asyncio.gather(*(server.stop(grace_s) for server in servers))
        finally:
            self._offload.close()

    def _sockets_max(self, setting: str) -> int:
        share = file_shares(self._node.config).sockets
        if share < self._limits.connections:
            _logger.warning(
                "the limit of open files leaves room for %d connections on %s, limits.connections"
                " is %d: raise `ulimit -Hn`, or LimitNOFILE= of systemd",
                share,
                getattr(self._node.config.listeners, setting),
                self._limits.connections,
            )
        return share


async def _listen(server: RpcServer, setting: str, address: str, tls: NodeTls) -> None:
    """Start the server. The ConfigError of an address that cannot be had says what chooses it."""
    try:
        await server.start(address, tls.credentials(setting))
    except ConfigError as error:
        error.hint += f"; {choosing(setting)}"
        raise


@asynccontextmanager
async def peer_listener(config: NodeConfig, node: Node, tls: NodeTls) -> AsyncIterator[None]:
    """Answer other nodes inside the block, where that is configured."""
    address = config.listeners.peer
    if not address:
        yield
        return
    methods = build_peer_methods(node.peers, voters_of)
    gate = NodesOnly(config.tls.peer_names) if "peer" in config.tls.listeners else None
    limits = replace(PEER_LIMITS, sockets_max=file_shares(config).peer_sockets)
    server = RpcServer(
        methods, services=PEER_SERVICES, limits=limits, reflects=False, identity=gate
    )
    try:
        await _listen(server, "peer", address, tls)
        announce_to_peers(config)
        yield
    finally:
        await server.stop(PEER_STOP_GRACE_S if node.failure is None else 0)


@asynccontextmanager
async def admin_listener(
    config: NodeConfig, watch: NodeWatch, tls: NodeTls
) -> AsyncIterator[NodeConfig]:
    """Answer on the admin port inside the block, which gets the configuration with its real
    address. Raises ConfigError when the address was asked for and cannot be had."""
    listeners = config.listeners
    if not listeners.admin:
        yield config
        return
    limits = replace(ADMIN_LIMITS, head_bytes_max=config.oidc.login_bytes_max)
    server = HttpServer(Endpoints(watch), limits, tls=tls.contexts("admin"))
    address = await server.start(listeners.wanted("admin"), or_any_port=listeners.admin_is_default)
    taken = listeners.admin_is_default and address != listeners.admin
    why = f" ({listeners.admin} is taken; listeners.admin chooses another)" if taken else ""
    scheme = "https" if "admin" in config.tls.listeners else "http"
    _logger.info("health and metrics at %s://%s%s", scheme, address, why)
    try:
        yield replace(config, listeners=replace(listeners, admin=address))
    finally:
        await server.stop(ADMIN_STOP_GRACE_S)

"""The composition root: the only module that names concrete classes for a real node."""

from __future__ import annotations

import asyncio
import errno
import gc
import logging
import resource
import signal
import socket
from collections.abc import AsyncIterator, Callable, Coroutine, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

from logd_client._transport.grpc import GrpcTransport
from logd_wire.errors import ConfigError, StorageFailedError

from logd import __version__
from logd.http.endpoints import Endpoints
from logd.http.server import HttpServer
from logd.http.sync_times import SyncTimes
from logd.http.watch import CallCounts, NodeWatch
from logd.model.listeners import ListenersSection
from logd.model.node_config import NodeConfig, NodeConfigEntry
from logd.model.open_files import FileShares, share_open_files
from logd.node.admission import CallLimits
from logd.node.node import Node
from logd.rpc.edge import Edge, ThreadOffload
from logd.rpc.memory import share_heaps
from logd.rpc.methods import SERVICES, build_methods
from logd.rpc.peers.codec import PEER_RESPONSES
from logd.rpc.peers.handlers import PEER_LIMITS, PEER_SERVICES, build_peer_methods
from logd.rpc.peers.transport import PEER_CHANNEL_OPTIONS, RpcPeerTransport
from logd.rpc.server import RpcServer
from logd.runtime.adapters import ChildCleaning, SystemClock, SystemRng, TaskSpawn, ThreadDisk
from logd.runtime.ports import Ports
from logd.runtime.quorum.voters import voters_of
from logd.storage import RealFiles

_logger = logging.getLogger("logd.node")

#: How long calls under way may take to end when the node is told to stop.
STOP_GRACE_S = 5.0
#: The same of other nodes, which have to do without this one anyway.
PEER_STOP_GRACE_S = 1.0
#: The same for answers of the admin port that are on their way.
ADMIN_STOP_GRACE_S = 1.0
#: The collector of cycles looks at new objects once there are so many.
_YOUNG_OBJECTS_MAX = 10_000


@asynccontextmanager
async def running_node(
    config: NodeConfig, entries: Sequence[NodeConfigEntry] = ()
) -> AsyncIterator[Node]:
    """A node that serves clients inside the block; its address is `config.listeners.advertised`
    of the node yielded (a configured port 0 has become a real one there).

    Raises ConfigError when the address or the data directory cannot be had.
    """
    share_heaps()
    config = _with_real_ports(config)
    syncs = SyncTimes()
    ports = _ports(config, syncs)
    watch = NodeWatch(config, ports, syncs, version=__version__)
    try:
        # It comes first and goes last: a start or a stop that takes long can be looked at.
        async with _admin_listener(config, watch) as config:
            node = Node(config, entries, ports, version=__version__)
            watch.starts(node)
            # The others are needed to start, and to end what is under way.
            async with _peer_listener(config, node):
                await node.start()
                try:
                    async with _client_listener(node, watch):
                        yield node
                finally:
                    await node.stop()
    finally:
        for disk in (ports.disk, ports.metadata_disk):
            await disk.close()


@asynccontextmanager
async def _client_listener(node: Node, watch: NodeWatch) -> AsyncIterator[None]:
    """Serve clients of a node that has started, inside the block."""
    listeners = node.config.listeners
    offload = ThreadOffload()
    try:
        inside = Edge(node.services, node.ports.clock, offload, requests=node.meters.requests)
        async with _listener(node, inside, "grpc") as calls:
            _announce(node.config)
            async with AsyncExitStack() as stack:
                counted = [calls]
                if listeners.outside:
                    outside = replace(inside, addresses=dict(listeners.outside_advertised))
                    counted.append(
                        await stack.enter_async_context(_listener(node, outside, "outside"))
                    )
                    _announce_outside(node.config)
                watch.serves(node, counted)
                try:
                    yield
                finally:
                    watch.stops()
    finally:
        offload.close()


@asynccontextmanager
async def _listener(node: Node, edge: Edge, setting: str) -> AsyncIterator[CallCounts]:
    """Serve clients inside the block at the address that `listeners.SETTING` says."""
    address: str = getattr(node.config.listeners, setting)
    limits = node.config.limits
    sockets_max = _file_shares(node.config).sockets
    if sockets_max < limits.connections:
        _logger.warning(
            "the limit of open files leaves room for %d connections on %s, limits.connections is"
            " %d: raise `ulimit -Hn`, or LimitNOFILE= of systemd",
            sockets_max,
            address,
            limits.connections,
        )
    server = RpcServer(
        build_methods(edge),
        services=SERVICES,
        limits=CallLimits(
            connections_max=limits.connections,
            calls_per_connection_max=limits.streams_per_connection,
            sockets_max=sockets_max,
        ),
        requests=edge.requests,
    )
    try:
        await _listen(server, setting, address)
        yield server.calls
    finally:
        await server.stop(STOP_GRACE_S if node.failure is None else 0)


async def _listen(server: RpcServer, setting: str, address: str) -> None:
    """Start the server. The ConfigError of an address that cannot be had says what chooses it."""
    try:
        await server.start(address)
    except ConfigError as error:
        error.hint += f"; {_choosing(setting)}"
        raise


@asynccontextmanager
async def _peer_listener(config: NodeConfig, node: Node) -> AsyncIterator[None]:
    """Answer other nodes inside the block, where that is configured."""
    address = config.listeners.peer
    if not address:
        yield
        return
    methods = build_peer_methods(node.peers, voters_of)
    server = RpcServer(methods, services=PEER_SERVICES, limits=PEER_LIMITS)
    try:
        await _listen(server, "peer", address)
        _announce_to_peers(config)
        yield
    finally:
        await server.stop(PEER_STOP_GRACE_S if node.failure is None else 0)


@asynccontextmanager
async def _admin_listener(config: NodeConfig, watch: NodeWatch) -> AsyncIterator[NodeConfig]:
    """Answer on the admin port inside the block, which gets the configuration with its real
    address. Raises ConfigError when the address was asked for and cannot be had."""
    listeners = config.listeners
    if not listeners.admin:
        yield config
        return
    server = HttpServer(Endpoints(watch))
    address = await server.start(_admin_address(listeners), or_any_port=listeners.admin_is_default)
    taken = listeners.admin_is_default and address != listeners.admin
    why = f" ({listeners.admin} is taken; listeners.admin chooses another)" if taken else ""
    _logger.info("health and metrics at http://%s%s", address, why)
    if not _is_loopback(address):
        _warn_of_exposure(address, is_grpc=False)
    try:
        yield replace(config, listeners=replace(listeners, admin=address))
    finally:
        await server.stop(ADMIN_STOP_GRACE_S)


def _admin_address(listeners: ListenersSection) -> str:
    """Where to listen for health and metrics: the default gives way to what was asked for."""
    host, _, port = listeners.admin.rpartition(":")
    asked_for = (listeners.grpc, listeners.peer, listeners.outside)
    needed = {address.rpartition(":")[2] for address in asked_for}
    return f"{host}:0" if listeners.admin_is_default and port in needed else listeners.admin


async def serve(
    config: NodeConfig,
    entries: Sequence[NodeConfigEntry] = (),
    *,
    ready: Callable[[str], None] | None = None,
) -> None:
    """Run a node until SIGTERM or SIGINT; `ready` is called with its address once it serves.

    A node that waits for others to form a cluster ends by the signals too. Raises
    StorageFailedError when it had to stop by itself.
    """
    loop = asyncio.get_running_loop()
    asked_to_stop = asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, asked_to_stop.set)
    async with AsyncExitStack() as stack:
        starting = stack.enter_async_context(running_node(config, entries))
        node = await _unless_asked_to_stop(starting, asked_to_stop)
        if node is None:
            _logger.info("stopped before the node served")
            return
        _spare_the_collector()
        if ready is not None:
            ready(node.config.listeners.advertised)
        ends = [loop.create_task(asked_to_stop.wait()), loop.create_task(node.failed.wait())]
        await asyncio.wait(ends, return_when=asyncio.FIRST_COMPLETED)
        for end in ends:
            end.cancel()
        if node.failure is None:
            _logger.info("stopping")
    if node.failure is not None:
        raise StorageFailedError(
            f"the node stopped by itself: {node.failure}",
            hint="nothing was acknowledged after the error; check the disk, then start it again",
            retriable=False,
        ) from node.failure


def _spare_the_collector() -> None:
    """Let the collector of cycles look at what is new, and that less often.

    Every call that waits is a few dozen objects, thousands may wait, and what makes up the node
    itself stays: by default a tenth of the time would go into looking at all that again and again.
    """
    gc.collect()
    gc.freeze()
    gc.set_threshold(_YOUNG_OBJECTS_MAX, 20, 50)


async def _unless_asked_to_stop(
    starting: Coroutine[Any, Any, Node], asked_to_stop: asyncio.Event
) -> Node | None:
    """The node once it has started; None: it was asked to stop before, and has given up."""
    loop = asyncio.get_running_loop()
    work = loop.create_task(starting, name="start")
    asked = loop.create_task(asked_to_stop.wait())
    try:
        await asyncio.wait([work, asked], return_when=asyncio.FIRST_COMPLETED)
        if work.done():
            return work.result()
        work.cancel()
        with suppress(asyncio.CancelledError):
            await work
        return None
    finally:
        asked.cancel()
        work.cancel()


def _ports(config: NodeConfig, syncs: SyncTimes) -> Ports:
    root = Path(config.node.data_dir)
    try:
        files = RealFiles(root, synced=syncs.record)
    except OSError as error:
        raise ConfigError(
            f"{root} cannot be the data directory: {error.strerror}",
            hint="--data-dir or node.data_dir names another one",
        ) from error
    clock, rng = SystemClock(), SystemRng()
    transport = None
    if config.listeners.peer:
        network = GrpcTransport(responses=PEER_RESPONSES, options=PEER_CHANNEL_OPTIONS)
        transport = RpcPeerTransport(network, clock, rng)
    return Ports(
        files=files,
        disk=ThreadDisk("disk"),
        metadata_disk=ThreadDisk("metadata"),
        clock=clock,
        rng=rng,
        spawn=TaskSpawn,
        transport=transport,
        cleaning=ChildCleaning(root.resolve(), config.cleaner.io_bytes_per_second),
        open_segments_max=_file_shares(config).segments,
    )


def _file_shares(config: NodeConfig) -> FileShares:
    limit, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    return share_open_files(limit, listeners=2 if config.listeners.outside else 1)


def _with_real_ports(config: NodeConfig) -> NodeConfig:
    """Replace a configured port 0 by a free one, so that the node can say where it is.

    Raises ConfigError when another process has the port for clients or that for nodes: better now
    than after a start that may have waited for others.
    """
    before = config.listeners
    grpc = _with_real_port("grpc", before.grpc)
    peer = _with_real_port("peer", before.peer)
    listeners = replace(
        before,
        grpc=grpc,
        advertised=grpc if before.advertised == before.grpc else before.advertised,
        peer=peer,
        peer_advertised=peer if before.peer_advertised == before.peer else before.peer_advertised,
    )
    return replace(config, listeners=listeners)


def _with_real_port(setting: str, address: str) -> str:
    if not address:
        return address
    host, _, port = address.rpartition(":")
    with socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET) as probe:
        # As the server does: connections that have ended do not hold a port.
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind((host.strip("[]"), int(port)))
        except OSError as error:
            if port != "0" and error.errno != errno.EADDRINUSE:
                # Names of hosts are the server's to look up.
                return address
            raise ConfigError(
                f"cannot listen on {address}: {error.strerror}", hint=_choosing(setting)
            ) from error
        return f"{host}:{probe.getsockname()[1]}"


def _choosing(setting: str) -> str:
    """What chooses the address of a listener."""
    return f"{'--port or ' if setting == 'grpc' else ''}listeners.{setting} chooses another"


def _announce(config: NodeConfig) -> None:
    listen, advertised = config.listeners.grpc, config.listeners.advertised
    _logger.info("listening on %s; clients are told to connect to %s", listen, advertised)
    if _is_loopback(listen):
        return
    _warn_of_exposure(listen)
    if _is_loopback(advertised):
        _logger.warning(
            "clients on other machines are told to connect to %s and cannot: set"
            " listeners.advertised",
            advertised,
        )


def _announce_outside(config: NodeConfig) -> None:
    listen, advertised = config.listeners.outside, dict(config.listeners.outside_advertised)
    _logger.info(
        "listening on %s for clients from outside, which are told to connect to %s",
        listen,
        advertised[config.node.id],
    )
    if not _is_loopback(listen):
        _warn_of_exposure(listen)


def _announce_to_peers(config: NodeConfig) -> None:
    listen, advertised = config.listeners.peer, config.listeners.peer_advertised
    _logger.info("listening on %s for other nodes, which are told %s", listen, advertised)
    if _is_loopback(listen):
        return
    _warn_of_exposure(listen)
    if _is_loopback(advertised) or _host(advertised) in {"0.0.0.0", "::"}:
        _logger.warning(
            "nodes on other machines are told to connect to %s and cannot: set"
            " listeners.peer_advertised",
            advertised,
        )


def _warn_of_exposure(listen: str, *, is_grpc: bool = True) -> None:
    if is_grpc and _host(listen) in {"0.0.0.0", "::"}:
        # gRPC binds a dual-stack socket for either wildcard.
        listen += " (every IPv4 and IPv6 address of this machine)"
    _logger.warning(
        "listening on %s without encryption or authentication: leave it on a trusted network",
        listen,
    )


def _host(address: str) -> str:
    return address.rpartition(":")[0].strip("[]")


def _is_loopback(address: str) -> bool:
    return _host(address).startswith(("127.", "localhost", "::1"))

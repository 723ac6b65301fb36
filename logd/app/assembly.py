"""A node on real files, threads and sockets, with its listeners around it."""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING

from logd_wire.errors import ConfigError
from logd_wire.installing import install_command

from logd import __version__
from logd.app.announcements import warn_of_open_mode, warn_of_open_peer_port, warn_of_refused_writes
from logd.app.listeners import (
    admin_listener,
    check_extras,
    client_listeners,
    file_shares,
    peer_listener,
)
from logd.app.tls import NodeTls
from logd.buckets.errors import without_flags
from logd.buckets.locations import parse_target, prepare_variables
from logd.http.sync_times import SyncTimes
from logd.http.watch import NodeWatch
from logd.model.node_config import NodeConfig, NodeConfigEntry
from logd.model.tier_settings import TierSection
from logd.model.usage import UsageProblem
from logd.node.network.reserved_ports import Reserved, reserved_ports
from logd.node.node import Node
from logd.rpc.memory import share_heaps
from logd.rpc.peers.network import PeerNetwork
from logd.rpc.peers.transport import RpcPeerTransport
from logd.runtime.adapters import ChildCleaning, SystemClock, SystemRng, TaskSpawn, ThreadDisk
from logd.runtime.ports import Bucket, Disk, Ports
from logd.storage import RealFiles

if TYPE_CHECKING:
    from logd.node.logins.tokens import Tokens


@asynccontextmanager
async def running_node(
    config: NodeConfig, entries: Sequence[NodeConfigEntry] = ()
) -> AsyncIterator[Node]:
    """A node that serves clients inside the block; its address is `config.listeners.advertised`
    of the node yielded (a configured port 0 has become a real one there).

    Raises ConfigError when the address or the data directory cannot be had.
    """
    with reserved_ports(config) as reserved:
        async with running_on(reserved, entries) as node:
            yield node


@asynccontextmanager
async def running_on(
    reserved: Reserved, entries: Sequence[NodeConfigEntry], *, owns_signals: bool = False
) -> AsyncIterator[Node]:
    """`running_node` for a caller that has reserved the ports."""
    share_heaps()
    config = reserved.config
    check_extras(config)
    syncs = SyncTimes()
    tls = NodeTls(config.tls)
    network = PeerNetwork(tls.store) if config.listeners.peer else None
    ports = _ports(config, syncs, network)
    # A disk that hangs must not keep passwords from being checked, nor records wait for a key.
    keys_disk = ThreadDisk("keys")
    watch = NodeWatch(config, ports, syncs, version=__version__, certificates=tls.store)
    try:
        # The admin port comes first and goes last, so a slow start or stop can be looked at.
        async with (
            tls.renewing(on_sighup=owns_signals),
            admin_listener(config, watch, tls) as config,
        ):
            node = Node(config, entries, ports, version=__version__)
            tokens = _tokens(config, node.ports, keys_disk)
            issuers = tokens.issuers if tokens else ()
            watch.starts(node)
            # This may wait for seconds, which costs least before the node leads anything.
            await asyncio.gather(*(each.restore() for each in issuers))
            reserved.make_way("peer")
            # The others are needed to start, and to end what is under way.
            async with peer_listener(config, node, tls):
                await node.start()
                warn_of_open_mode(config, node.broker.image.access)
                tasks = [
                    asyncio.create_task(warn_of_open_peer_port(node)),
                    asyncio.create_task(warn_of_refused_writes(node, watch)),
                ]
                node.services.logins.tokens = tokens
                tasks += [asyncio.create_task(each.run()) for each in issuers]
                try:
                    async with client_listeners(node, watch, reserved, tls):
                        yield node
                finally:
                    for task in tasks:
                        task.cancel()
                    await node.stop()
    finally:
        if network is not None:
            await network.close()
        for disk in filter(None, (ports.disk, ports.metadata_disk, ports.hashing, keys_disk)):
            await disk.close()


def _tokens(config: NodeConfig, ports: Ports, disk: Disk) -> Tokens | None:
    if not config.oidc.trusted:
        return None
    if not all(map(find_spec, ("jwt", "cryptography", "httpx2"))):
        hint = install_command("pyjwt", "cryptography", "httpx2")
        raise ConfigError(f"{config.oidc.trusted[0].path}.issuer needs the extra `oidc`", hint=hint)
    # Other nodes may lack these libraries, and start faster without them.
    from logd.app.issuer import tokens_of

    return tokens_of(config.oidc, ports.clock, ports.files, disk)


def _bucket(tier: TierSection) -> Bucket | None:
    if not tier.location:
        return None
    try:
        if "://" not in tier.location or (location := parse_target(tier.location)) is None:
            raise UsageProblem("write a bucket as s3://BUCKET/PREFIX")
        allow_http = prepare_variables(machine_role=tier.machine_role)
        # Only a node with a tier needs the extra.
        from logd.app.tier_bucket import TierBucket

        return TierBucket(*location, allow_http=allow_http)
    except (UsageProblem, OSError) as error:
        words = without_flags(str(error)).replace("a directory or ", "")
        raise ConfigError(f"tier.location: {words}") from None


def _ports(config: NodeConfig, syncs: SyncTimes, network: PeerNetwork | None) -> Ports:
    root, bucket = Path(config.node.data_dir), _bucket(config.tier)
    try:
        files = RealFiles(root, synced=syncs.record, free_bytes_min=config.log.free_bytes_min)
    except OSError as error:
        raise ConfigError(
            f"{root} cannot be the data directory: {error.strerror}",
            hint="--data-dir or node.data_dir names another one",
        ) from error
    clock, rng = SystemClock(), SystemRng()
    return Ports(
        files=files,
        disk=ThreadDisk("disk"),
        metadata_disk=ThreadDisk("metadata"),
        hashing=ThreadDisk("logins"),
        clock=clock,
        rng=rng,
        spawn=TaskSpawn,
        cpu_ms=lambda: time.process_time_ns() // 1_000_000,
        transport=None if network is None else RpcPeerTransport(network, clock, rng),
        cleaning=ChildCleaning(root.resolve(), config.cleaner.io_bytes_per_second),
        open_segments_max=file_shares(config).segments,
        bucket=bucket,
        data_path=str(root.resolve()),
    )

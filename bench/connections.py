"""What an idle connection costs a node: `python -m bench.connections [--connections N]`.

Each port gets a fresh node, without TLS. A gRPC connection holds an open `Produce` stream and pings
as the client does. A Kafka connection has asked for `ApiVersions`. An AMQP connection has one
channel and heartbeats of a minute. CPU time is the node's alone, so a busy machine changes little.
"""

from __future__ import annotations

import argparse
import asyncio
import resource
import tempfile
import urllib.request
from collections.abc import Awaitable, Callable
from contextlib import AsyncExitStack
from pathlib import Path

from logd_client._transport.channel import Http2Transport
from logd_client._transport.methods import PRODUCE
from logd_proto.v1 import log_pb2

from bench.runner import Figures
from bench.runs import RunError
from bench.sheet import table
from tests.support import amqp_edge, kafka
from tests.support.nodes import RealNode, free_port
from tests.support.quorum import cpu_seconds

_AMQP_HEARTBEAT_S = 60
_SETTLE_S = 1.0
_COUNT, _SECONDS = 3_000, 10.0

Connect = Callable[[RealNode, AsyncExitStack], Awaitable[None]]


async def _grpc(node: RealNode, held: AsyncExitStack) -> None:
    channel = Http2Transport().connect(node.address)
    held.push_async_callback(channel.close)
    stream = channel.stream(PRODUCE)
    held.callback(stream.cancel)
    await stream.write(log_pb2.ProduceRequest())


async def _kafka(node: RealNode, held: AsyncExitStack) -> None:
    reader, writer = await _open(node.kafka, held)
    await kafka.RawClient(reader, writer).call("ApiVersions", 0)


async def _amqp(node: RealNode, held: AsyncExitStack) -> None:
    reader, writer = await _open(node.amqp, held)
    await amqp_edge.RawClient(reader, writer).open(heartbeat=_AMQP_HEARTBEAT_S)


async def _open(
    address: str, held: AsyncExitStack
) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    host, _, port = address.rpartition(":")
    reader, writer = await asyncio.open_connection(host, int(port))
    held.callback(writer.close)
    return reader, writer


PORTS: dict[str, Connect] = {"gRPC": _grpc, "Kafka": _kafka, "AMQP": _amqp}


def _open_connections(admin: str) -> int:
    with urllib.request.urlopen(f"http://{admin}/metrics", timeout=10) as answer:
        lines = answer.read().decode().splitlines()
    line = next(line for line in lines if line.startswith("logd_open_connections"))
    return int(float(line.split()[-1]))


async def _idle_cores(node: RealNode, seconds: float) -> float:
    await asyncio.sleep(_SETTLE_S)
    before = cpu_seconds(node)
    await asyncio.sleep(seconds)
    return (cpu_seconds(node) - before) / seconds


async def _measure(node: RealNode, admin: str, port: str, count: int, seconds: float) -> Figures:
    async with AsyncExitStack() as held:
        await asyncio.sleep(_SETTLE_S)
        # The first one also pays for imports and caches.
        await PORTS[port](node, held)
        cores_before = await _idle_cores(node, seconds / 2)
        bytes_before = node.memory_bytes()
        for _ in range(count):
            await PORTS[port](node, held)
        cores = await _idle_cores(node, seconds) - cores_before
        added_kib = (node.memory_bytes() - bytes_before) / 1024
        still_open = await asyncio.to_thread(_open_connections, admin)
    if still_open != count + 1:
        raise RunError(f"{port}: the node holds {still_open} of {count + 1} connections")
    return {"memory, KiB": added_kib / count, "CPU, µs a second": cores * 1e6 / count}


def cost(port: str, folder: Path, count: int = _COUNT, seconds: float = _SECONDS) -> Figures:
    """Of one connection among `count`, on a new node."""
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    admin = f"127.0.0.1:{free_port()}"
    settings = {"LOGD__LISTENERS__ADMIN": admin, "LOGD__LIMITS__CONNECTIONS": str(2 * count)}
    with RealNode(folder / "data", settings=settings).with_kafka().with_amqp() as node:
        return asyncio.run(_measure(node, admin, port, count, seconds))


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.connections", description=__doc__)
    parser.add_argument("--connections", type=int, default=_COUNT)
    parser.add_argument(
        "--seconds", type=float, default=_SECONDS, help="for which CPU time is taken"
    )
    parser.add_argument("--only", nargs="+", choices=PORTS, default=list(PORTS))
    options = parser.parse_args()
    if options.connections < 1 or options.seconds <= 0:
        parser.error("--connections and --seconds must be positive")
    rows = []
    for port in options.only:
        with tempfile.TemporaryDirectory(prefix="logd-connections-") as folder:
            figures = cost(port, Path(folder), options.connections, options.seconds)
        rows.append([port, *(f"{each:.1f}" for each in figures.values())])
    print(table(["Port", *figures], rows))


if __name__ == "__main__":
    main()

"""What an idle member of a group costs a node: `python -m bench.members [--members N]`.

The members are real clients with their default settings, in groups of five on a topic of ten empty
partitions. One node coordinates and leads, so the cost includes heartbeats, fetches and pings.
"""

from __future__ import annotations

import argparse
import asyncio
import tempfile
import time
from collections.abc import Sized
from contextlib import AsyncExitStack
from importlib import import_module
from pathlib import Path
from typing import Final

from bench.drivers.idle import GROUP_SIZE, TOPIC, Poll, create_topic, join, settle
from bench.runner import Figures, at_least
from bench.runs import RunError
from bench.sheet import rounded, table
from logd.platform.resources import allow_open_files
from tests.support.nodes import RealNode
from tests.support.quorum import cpu_seconds

_COUNT, _SECONDS = 200, 15.0


async def _logd(node: RealNode, group: str, held: AsyncExitStack) -> Poll:
    return await join(node.address, group, held)


async def _kafka(node: RealNode, group: str, held: AsyncExitStack) -> Poll:
    settings = {"bootstrap.servers": node.kafka, "group.id": group}
    consumer = import_module("confluent_kafka").Consumer(settings)
    held.callback(consumer.close)
    consumer.subscribe([TOPIC])

    async def poll() -> Sized:
        consumer.poll(0)
        return list(consumer.assignment())

    return poll


KINDS: Final = {"logd": _logd, "kafka": _kafka}


async def _cores(node: RealNode, seconds: float) -> float:
    await asyncio.sleep(seconds / 3)
    before, began = cpu_seconds(node), time.monotonic()
    await asyncio.sleep(seconds)
    return (cpu_seconds(node) - before) / (time.monotonic() - began)


async def _measure(node: RealNode, kind: str, groups: int, seconds: float) -> Figures:
    await create_topic(node.address)
    async with AsyncExitStack() as held:
        cores = []
        # The first group also pays for the coordinators.
        for numbers in ([0], list(range(1, groups + 1))):
            await settle([await KINDS[kind](node, f"g{n}", held) for n in numbers * GROUP_SIZE])
            cores.append(await _cores(node, seconds))
    if (each := (cores[1] - cores[0]) / (groups * GROUP_SIZE)) <= 0:
        raise RunError("the cost is below the noise; take more members or more seconds")
    return {"CPU, µs a second": 1e6 * each, "members in half a core": 0.5 / each}


def cost(kind: str, folder: Path, count: int = _COUNT, seconds: float = _SECONDS) -> Figures:
    """Of one member among `count`, on a new node."""
    allow_open_files()
    with RealNode(folder / "data").with_kafka() as node:
        return asyncio.run(_measure(node, kind, count // GROUP_SIZE, seconds))


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.members", description=__doc__)
    parser.add_argument("--members", type=at_least(GROUP_SIZE), default=_COUNT)
    parser.add_argument("--seconds", type=at_least(1, float), default=_SECONDS)
    parser.add_argument("--only", nargs="+", choices=KINDS, default=list(KINDS))
    options, rows = parser.parse_args(), []
    for kind in options.only:
        with tempfile.TemporaryDirectory(prefix="logd-members-") as folder:
            figures = cost(kind, Path(folder), options.members, options.seconds)
        rows.append([kind, *map(rounded, figures.values())])
    print(table(["Client", *figures], rows))


if __name__ == "__main__":
    main()

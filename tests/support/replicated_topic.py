"""The topic `t`, whose one partition has a replica on each of three nodes in memory."""

from __future__ import annotations

import asyncio
from functools import partial

from logd_wire import iter_headers

from logd.model.ids import NO_NODE
from logd.runtime.replicas.partition import Partition
from logd.testing import MemoryCluster
from logd.testing.clients import MemoryConsumer, MemoryProducer
from tests.sim.watch import read_segments
from tests.support import loops

NODES = (1, 2, 3)
#: Virtual seconds; copies that take longer do not get there.
PATIENCE_S = 60.0
until = partial(loops.until, limit_s=PATIENCE_S)
SMALL = {"segment.bytes": "1KiB", "file.delete.delay.ms": "1s"}


def up(cluster: MemoryCluster) -> list[int]:
    return [node for node in NODES if cluster.processes[node].up]


def copy_on(cluster: MemoryCluster, node: int) -> Partition:
    """The replica of the only partition."""
    (found,) = cluster.processes[node].node._partitions.all()
    return found


def leading(cluster: MemoryCluster) -> int:
    """The node that leads, as far as one of those in service knows; NO_NODE: nobody."""
    states = [copy_on(cluster, node).state for node in up(cluster)]
    return max(states, key=lambda state: (state.leader_epoch, state.partition_epoch)).leader_id


def isr(cluster: MemoryCluster) -> list[int]:
    """Who is in sync, as the leader knows."""
    return sorted(copy_on(cluster, leading(cluster)).state.isr)


async def all_in_sync(cluster: MemoryCluster) -> None:
    """Wait until all are in sync and know everything to be committed."""

    def are_alike() -> bool:
        found = [copy_on(cluster, node) for node in NODES]
        ends = {
            (each.view.start_offset, each.view.durable_end_offset, each.high_watermark)
            for each in found
        }
        (_, end_offset, high_watermark), *others = ends
        is_committed = not others and end_offset == high_watermark
        return is_committed and all(len(each.state.isr) == 3 for each in found)

    await until(lambda: up(cluster) == list(NODES) and are_alike())


async def all_alike(cluster: MemoryCluster) -> bytes:
    """The bytes of the partition, once all are in sync."""
    await all_in_sync(cluster)
    start = copy_on(cluster, 1).view.start_offset
    copies = [batches_from(start, segments_on(cluster, node)) for node in NODES]
    assert copies[0] == copies[1] == copies[2]
    return copies[0]


def segments_on(cluster: MemoryCluster, node: int) -> list[bytes]:
    """The segment files of a replica, with what its tail owes the last one."""
    copy = copy_on(cluster, node)
    segments = read_segments(cluster.processes[node].files, copy.id.topic_id, 0)
    position, owed = copy.tail.owed(copy.log.active_segment) if copy.tail else (0, b"")
    return [*segments[:-1], segments[-1][:position] + owed] if owed else segments


def batches_from(start: int, segments: list[bytes]) -> bytes:
    """What a log holds at or above its start; what lies below goes segment by segment."""
    return b"".join(
        data[position : position + header.size]
        for data in segments
        for position, header in iter_headers(data)
        if header.next_offset > start
    )


async def created(cluster: MemoryCluster, **config: str) -> int:
    """Create the topic; returns who leads it."""
    named = {name.replace("_", "."): value for name, value in config.items()}
    await cluster.create_topic("t", config={**SMALL, **named})
    await until(
        lambda: (
            all(cluster.processes[node].node._partitions.all() for node in NODES)
            and leading(cluster) != NO_NODE
            and copy_on(cluster, leading(cluster)).leads(
                copy_on(cluster, leading(cluster)).leader_epoch
            )
        )
    )
    return leading(cluster)


async def send(producer: MemoryProducer, first: int, count: int) -> None:
    for number in range(first, first + count):
        await producer.send_and_wait("t", b"%d" % number)


async def values(consumer: MemoryConsumer, count: int) -> list[int]:
    found: list[int] = []
    async with asyncio.timeout(PATIENCE_S):
        while len(found) < count:
            record = await consumer.getone()
            if record is not None:
                found.append(int(record.value or b"-1"))
    return found


async def everything(cluster: MemoryCluster, count: int) -> list[int]:
    consumer = cluster.consumer("t", node=up(cluster)[0], auto_offset_reset="earliest")
    async with consumer:
        return await values(consumer, count)


def others(node: int) -> list[int]:
    return [each for each in NODES if each != node]


def leading_of_others(cluster: MemoryCluster, old: int) -> int:
    return next(copy_on(cluster, node).state.leader_id for node in up(cluster) if node != old)

"""A large log compacts on a tight disk: `python -m bench.tight_compaction [--log-mib 4096]`.

A sixth of the log's records are outdated, evenly spread, so each segment is rewritten and most of
it stays. Meanwhile a producer writes, and retention removes the oldest segments. The cleaner has
its default throttle, and replaced files their default delay.

The disk is made tight by raising `disk.free_bytes_min`, so nothing else should write to its file
system. The exit code is 1 if the pass does not end, the reserve is touched, a write is refused, or
the log afterwards lacks a newest record or has an outdated one.
"""

from __future__ import annotations

import argparse
import asyncio
import shutil
import sys
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

from logd_wire import WireRecord, encode_batch, iter_headers, iter_keys
from logd_wire.errors import StorageFullError
from logd_wire.limits import MIB

from bench.cleaner import node_in
from logd.model.ids import TopicId, TopicPartitionId
from logd.node.node import Node
from logd.runtime.records.partition import Partition

VALUE = bytes(1000)
BATCH_RECORDS = 60
SEGMENTS = 64
#: The producer writes about 1 MB/s.
PAUSE_S = 0.06


@dataclass
class Run:
    """What was seen while the pass ran."""

    least_room: int
    seconds: float = 0
    produced_bytes: int = 0
    refused: int = 0
    removals: int = 0


def batch_at(offset: int) -> bytes:
    """Each sixth record has the key of the one behind it."""
    now_ms = time.time_ns() // 1_000_000
    keys = (b"%016d" % (at + (at % 6 == 0)) for at in range(offset, offset + BATCH_RECORDS))
    return encode_batch([WireRecord(n, now_ms, key, VALUE, ()) for n, key in enumerate(keys)])


async def append(node: Node, partition: Partition, acks: int) -> int:
    batch = batch_at(partition.view.written_end_offset)
    await node.broker.produce(partition.id.topic_id, 0, batch, leader_epoch=-1, acks=acks)
    return len(batch)


def partition_of(node: Node, topic_id: TopicId) -> Partition:
    found = node._partitions.get(TopicPartitionId(topic_id, 0))
    assert found is not None, "the partition is here"
    return found


async def fill(directory: Path, size: int) -> TopicId:
    config = {"cleanup.policy": "compact,delete", "segment.bytes": str(size // SEGMENTS)}
    async with node_in(directory, settings={"log.cleaner.enable": "false"}) as node:
        topic = await node.broker.topics.create_topic("t", config=config)
        partition = partition_of(node, topic.topic_id)
        while partition.view.size_bytes < size:
            await append(node, partition, acks=1)
        # Each record that is added from now on pushes an old one out.
        kept = {"retention.records": str(partition.view.written_end_offset)}
        await node.broker.topics.alter_topic("t", set_config=kept, delete_config=())
    return topic.topic_id


async def produce_until_compacted(node: Node, partition: Partition, directory: Path) -> Run:
    reserve, begin = node.config.log.free_bytes_min, time.perf_counter()
    run, start = Run(shutil.disk_usage(directory).free - reserve), partition.view.start_offset
    limit_s = 120 + partition.view.size_bytes / MIB
    while not node.meters.cleaner.passes and run.seconds < limit_s:
        try:
            run.produced_bytes += await append(node, partition, acks=-1)
        except StorageFullError:
            run.refused += 1
        await asyncio.sleep(PAUSE_S)
        run.least_room = min(run.least_room, shutil.disk_usage(directory).free - reserve)
        run.removals += partition.view.start_offset > start
        start, run.seconds = partition.view.start_offset, time.perf_counter() - begin
    return run


def wrong_records(partition: Partition) -> int:
    """How many records of the clean part are missing or left over."""
    view, end = partition.view, partition.log.cleaning.state.first_dirty
    offset, wrong = view.start_offset, 0
    while offset < end:
        data = view.read(offset, bytes_max=MIB, limit_offset=end).records
        for at, header in iter_headers(data):
            newest = {each for each in range(offset, header.next_offset) if each % 6}
            wrong += len(newest ^ {each for each, _, _ in iter_keys(data, at)})
            offset = header.next_offset
    return wrong


async def measure(directory: Path, size: int, room: int) -> Run | None:
    """Print the figures; return the run if all went well."""
    topic_id = await fill(directory, size)
    reserve = shutil.disk_usage(directory).free - room
    if reserve < 0:
        sys.exit(f"{directory} needs {(size + room) // MIB} MiB; choose another --directory")
    settings = {"disk.free_bytes_min": str(reserve), "log.cleaner.backoff.ms": "1s"}
    async with node_in(directory, cleaning=True, settings=settings) as node:
        partition, meters = partition_of(node, topic_id), node.meters.cleaner
        run = await produce_until_compacted(node, partition, directory)
        wrong = await asyncio.to_thread(wrong_records, partition)
    print(
        f"{size // MIB} MiB with {room // MIB} MiB beyond the reserve: "
        f"{'compacted' if meters.passes else 'NOT compacted'} in {run.seconds:.0f} s, "
        f"{size / MIB / run.seconds:.1f} MiB/s on the clock at the default throttle\n"
        f"the cleaner read and wrote {meters.io_bytes // MIB} MiB, "
        f"and removed {meters.removed_bytes // MIB} MiB; wrong records: {wrong}\n"
        f"least room: {run.least_room // MIB} MiB; produced: {run.produced_bytes // MIB} MiB; "
        f"refused writes: {run.refused}; removals by retention: {run.removals}"
    )
    is_good = meters.passes > 0 and run.least_room >= 0 and not run.refused and not wrong
    return run if is_good else None


def main() -> None:
    """Measure and print."""
    parser = argparse.ArgumentParser(prog="python -m bench.tight_compaction", description=__doc__)
    parser.add_argument("--log-mib", type=int, default=4096, help="size of the log")
    parser.add_argument("--room-mib", type=int, default=512, help="free space beyond the reserve")
    parser.add_argument("--directory", type=Path, help="where to put data; default: temporary")
    arguments = parser.parse_args()
    size, room = arguments.log_mib * MIB, arguments.room_mib * MIB
    with tempfile.TemporaryDirectory(dir=arguments.directory) as directory:
        sys.exit(not asyncio.run(measure(Path(directory), size, room)))


if __name__ == "__main__":
    main()

"""Tiered topics in a simulated cluster."""

import asyncio

from logd_client import TopicPartition

from logd.testing import run
from tests.integration.backup.rig import numbered, partition_of, write

DELAY_S = 10
NODES = {
    "tier.location": "s3://logd/tier",
    "tier.delete_delay_ms": f"{DELAY_S}s",
    "retention.check.interval.ms": "2s",
}
TIERED = {"remote.storage.enable": "true", "local.retention.bytes": "2KiB", "segment.bytes": "2KiB"}
PLACE = TopicPartition("t", 0)
#: The values of a filled topic, by offset.
VALUES = numbered(100, size=200)


def tiered(scenario, *, config=None, **options):
    run(scenario, config=NODES | (config or {}), **options)


async def until(holds, limit_s=120):
    async with asyncio.timeout(limit_s):
        while not holds():
            await asyncio.sleep(0.1)


async def fill(cluster, config=None, *, name="t", partitions=1, **options):
    """Create a topic with `VALUES` in each partition, and wait until most are only in the tier."""
    await cluster.create_topic(
        name, partitions=partitions, config=TIERED | (config or {}), **options
    )
    for number in range(partitions):
        await write(cluster, name, VALUES, partition=number)
    await until(lambda: all(local_start(cluster, name, n) > 80 for n in range(partitions)))


def local_start(cluster, name="t", number=0, node=None):
    return partition_of(cluster, name, number, node).log.start_offset


def is_records(key):
    return not (key.endswith("/owner") or key.startswith("catalog/"))


def objects(cluster):
    """The keys of the objects with records, oldest first."""
    return sorted(key for key in cluster.bucket.objects if is_records(key))


def offsets_of(key):
    return range(*map(int, key.rpartition("/")[2].split("-")[:2]))


async def values(cluster, name="t", **options):
    async with cluster.consumer(name, auto_offset_reset="earliest", **options) as consumer:
        return [record.value async for record in consumer.read_to_end()]


async def reported(cluster, node=1):
    """What a node says of its health, by name."""
    said = await cluster.admin(node=node).describe_quorum(node)
    return dict((*said.problems, *said.advice))

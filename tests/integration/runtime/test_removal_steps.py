"""However a long log goes, one step of the writer removes only a few of its files."""

import asyncio

import pytest

from logd.runtime.writer.disk_writing import Writing
from logd.storage.deletion import STEP_SEGMENTS
from logd.storage.retention_check import EXPIRED_MAX
from logd.testing import run

SEGMENTS = EXPIRED_MAX + 20
CONFIG = {"segment.bytes": "1KiB", "file.delete.delay.ms": "1s"}


async def by_retention(cluster, partitions, _partition):
    await cluster.admin().alter_topic_config("t", {"retention.bytes": "1"})
    await partitions.reclaimer.enforce_retention()


async def by_trim(cluster, _partitions, _partition):
    await cluster.admin().delete_records("t", {0: -1})


async def by_deletion(cluster, _partitions, _partition):
    await cluster.admin().delete_topic("t")


async def by_truncation(cluster, _partitions, partition):
    await cluster.process.node._driver.truncate(partition, 0)


async def by_starting_over(_cluster, partitions, partition):
    await asyncio.gather(*(partitions.restart(partition, SEGMENTS) for _ in range(2)))


@pytest.mark.parametrize(
    "remove", [by_retention, by_trim, by_deletion, by_truncation, by_starting_over]
)
def test_the_writer_removes_a_long_log_in_steps(remove, monkeypatch):
    removals, steps, perform = [], [], Writing.write

    def note(operation, path):
        if operation in ("rename", "unlink") and ".log" in path:
            removals.append(operation)

    def counted(*arguments):
        before = len(removals)
        perform(*arguments)
        steps.append(len(removals) - before)

    monkeypatch.setattr(Writing, "write", counted)

    async def scenario(cluster):
        await cluster.create_topic("t", config=CONFIG)
        async with cluster.producer() as producer:
            for _ in range(SEGMENTS):
                await producer.send_and_wait("t", bytes(900))
        cluster.files.before, partitions = note, cluster.process.node._partitions
        await remove(cluster, partitions, *partitions.all())
        await asyncio.sleep(15)
        assert removals.count("unlink") >= SEGMENTS - 1
        assert max(steps) <= 3 * STEP_SEGMENTS

    run(scenario)

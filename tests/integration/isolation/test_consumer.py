"""Both isolation levels of the consumer, beside real transactions, in virtual time."""

from __future__ import annotations

import asyncio
from contextlib import suppress

import pytest
from logd_client import ConfigError, Consumer, TopicPartition

from logd.testing import run

PARTITION = TopicPartition("t", 0)


class GivenUpError(Exception):
    pass


async def write(producer, *values, commit=True):
    with suppress(GivenUpError):
        async with producer.transaction():
            for value in values:
                await producer.send_and_wait("t", value)
            if not commit:
                raise GivenUpError


def reader(cluster, **options):
    return cluster.consumer("t", **{"auto_offset_reset": "earliest", **options})


async def drain(consumer):
    values = []
    while (record := await consumer.getone(timeout=2)) is not None:
        values.append(record.value)
    return values


@pytest.mark.parametrize("frame_bytes", [1, 2**20])
def test_aborted_records_are_left_out_and_the_position_passes_them(frame_bytes):
    async def scenario(cluster):
        await cluster.create_topic("t")
        one, other = (cluster.producer(transactional_id=name) for name in "ab")
        with suppress(GivenUpError):
            async with one.transaction():
                await one.send_and_wait("t", b"no")
                await write(other, b"1")
                await one.send_and_wait("t", b"no")
                raise GivenUpError
        await write(one, b"2")
        await write(other, *[b"no" * 500] * 8, commit=False)
        # The window is smaller than what is aborted, so its credit has to come back.
        consumer = reader(cluster, max_partition_fetch_bytes=frame_bytes, fetch_max_bytes=2_000)
        assert await drain(consumer) == [b"1", b"2"]
        assert await consumer.position(PARTITION) == 16
        assert await consumer.lag() == {PARTITION: 0}
        assert len(await drain(reader(cluster, isolation_level="read_uncommitted"))) == 12

    run(scenario)


def test_a_partition_ends_at_its_open_transaction_until_that_commits():
    async def scenario(cluster):
        await cluster.create_topic("t")
        plain, producer = cluster.producer(), cluster.producer(transactional_id="a")
        consumer, late = reader(cluster), reader(cluster, auto_offset_reset="latest")
        uncommitted = reader(cluster, isolation_level="read_uncommitted")
        await plain.send_and_wait("t", b"before", timestamp=1_000)
        async with producer.transaction():
            await producer.send_and_wait("t", b"inside")
            await plain.send_and_wait("t", b"behind")
            assert await drain(consumer) == [b"before"]
            assert await drain(late) == []
            assert await consumer.end_offsets([PARTITION]) == {PARTITION: 1}
            assert await consumer.offsets_for_times({PARTITION: 2_000}) == {PARTITION: None}
            assert consumer.status().partitions[PARTITION].lag == 0
            assert await uncommitted.end_offsets([PARTITION]) == {PARTITION: 3}
        assert [(await consumer.getone()).value for _ in "12"] == [b"inside", b"behind"]
        assert await consumer.position(PARTITION) == 4, "behind the marker, without another read"
        assert await drain(late) == [b"inside", b"behind"]

    run(scenario, nodes=3)


def test_markers_and_aborted_records_at_a_groups_offset_are_no_lag():
    async def scenario(cluster):
        await cluster.create_topic("t")
        producer = cluster.producer(transactional_id="a")
        consumer = reader(cluster, group_id="g", enable_auto_commit=False)

        async def lag():
            await asyncio.sleep(1)
            return [each.records for each in await cluster.admin().group_lag("g")]

        await write(producer, b"1")
        await consumer.commit(await consumer.getone())
        await write(producer, b"no", b"no", commit=False)
        assert await lag() == [0]
        await cluster.producer().send_and_wait("t", b"2")
        assert await lag() == [1]

    run(scenario)


def test_the_level_has_kafkas_dotted_name_and_only_two_values():
    with pytest.raises(ConfigError, match="'read_committed', 'read_uncommitted'"):
        Consumer.from_config({"isolation.level": "serializable"})

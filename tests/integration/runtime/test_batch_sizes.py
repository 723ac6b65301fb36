"""Producers make batches that the topic takes, whatever size they are configured with."""

from __future__ import annotations

import pytest
from logd_wire.errors import RecordTooLargeError

from logd.testing import MemoryCluster, run

LIMIT = "max.message.bytes"


def test_many_small_records_go_into_a_topic_that_takes_small_batches() -> None:
    async def scenario(cluster: MemoryCluster) -> None:
        await cluster.create_topic("t", config={LIMIT: "5000"})
        async with cluster.producer() as producer:
            sent = [await producer.send("t", bytes(100)) for _ in range(300)]
            offsets = [(await each).offset for each in sent]
            assert offsets == list(range(300))
            with pytest.raises(RecordTooLargeError, match="the topic takes 5000"):
                await producer.send_and_wait("t", bytes(5000))

    run(scenario)


def test_batches_fit_again_soon_after_a_topic_takes_less() -> None:
    async def scenario(cluster: MemoryCluster) -> None:
        await cluster.create_topic("t")
        async with cluster.producer() as producer:

            async def send_many() -> list[int]:
                sent = [await producer.send("t", bytes(100)) for _ in range(300)]
                return [(await each).offset for each in sent]

            await send_many()
            await cluster.admin().alter_topic(
                "t", set_config={LIMIT: "5000"}, delete_config=(), partitions=0, validate_only=False
            )
            # Batches of the former size are divided, and the producer learns the limit.
            assert await send_many() == list(range(300, 600))
            assert await send_many() == list(range(600, 900))
            assert producer.engine.accumulator.topics["t"].batch_bytes == 5000

    run(scenario)

"""Transactions in the logs of whole nodes: the journal, followers, and each replica's cleaner."""

from __future__ import annotations

import asyncio

import pytest

from logd.testing import MemoryCluster, run
from tests.integration.backup.rig import partition_of, write
from tests.integration.runtime.test_compacted_replicas import (
    COMPACTING,
    FILLER,
    FORGOTTEN_S,
    NODES,
    SETTINGS,
)
from tests.support.replicated_topic import created
from tests.unit.storage.compaction_kit import rows
from tests.unit.storage.transaction_kit import committed


class GivenUp(Exception):
    pass


async def commit_then_abort(cluster: MemoryCluster) -> None:
    """Offsets 0 to 3: a record of key `a` and its marker, twice."""
    async with cluster.producer(transactional_id="id") as producer:
        async with producer.transaction():
            await producer.send("t", b"committed", key=b"a")
        with pytest.raises(GivenUp):
            async with producer.transaction():
                await producer.send_and_wait("t", b"aborted", key=b"a")
                raise GivenUp
    await asyncio.sleep(1)


def test_every_replica_knows_its_transactions_after_all_lose_power() -> None:
    async def scenario(cluster: MemoryCluster) -> None:
        await created(cluster)
        await commit_then_abort(cluster)
        producer = cluster.producer(transactional_id="other")
        async with producer.transaction():
            await producer.send_and_wait("t", b"open", key=b"a")
            await asyncio.gather(*(cluster.crash(node) for node in NODES))
            await asyncio.gather(*(cluster.restart(node) for node in NODES))
            await asyncio.sleep(15)
            for node in NODES:
                log = partition_of(cluster, "t", node=node).log
                assert log.stable_end(5) == 4
                assert committed(log.view, 0, 4) == [(0, b"a", b"committed")]

    run(scenario, nodes=3)


def test_every_replica_compacts_to_the_committed_value_and_then_drops_the_markers() -> None:
    async def scenario(cluster: MemoryCluster) -> None:
        await created(cluster, **COMPACTING)
        await commit_then_abort(cluster)
        await write(cluster, "t", [FILLER.encode()] * 3, key=b"filler")
        await asyncio.sleep(FORGOTTEN_S)
        for node in NODES:
            copy = partition_of(cluster, "t", node=node)
            assert [row for row in rows(copy.view) if row[0] < 4] == [(0, b"a", b"committed")]
            assert not copy.view.has_aborted
            assert copy.forgotten_end == 4

    run(scenario, nodes=3, config=SETTINGS)

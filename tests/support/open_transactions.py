"""Transactions that stay open in a MemoryCluster, and what a scrape says about them."""

from __future__ import annotations

import asyncio
import contextlib

from logd.http.exposition import render
from logd.http.snapshot import Snapshot
from logd.runtime.pacing import unpaced

OLDEST = "logd_transaction_oldest_open_seconds"


class _GivenUp(Exception):
    pass


@contextlib.asynccontextmanager
async def left_open(cluster, name, timeout_ms=600_000):
    """A transaction with one record in `invoices`. Its producer gives it up after the block."""
    producer = cluster.producer(transactional_id=name, transaction_timeout_ms=timeout_ms)
    with contextlib.suppress(_GivenUp):
        async with producer.transaction():
            await producer.send_and_wait("invoices", b"open", partition=0)
            yield
            raise _GivenUp


async def completed(cluster):
    """Wait until no transaction is open."""
    admin = cluster.admin()
    while await admin.list_transactions(only_open=True):
        await asyncio.sleep(0.1)


def transaction_samples(cluster, node=1):
    snapshot = Snapshot("1", node, True, 1, 1, 0, [], gauges=cluster.processes[node].node.gauges())
    lines = unpaced(render(snapshot, {}, "")).body.decode().splitlines()
    pairs = (line.split() for line in lines if line.startswith("logd_transaction"))
    return {name: float(value) for name, value in pairs}

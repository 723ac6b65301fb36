"""What an operator sees of transactions: Admin, metrics and health."""

from __future__ import annotations

import asyncio

import pytest
from logd_client import ConfigError, TopicPartition, TransactionNotFoundError

from logd.reports.health import cluster_health, membership_health, node_problems, with_transactions
from logd.testing import run
from tests.support.open_transactions import OLDEST, completed, left_open, transaction_samples


def test_looking_at_a_cluster_without_transactions_creates_nothing():
    async def scenario(cluster):
        admin = cluster.admin()
        assert await admin.list_transactions() == []
        for call in (admin.describe_transaction, admin.abort_transaction):
            with pytest.raises(TransactionNotFoundError):
                await call("billing-1")
            with pytest.raises(ConfigError):
                await call(None)
        assert not cluster.process.node.broker.image.topics

    run(scenario)


def test_any_node_leads_to_the_coordinator():
    async def scenario(cluster):
        await cluster.create_topic("invoices")
        admins = [cluster.admin(node=node) for node in cluster.processes]
        async with left_open(cluster, "billing-1"):
            (found,) = await admins[0].list_transactions(only_open=True)
            assert (found.state, found.timeout_ms) == ("Ongoing", 600_000)
            assert found.partitions == (TopicPartition("invoices", 0),)
            for admin in admins:
                assert await admin.describe_transaction("billing-1") == found
            ages = [(await admins[0].describe_quorum(n)).oldest_transaction_ms for n in (1, 2, 3)]
            assert sum(map(bool, ages)) == 1, "only the leader reports it"
            aborted = [await admin.abort_transaction("billing-1") for admin in admins]
            assert aborted == [True, False, False]
            await completed(cluster)
            (found,) = await admins[1].list_transactions()
            assert (found.state, found.start_time_ms) == ("CompleteAbort", None)

    run(scenario, nodes=3)


def test_each_transaction_counts_once_by_its_outcome():
    async def scenario(cluster):
        await cluster.create_topic("invoices")
        producer = cluster.producer(transactional_id="quick")
        for _ in range(3):
            async with producer.transaction():
                await producer.send("invoices", b"invoice")
        for _ in range(2):
            async with left_open(cluster, "failing"):
                pass
        async with left_open(cluster, "slow", timeout_ms=5_000):
            await asyncio.sleep(3)
            during = transaction_samples(cluster)
            await completed(cluster)
        assert (during["logd_transactions_open"], round(during[OLDEST])) == (1, 3)
        assert transaction_samples(cluster) == {
            'logd_transactions_total{outcome="committed"}': 3,
            'logd_transactions_total{outcome="aborted"}': 2,
            'logd_transactions_total{outcome="timed_out"}': 1,
            "logd_transactions_open": 0,
            "logd_transactional_ids": 3,
            OLDEST: 0,
        }

    run(scenario)


def test_health_names_the_transaction_and_the_command():
    async def scenario(cluster):
        await cluster.create_topic("invoices")
        admin = cluster.admin()

        async def problems(*, listed=True):
            info, node = await admin.describe_cluster(), await admin.describe_quorum()
            assert membership_health(info, node.problems).healthy, "no reason to restart a node"
            health = cluster_health(info, await admin.list_topics(), node_problems(node), {})
            found = await admin.list_transactions(only_open=True) if listed else []
            return with_transactions(health, found, cluster.clock.wall_ms()).problems

        async with left_open(cluster, "-ann's $(id)"):
            await asyncio.sleep(110)
            assert await problems() == []
            await asyncio.sleep(20)
            assert await problems() == [
                (
                    "transaction_open",
                    'the transaction of "-ann\'s $(id)" has held readers back for 2 min in '
                    "invoices:0; to end it before its timeout of 600 s: "
                    "`logd transaction abort -- '-ann'\"'\"'s $(id)'`",
                )
            ]
            ((_, unnamed),) = await problems(listed=False)
            assert unnamed.startswith("node 1: a transaction has held readers back for 2 min")
            await admin.abort_transaction("-ann's $(id)")
            await completed(cluster)
            assert await problems() == []

    run(scenario)

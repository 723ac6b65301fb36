"""Lags, ages and health stay true without commits, after crashes, and with few permissions."""

from __future__ import annotations

import asyncio

import pytest
from logd_client import HiddenPartitions, TopicPartition

from logd.reports.activity import Activity, Total
from logd.reports.attention import findings
from logd.reports.health import cluster_health
from logd.runtime.groups.lag_table import at_least
from logd.testing import run
from tests.support.flows import Queues
from tests.support.rights import secure


async def sampled(admin):
    seen = Activity()
    seen.take_groups(await admin.list_groups(), await admin.group_lags(), 0, 0)
    return seen


def test_a_partition_without_a_commit_counts_whole_with_and_without_members():
    async def scenario(cluster):
        await cluster.create_topic("t", partitions=3)
        admin, producer = cluster.admin(), cluster.producer()
        for number in range(10):
            await producer.send_and_wait("t", b"v", partition=number % 2)

        async def check(kind):
            await asyncio.sleep(40)
            lags = await admin.group_lag("g")
            assert [(it.committed, it.records) for it in lags] == [(5, 0), (None, 5), (None, 0)]
            series = cluster.process.node.gauges().groups.lags
            assert [each.records for each in series] == [0, 5, 0]
            assert series[1].lag_ms >= 30_000
            (found,) = findings(await sampled(admin), 0)
            assert found.kind == kind
            assert "committed nothing in 1 partition" in found.cause

        options = {"group_id": "g", "auto_offset_reset": "earliest", "enable_auto_commit": False}
        async with cluster.consumer("t", **options) as consumer:
            await consumer.getone()
            await consumer.commit({TopicPartition("t", 0): 5})
            await check("group_behind")
        await check("group_idle")

    run(scenario)


def test_a_consumer_that_begins_at_the_end_has_no_lag_after_its_first_commit():
    async def scenario(cluster):
        await cluster.create_topic("t", partitions=1)
        await cluster.producer().send_and_wait("t", b"old")
        async with cluster.consumer("t", group_id="g", auto_offset_reset="latest") as consumer:
            for _ in range(3):
                assert not await consumer.getmany(timeout=6)
            assert [each.records for each in await cluster.admin().group_lag("g")] == [0]

    run(scenario)


def test_a_sum_with_an_unknown_part_is_never_zero():
    assert [at_least(known, is_whole=False) for known in (0, 7)] == [-1, 7]
    assert at_least(0, is_whole=True) == 0
    seen = Activity(sampled={"queues": 1})
    assert seen.total("queues", [0, 0]) == Total(0, is_whole=True)
    assert seen.total("queues", [0, None]) == seen.total("groups", []) == Total(None, False)
    assert seen.total("queues", [7, None]) == Total(7, is_whole=False)


def test_health_counts_the_partitions_that_its_user_may_not_see():
    async def scenario(cluster):
        root = cluster.admin()
        await root.create_topic("secret", partitions=3, replication_factor=1)
        await root.create_topic("wide", partitions=1, replication_factor=3)
        assert (await root.describe_cluster()).hidden == HiddenPartitions()
        total = sum(len(it.partitions) for it in await root.list_topics(include_internal=True))
        await root.create_user("ann", "a long password")
        await secure(cluster, "DESCRIBE cluster")
        await cluster.crash(3)
        await asyncio.sleep(12)
        ann = cluster.admin(principal="User:ann")
        topics = await ann.list_topics(include_internal=True)
        health = cluster_health(await ann.describe_cluster(), topics, (), {})
        problems = dict(health.problems)
        assert problems["leaderless"] == (
            "1 partition without a leader: 1 in topics that you may not describe"
        )
        assert "under_replicated" in problems
        assert health.summary["partitions"] == total
        assert "partitions_hidden" in dict(health.advice)
        assert "secret" not in repr(health)

    run(scenario, nodes=3)


@pytest.mark.parametrize("nodes", [1, 3])
def test_the_oldest_waiting_job_keeps_its_age_through_crashes(nodes):
    async def scenario(cluster):
        await Queues(cluster).create("q")
        began_ms = cluster.clock.wall_ms()
        await cluster.producer().send_and_wait("q", b"v", timestamp=began_ms)
        for end in (cluster.crash, cluster.stop):
            await asyncio.sleep(5)
            for node in range(1, nodes + 1):
                await end(node)
            await asyncio.gather(*map(cluster.restart, range(1, nodes + 1)))
            await asyncio.sleep(5)
            age_ms = (await cluster.admin().queue("q").counts()).oldest_waiting_ms
            assert age_ms == pytest.approx(cluster.clock.wall_ms() - began_ms, abs=2_000)

    run(scenario, nodes=nodes)


def test_a_producer_whose_clock_is_behind_does_not_age_a_new_job():
    async def scenario(cluster):
        await Queues(cluster).create("q")
        await cluster.producer().send_and_wait("q", b"v", timestamp=cluster.clock.wall_ms() - 10**7)
        assert (await cluster.admin().queue("q").counts()).oldest_waiting_ms < 1_000

    run(scenario)

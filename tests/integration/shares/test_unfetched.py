"""Lag, seeks and restores in the partitions that a share group has not fetched from yet."""

from __future__ import annotations

import asyncio

import pytest
from logd_client import Offset

from logd.testing import run
from tests.integration.backup.rig import Backups
from tests.integration.shares.rig import write
from tests.integration.shares.test_administration import move, offsets
from tests.support.shares import GROUP, Member, configure


async def stopped(cluster, change):
    """The group has left, and 5 records came afterwards. Returns how many of them are for it."""
    admin = cluster.admin()
    if change != "created later":
        await cluster.create_topic("t")
    if change == "earliest":
        await configure(cluster, share_auto_offset_reset="earliest")
    a = await Member(cluster).join()
    if change in ("added", "created again"):
        await a.fetch()
    await a.leave()
    if change == "added":
        await admin.add_partitions("t", 2)
    if change == "created again":
        await admin.delete_topic("t")
    if change.startswith("created"):
        await cluster.create_topic("t")
    await write(cluster, 5, partition=int(change == "added"))
    return 0 if change == "latest" else 5


async def delivered(cluster):
    member = await Member(cluster, "b").join()
    held = await member.fetch() + await member.fetch()
    await member.leave()
    return len(held)


CHANGES = ["added", "created again", "created later", "earliest", "latest"]


@pytest.mark.parametrize("change", CHANGES)
def test_the_lag_is_what_the_group_will_get(change):
    async def scenario(cluster):
        count = await stopped(cluster, change)
        await asyncio.sleep(15)
        assert sum(it.records for it in await cluster.admin().group_lag(GROUP)) == count
        assert sum(it.records for it in cluster.process.node.gauges().groups.lags) == count
        assert (await offsets(cluster))[-1] == ((0, 5) if count else (-1, 0))
        assert await delivered(cluster) == count

    run(scenario)


@pytest.mark.parametrize("change", CHANGES)
def test_a_seek_covers_them(change):
    async def scenario(cluster):
        count = await stopped(cluster, change)
        to = Offset.END if count else Offset.BEGINNING
        await cluster.admin().alter_group_offsets(GROUP, to, dry_run=False)
        assert await delivered(cluster) == 5 - count

    run(scenario)


def test_they_count_from_the_start_of_their_log():
    async def scenario(cluster):
        await stopped(cluster, "earliest")
        await cluster.admin().delete_records("t", {0: 2})
        [lag] = await cluster.admin().group_lag(GROUP)
        assert (lag.committed, lag.records, lag.lost) == (2, 3, 0)
        [change] = await cluster.admin().alter_group_offsets(GROUP, shift=1)
        assert (change.before, change.after) == (2, 3)

    run(scenario)


@pytest.mark.parametrize("change", CHANGES)
def test_a_restored_topic_has_the_same_backlog_in_a_cluster_without_the_group(tmp_path, change):
    async def scenario(cluster):
        backups, admin = Backups(tmp_path / "backups"), cluster.admin()
        count = await stopped(cluster, change)
        await backups.create(cluster)
        await admin.delete_topic("t")
        await admin.delete_group(GROUP)
        await configure(cluster, share_auto_offset_reset="latest")
        await backups.restore_topic(cluster, "t")
        await admin.add_partitions("t", 3)
        await write(cluster, 2, partition=2)
        assert sum(it.records for it in await admin.group_lag(GROUP)) == count + 2
        assert await delivered(cluster) == count + 2

    run(scenario)


def test_a_group_that_an_operator_has_created_reads_later_partitions_too():
    async def scenario(cluster):
        await cluster.create_topic("t")
        assert not await move(cluster, 0)
        await cluster.admin().add_partitions("t", 2)
        await write(cluster, 5, partition=1)
        assert await delivered(cluster) == 5

    run(scenario)

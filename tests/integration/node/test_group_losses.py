"""A group that lost unread records shows it, and the cap on series hides no lag and no loss."""

import asyncio

import pytest
from logd_client import Offset, TopicPartition

from logd.runtime.groups import losses
from logd.testing import run
from tests.support.raw_queue import Raw

T0 = TopicPartition("t", 0)


async def behind(cluster, *groups):
    """Each group has read 2 of 10 records."""
    await cluster.create_topic("t")
    admin, producer = cluster.admin(), cluster.producer()
    for _ in range(10):
        await producer.send_and_wait("t", b"a")
    for group in groups:
        await admin.alter_group_offsets(group, {T0: 2}, dry_run=False)
    return admin


async def lag_and_loss(admin):
    (lag,) = await admin.group_lag("g")
    return lag.records, lag.lost


def test_a_loss_outlasts_its_coordinator_until_a_seek():
    async def scenario(cluster):
        admin = await behind(cluster, "g")
        await admin.delete_records("t", {0: 2})
        assert await lag_and_loss(admin) == (8, 0)
        await admin.delete_records("t", {0: 7})
        assert await lag_and_loss(admin) == (3, 5)
        await cluster.stop((await admin.describe_group("g")).coordinator)
        await asyncio.sleep(5)
        assert await lag_and_loss(admin) == (3, 5)
        await admin.alter_group_offsets("g", Offset.BEGINNING, dry_run=False)
        assert await lag_and_loss(admin) == (3, 0)

    run(scenario, nodes=3)


def test_a_member_that_goes_on_does_not_hide_the_loss(monkeypatch, caplog):
    async def scenario(cluster):
        admin = await behind(cluster, "g")
        await admin.delete_records("t", {0: 9})
        async with cluster.consumer("t", group_id="g", auto_offset_reset="earliest") as consumer:
            assert (await consumer.getone(timeout=30)).offset == 9
            await consumer.commit()
        await asyncio.sleep(30)
        assert await lag_and_loss(admin) == (0, 7)
        await asyncio.sleep(45)
        assert await lag_and_loss(admin) == (0, 0)

    monkeypatch.setattr(losses, "REMEMBERED_MS", 60_000)
    run(scenario)
    assert "group 'g' has lost 7 unread records of t[0], before offset 9" in caplog.messages


def test_an_expired_marker_is_no_loss():
    async def scenario(cluster):
        admin = await behind(cluster)
        async with cluster.producer(transactional_id="x") as producer, producer.transaction():
            await producer.send("t", b"last")
        await admin.alter_group_offsets("g", {T0: 11}, dry_run=False)
        await asyncio.sleep(15)
        assert await admin.delete_records("t", {0: -1}) == {0: 12}
        assert await lag_and_loss(admin) == (0, 0)
        await cluster.restart()
        assert await lag_and_loss(admin) == (0, 0)

    run(scenario)


@pytest.mark.parametrize(
    ("config", "named"),
    [
        ({"metrics.partitions_max": "2"}, 3),
        ({"metrics.partitions_max": "1"}, 2),
        ({"metrics.per_partition": "false"}, 0),
    ],
)
def test_the_series_cover_every_group(config, named):
    async def scenario(cluster):
        admin = await behind(cluster, "x", "y", "z")
        for number in range(20):
            await admin.alter_group_offsets(f"abandoned-{number}", {T0: 10}, dry_run=False)
        await admin.delete_records("t", {0: 4})
        await asyncio.sleep(25)
        return cluster.process.node.gauges().groups.lags

    lags = run(scenario, config=config)
    assert len(lags) <= 5
    assert (sum(each.records for each in lags), sum(each.lost for each in lags)) == (18, 6)
    assert all(each.lag_ms > 10_000 for each in lags if each.records)
    assert len({each.group_id for each in lags} & set("xyz")) == named


def test_a_worker_hides_no_other_queue_in_a_shared_series():
    async def scenario(cluster):
        raw = await Raw(cluster).create()
        await raw.add(b"a", b"b")
        await raw.attach()
        await cluster.create_topic("idle", config={"queue": "true"})
        await cluster.producer().send_and_wait("idle", b"a")
        await asyncio.sleep(1)
        return cluster.process.node.gauges().queues.levels[""]

    level = run(scenario, config={"metrics.per_partition": "false"})
    assert (level["sessions"], level["waiting"], level["unattended"]) == (1, 3, 1)

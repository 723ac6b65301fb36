"""The sampler and the rules of attention, against clusters in virtual time."""

from __future__ import annotations

import asyncio
import contextlib
import shlex
from collections import Counter

import pytest
from logd_client import TopicPartition

from logd.console.sampler import Sampler
from logd.reports.attention import findings
from logd.testing import run
from logd.testing.cluster import address_of
from tests.support.open_transactions import left_open
from tests.support.rights import secure


class Watcher:
    """Looks at a sampler twice a second, as an open page does."""

    def __init__(self, cluster, sampler):
        self.clock, self.sampler = cluster.clock, sampler

    async def found(self):
        self.seen = await self.sampler.look()
        return {each.kind: each for each in findings(self.seen, self.clock.wall_ms())}

    async def until(self, wanted, within_s):
        for _ in range(within_s * 2 + 1):
            if wanted(found := await self.found()):
                return found
            await asyncio.sleep(0.5)
        raise AssertionError(found)

    async def finds(self, kind, within_s):
        return (await self.until(lambda found: kind in found, within_s))[kind]


@contextlib.asynccontextmanager
async def watching(cluster, **options):
    admin = cluster.admin(request_timeout_ms=5_000, **options)
    sampler = Sampler(admin, cluster.clock.wall_ms)
    try:
        yield Watcher(cluster, sampler)
    finally:
        await sampler.close()


@pytest.mark.parametrize("victim", [1, 2, 3])
def test_any_killed_node_is_named_at_once_and_cleared_when_it_is_back(victim):
    async def scenario(cluster):
        await cluster.create_topic("t", partitions=3, replication_factor=3)
        async with watching(cluster) as watcher:
            assert await watcher.found() == {}
            await cluster.crash(victim)
            down = await watcher.finds("node_down", 4)
            assert (down.title, down.name) == (f"Node {victim} is down", str(victim))
            behind = await watcher.finds("under_replicated", 30)
            assert f"node {victim} is" in behind.cause
            assert "t-0" in behind.cause
            await cluster.restart(victim)
            await watcher.until(lambda found: "node_down" not in found, 4)
            await watcher.until(lambda found: not found, 40)

    run(scenario, nodes=3)


def test_a_silent_node_is_named_although_the_controller_counts_on_it():
    async def scenario(cluster):
        async with watching(cluster) as watcher:
            assert await watcher.found() == {}
            cluster.network.partition(lambda _client, address: address == address_of(3))
            assert (await watcher.finds("node_down", 4)).name == "3"
            assert not any(each.fenced for each in watcher.seen.cluster.members)
            cluster.network.partition(None)

    run(scenario, nodes=3)


def test_a_schedule_is_late_while_its_queue_has_no_leader():
    async def scenario(cluster):
        config = {"queue": "true"}
        await cluster.admin().create_topic("reports", config=config, replica_assignment=[[3]])
        await cluster.app().queue("reports").schedule("often", "sum", every=5)
        async with watching(cluster) as watcher:
            await watcher.finds("no_workers", 10)
            assert "schedule_late" not in await watcher.found()
            await cluster.crash(3)
            late = await watcher.finds("schedule_late", 25)
            assert late.title == "Schedule often of queue reports is late"
            assert "leaderless" in await watcher.found()

    run(scenario, nodes=3)


def test_rates_lag_and_the_time_to_catch_up():
    async def scenario(cluster):
        await cluster.create_topic("t")
        admin, producer = cluster.admin(), cluster.producer()
        for _ in range(300):
            await producer.send("t", b"x")
        async with watching(cluster) as watcher:
            for second in range(20):
                await producer.send_and_wait("t", b"x")
                place = {TopicPartition("t", 0): 6 * second}
                await admin.alter_group_offsets("-g; x", place, dry_run=False)
                found = await watcher.found()
                await asyncio.sleep(1)
            group = watcher.seen.groups["-g; x"]
            assert watcher.seen.topics["t"].rate == pytest.approx(1, rel=0.2)
            assert (group.rate, group.growth) == pytest.approx((6, -5), rel=0.2)
            assert group.catch_up_s == pytest.approx(group.lag / 5, rel=0.2)
            assert watcher.seen.series("lag", "-g; x")[-1][1] == group.lag
            assert shlex.split(found["group_idle"].command)[-2:] == ["--", "-g; x"]

    run(scenario)


def test_a_group_falls_behind_when_its_members_stand_still():
    async def scenario(cluster):
        await cluster.create_topic("t")
        producer = cluster.producer()
        await producer.send_and_wait("t", b"x")
        place = {TopicPartition("t", 0): 0}
        await cluster.admin().alter_group_offsets("slow", place, dry_run=False)
        consumer = cluster.consumer("t", group_id="slow", enable_auto_commit=False)
        await anext(aiter(consumer))
        async with watching(cluster) as watcher:
            assert await watcher.found() == {}
            assert watcher.seen.groups["slow"].keeps_up
            behind = await watcher.finds("group_behind", 35)
            assert not watcher.seen.groups["slow"].keeps_up
            assert "commit nothing" in behind.cause
            await consumer.commit()
            await watcher.until(lambda found: not found, 4)

    run(scenario)


def test_a_hanging_transaction_is_named_with_its_abort():
    async def scenario(cluster):
        await cluster.create_topic("invoices")
        async with watching(cluster) as watcher, left_open(cluster, "billing 1"):
            assert await watcher.found() == {}
            await asyncio.sleep(121)
            hanging = await watcher.finds("transaction_open", 4)
            assert hanging.command == "logd transaction abort 'billing 1'"
            assert "invoices:0" in hanging.cause

    run(scenario)


def test_a_user_sees_what_it_may_and_loses_it_with_the_right():
    async def scenario(cluster):
        admin = cluster.admin()
        for name in ("mine", "secret"):
            await cluster.create_topic(name)
        await cluster.create_topic("mine-jobs", config={"queue": "true"})
        await admin.create_user("ann", "a long password")
        await secure(cluster, "DESCRIBE topic mine*", "DESCRIBE cluster")
        async with watching(cluster, principal="User:ann") as watcher:
            await watcher.until(lambda _: watcher.seen.series("records", "mine"), 5)
            assert [each.name for each in watcher.seen.busiest_topics()] == ["mine"]
            assert list(watcher.seen.queues) == ["mine-jobs"]
            await secure(cluster)
            await watcher.until(lambda _: not (watcher.seen.topics or watcher.seen.queues), 5)
            assert (watcher.seen.series("records", "mine"), watcher.seen.nodes()) == ([], [])
            assert watcher.seen.failures["cluster"].refused

    run(scenario)


def test_sampling_begins_with_a_look_slows_down_without_one_and_ends(monkeypatch):
    monkeypatch.setattr("logd.console.sampler.SPAN_MS", 120_000)

    async def scenario(cluster):
        admin, calls = cluster.admin(), Counter()
        listing = admin.list_groups

        async def counted():
            calls["groups"] += 1
            return await listing()

        async def calls_in(seconds):
            calls.clear()
            await asyncio.sleep(seconds)
            return calls["groups"]

        admin.list_groups = counted
        sampler = Sampler(admin)
        assert await calls_in(5) == 0
        await sampler.look()
        assert await calls_in(9) == 4
        await asyncio.sleep(10)
        assert await calls_in(60) == 6
        await asyncio.sleep(50)
        assert await calls_in(60) == 0
        assert (await sampler.look()).is_whole
        await sampler.close()
        assert await calls_in(10) == 0

    run(scenario)

"""What has not changed is not looked at again: the lag of stopped groups, and other topics."""

import asyncio
import sys
from contextlib import suppress
from random import Random

import pytest
from logd_client import TopicPartition

from logd.runtime.groups import lag_round
from logd.runtime.readers import log_bounds
from logd.testing import run

BOTH = [TopicPartition("t", 0), TopicPartition("t", 1)]
#: Timing decides how many rounds the writer makes.
UNCOUNTED = ("logd.testing", "logd.storage", "logd.runtime.budget")
UNCOUNTED += ("logd.runtime.writer", "logd.runtime.replicas", "logd.runtime.readers")


async def stopped_groups(cluster, count=10):
    """Group N has read N of the `count` records of each partition."""
    await cluster.create_topic("t", partitions=2)
    admin, producer = cluster.admin(), cluster.producer()
    for number in range(2 * count):
        await producer.send_and_wait("t", b"a", partition=number % 2)
        await asyncio.sleep(0.2)
    for offset in range(count + 1):
        await admin.alter_group_offsets(str(offset), dict.fromkeys(BOTH, offset), dry_run=False)
    return admin, producer


async def series(cluster):
    node = cluster.process.node
    await node.broker.groups.watch.look()
    return {(each.group_id, each.partition): each for each in node.gauges().groups.lags}


def calls_of(monkeypatch, owner, name):
    calls, original = [], getattr(owner, name)
    monkeypatch.setattr(owner, name, lambda *given: calls.append(given) or original(*given))
    return calls


@pytest.mark.parametrize("seed", range(3))
def test_derived_lags_equal_measured_ones_through_writes_trims_and_seeks(monkeypatch, seed):
    async def scenario(cluster):
        admin, producer = await stopped_groups(cluster)
        dice, starts, ends = Random(seed), [0, 0], [10, 10]
        for _ in range(25):
            number, action = dice.randrange(2), dice.choice(["write", "trim", "seek", "wait"])
            if action == "write":
                await producer.send_and_wait("t", b"a", partition=number)
                ends[number] += 1
            elif action == "trim":
                starts[number] = min(starts[number] + dice.randint(1, 5), ends[number])
                await admin.delete_records("t", {number: starts[number]})
            elif action == "seek":
                place = {BOTH[number]: dice.randint(starts[number], ends[number])}
                await admin.alter_group_offsets(str(dice.randrange(11)), place, dry_run=False)
            await asyncio.sleep(0.3)
            derived = await series(cluster)
            assert len(derived) == 22
            for (group, partition), shown in derived.items():
                lag = (await cluster.process.node.broker.groups.lag(group))[int(partition)]
                assert (shown.records, shown.lost) == (lag.records, lag.lost)
                assert shown.lag_ms == pytest.approx(lag.lag_ms, abs=100)

    monkeypatch.setattr(lag_round, "REMEASURED_OFFSETS", 0)
    run(scenario)


def test_a_round_asks_for_partitions_and_for_few_offsets_in_turn(monkeypatch):
    async def scenario(cluster):
        admin, producer = await stopped_groups(cluster)
        await admin.delete_group("10")
        await series(cluster)
        asked, offsets = calls_of(monkeypatch, log_bounds.LogBounds, "of"), set()
        for _ in range(10):
            await producer.send_and_wait("t", b"a", partition=0)
            asked.clear()
            await series(cluster)
            assert sum(len(queries) for _, queries in asked) == 2 + 2
            offsets |= {each.offset for _, queries in asked for each in queries}
        assert offsets == set(range(10))

    monkeypatch.setattr(lag_round, "REMEASURED_OFFSETS", 2)
    run(scenario)


def test_a_leader_reads_an_unchanged_offset_once(monkeypatch):
    async def scenario(cluster):
        admin, _ = await stopped_groups(cluster)
        for _ in range(3):
            assert len(await admin.group_lags()) == 11

    reads = calls_of(monkeypatch, log_bounds, "_first_unread")
    run(scenario)
    assert len(reads) == 2 * 10


def test_a_leader_forgets_the_offsets_that_groups_have_left(monkeypatch):
    async def scenario(cluster):
        admin, _ = await stopped_groups(cluster)
        await admin.group_lags()
        for group in range(1, 10):
            await admin.delete_group(str(group))
        await asyncio.sleep(61)
        await admin.group_lags()
        assert [offset for _, offset in bounds[-1][0]._measured] == [0, 0]

    monkeypatch.setattr(log_bounds, "_REMEMBERED_MS", 60_000)
    bounds = calls_of(monkeypatch, log_bounds.LogBounds, "here")
    run(scenario)


def test_an_abort_ends_the_lag_of_a_stopped_group():
    async def scenario(cluster):
        await stopped_groups(cluster, 1)
        async with cluster.producer(transactional_id="x") as producer:
            with suppress(InterruptedError):
                async with producer.transaction():
                    await producer.send_and_wait("t", b"a", partition=0)
                    assert (await series(cluster))["1", "0"].records == 1
                    raise InterruptedError
        await asyncio.sleep(1)
        assert (await series(cluster))["1", "0"].records == 0

    run(scenario)


def test_a_topic_costs_the_node_the_same_beside_many_others():
    async def lines_of_a_topic(admin):
        count, before = 0, sys.gettrace()

        def trace(frame, event, _argument):
            nonlocal count
            count += event == "line"
            module = frame.f_globals.get("__name__", "")
            return (
                trace if module.startswith("logd.") and not module.startswith(UNCOUNTED) else None
            )

        sys.settrace(trace)
        try:
            await admin.create_topic("new.topic")
            await admin.add_partitions("new.topic", 2)
            await admin.delete_topic("new.topic")
        finally:
            sys.settrace(before)
        return count

    async def scenario(cluster):
        admin, _ = await stopped_groups(cluster, 1)
        few = min([await lines_of_a_topic(admin) for _ in range(3)])
        for number in range(200):
            await admin.create_topic(f"other-{number}")
        assert min([await lines_of_a_topic(admin) for _ in range(3)]) < few + 200

    run(scenario)

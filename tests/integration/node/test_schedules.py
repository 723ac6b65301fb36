"""Schedules on real nodes, from raw records."""

import asyncio
from itertools import pairwise

import pytest
from logd_wire.errors import InvalidRecordError, StorageFailedError

from logd.queues.steps import Kind
from logd.testing import run
from tests.support.flows import Queues, record, schedule, stall_a_move
from tests.support.queue_metrics import queue_samples


async def ticks(queues, name="s"):
    found = [each.split("@") for each in await queues.ids("q", "waiting")]
    return [int(tick) for of, tick in found if of == name]


def test_a_schedule_is_declared_replaced_and_removed_by_its_name():
    async def scenario(cluster):
        queues = await Queues(cluster).create("q", queue__keep_done="0")
        first = await queues.add("q", schedule(value=b"1", every=5_000, priority=3))
        traced = schedule(value=b"1", priority=3, every=5_000)
        traced = traced._replace(headers=(*traced.headers, ("traceparent", b"00-1")))
        same = await queues.add("q", traced)
        assert (first.deduplicated, [*same.deduplicated.values()]) == ({}, [first.base_offset])
        assert not (await queues.add("q", record(id="s"))).deduplicated
        await queues.call("change", "q", "purge", states=["waiting", "delayed", "held"])
        await asyncio.sleep(10)
        (found,), jobs = await queues.jobs("q", "scheduled"), await queues.jobs("q", "waiting")
        assert (found.offset, found.ticks, len(jobs)) == (first.base_offset, 2, 2)
        tick = found.due_ms - 5_000
        expected = record(b"1", priority=3, id=f"s@{tick}", schedule="s", tick=tick)
        assert (jobs[1].record[2:], tick % 5_000) == (expected[2:], 0)
        assert queue_samples(cluster)["schedules", "q"] == 1

        other = await queues.add("q", schedule(value=b"2", cron="0 8 * * *"))
        (found,) = await queues.jobs("q", "scheduled", schedule=b"s")
        assert (found.offset, found.record.value, found.ticks) == (other.base_offset, b"2", 0)
        assert await queues.jobs("q", "scheduled", schedule=b"other") == []
        removed = [await queues.call("change", "q", "unschedule", schedule=b"s") for _ in "12"]
        assert (removed, await queues.jobs("q", "scheduled")) == ([1, 0], [])

    run(scenario)


def test_start_end_and_limit_bound_the_ticks_and_retention_keeps_the_schedules():
    async def scenario(cluster):
        queues = await Queues(cluster).create("q", retention__ms="1000")
        start = (cluster.clock.wall_ms() // 1000 + 15) * 1000
        declared = (
            schedule("ends", cron="* * * * * *", start=start, end=start + 2_000),
            schedule("limited", every=1_000, start=start + 1, limit=2),
        )
        for each in declared:
            await queues.add("q", each)
        for _ in range(12):
            await queues.add("q", record(id="filler"))
            await queues.call("change", "q", "purge", states=["waiting"])
            await asyncio.sleep(1)
        await cluster.restart()
        await asyncio.sleep(10)
        await queues.add("q", *declared)
        await asyncio.sleep(3)
        assert await ticks(queues, "ends") == [start, start + 1_000, start + 2_000]
        assert await ticks(queues, "limited") == [start + 1_000, start + 2_000]
        assert [job.due_ms for job in await queues.jobs("q", "scheduled")] == [0, 0]

    run(scenario, config={"retention.check.interval.ms": "1s", "log.cleaner.backoff.ms": "1s"})


@pytest.mark.parametrize(
    ("headers", "text"),
    [
        ({"cron": "61 * * * *"}, r"bad cron line '61 \* \* \* \*': bad minute"),
        ({"cron": "0 0 */31 2 1#5"}, "never fires"),
        ({"cron": "0 8 * * *", "tz": "Mars/Olympus"}, "Mars/Olympus.*unknown"),
        ({"every": 999}, "logd-every takes decimal digits from 1000"),
    ],
)
def test_a_bad_schedule_is_refused_with_its_batch(headers, text):
    async def scenario(cluster):
        queues = await Queues(cluster).create("q")
        with pytest.raises(InvalidRecordError, match=f"record 1 of the batch .*{text}"):
            await queues.add("q", record(), schedule(**headers))
        assert (await queues.add("q", record())).base_offset == 0

    run(scenario)


@pytest.mark.parametrize("is_sent", [False, True])
def test_a_tick_makes_one_job_if_its_leader_dies_during_the_move(monkeypatch, is_sent):
    async def scenario(cluster):
        queues = await Queues(cluster).create("q", queue__keep_done="0")
        stalled = stall_a_move(monkeypatch, Kind.TICK, is_sent=is_sent)
        tick = (cluster.clock.wall_ms() // 1_000 + 2) * 1_000
        await queues.add("q", schedule(cron=f"{tick // 1_000 % 60} * * * * *", tz="Europe/Berlin"))
        await stalled
        # Its id is free again by the time that the move is repeated.
        ran = await queues.work("q")
        await queues.fail_over("q")
        assert ran + await queues.work("q") == [f"s@{tick}"]
        assert (await queues.call("counts", "q")).totals.deduplicated == 0

    run(scenario, nodes=3)


def test_of_the_ticks_without_a_leader_the_latest_or_none_is_added():
    async def scenario(cluster):
        queues = await Queues(cluster).create("q")
        declared = (schedule(name, every=10_000, missed=name) for name in ("once", "skip"))
        await queues.add("q", *declared)
        await asyncio.sleep(12 - cluster.clock.wall_ms() % 10_000 / 1000)
        await cluster.crash()
        await asyncio.sleep(30)
        await cluster.restart()
        await asyncio.sleep(12)
        for name, gaps in (("once", [30_000, 10_000]), ("skip", [40_000])):
            assert [b - a for a, b in pairwise(await ticks(queues, name))] == gaps

    run(scenario)


def test_many_schedules_tick_in_few_turns_and_take_none_while_they_are_idle():
    async def scenario(cluster):
        queues = await Queues(cluster).create("q")
        start = cluster.clock.wall_ms() + 30_000
        terms = {"every": 1_000, "start": start, "limit": 1}
        await queues.add("q", *(schedule(n, **terms) for n in range(1_500)))
        state = (
            await queues.broker.messages._local.dispatcher(queues.broker.image.topic_ids["q"])
        ).queue.state
        await asyncio.sleep(2)
        turn = state.turn
        await asyncio.sleep(27)
        assert state.turn == turn
        await asyncio.sleep(3)
        assert (len(state.waiting), state.totals.deduplicated) == (1_500, 0)
        assert state.turn - turn <= 8

    run(scenario)


def test_a_leader_that_loads_its_queue_again_misses_no_tick(monkeypatch):
    async def scenario(cluster):
        queues = await Queues(cluster).create("q")
        await queues.add("q", schedule(every=1_000, missed="skip"))
        await asyncio.sleep(2)
        driver = queues.broker.queues._drivers.running["q", 0]
        load = driver._load

        async def slow_load(end_offset):
            await asyncio.sleep(3)
            return await load(end_offset)

        monkeypatch.setattr(driver, "_load", slow_load)
        driver.on_failure(StorageFailedError("an append has failed"))
        await asyncio.sleep(6)
        assert [b - a for a, b in pairwise(await ticks(queues))] == [1_000] * 7

    run(scenario)

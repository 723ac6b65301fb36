"""Chains on real nodes, from raw records: schedules whose clients add one job at a time."""

import asyncio

import pytest
from logd_wire.errors import InvalidRecordError

from logd.testing import run
from tests.support.flows import Queues, record, schedule

HOUR = 3_600_000


def link(job_id, *, name="s", delay=HOUR, **headers):
    chain = record(kind="chain", id=name, **{"ticks": 1, "tick": 7, "every": 10} | headers)
    return (chain, record(id=job_id, delay=delay)) if job_id else (chain,)


async def add(queues, job_id, **headers):
    return (await queues.add("q", *link(job_id, **headers))).base_offset


async def unstarted(queues):
    return await queues.ids("q", "waiting") + await queues.ids("q", "delayed")


def test_of_the_links_that_replace_one_schedule_only_the_first_counts():
    async def scenario(cluster):
        queues = await Queues(cluster).create("q")
        first, _ = [await add(queues, each) for each in "ab"]
        assert await unstarted(queues) == ["a"]
        second, _ = [await add(queues, each, replaces=first, withdraws="true") for each in "cd"]
        third = await add(queues, "c", replaces=second, withdraws="true")
        fourth = await add(queues, "e", replaces=third, ticks=9)
        # Its time is long past, and the node does not tick it.
        for _ in range(2):
            await asyncio.sleep(5)
            (found,) = await queues.jobs("q", "scheduled")
            assert (found.offset, found.due_ms, found.ticks) == (fourth, 7, 9)
            assert await unstarted(queues) == ["c", "e"]
            await cluster.restart()

    run(scenario)


def test_a_chain_outlasts_checkpoints_and_retention():
    async def scenario(cluster):
        queues = await Queues(cluster).create("q", retention__ms="1000")
        first = await add(queues, "a")
        for _ in range(12):
            await queues.add("q", record(id="filler"))
            await queues.call("change", "q", "purge", states=["waiting"])
            await asyncio.sleep(1)
        await cluster.restart()
        await asyncio.sleep(5)
        assert await queues.ids("q", "scheduled") == ["s"]
        await add(queues, "b", replaces=first, withdraws="true")
        assert await unstarted(queues) == ["b"]

    run(scenario, config={"retention.check.interval.ms": "1s", "log.cleaner.backoff.ms": "1s"})


def test_a_link_does_not_count_if_the_old_job_has_ended_or_the_new_id_is_taken():
    async def scenario(cluster):
        queues = await Queues(cluster).create("q")
        first = await add(queues, "a")
        await queues.add("q", record(id="taken"))
        duplicate = await queues.add("q", *link("taken", replaces=first, withdraws="true"))
        assert list(duplicate.deduplicated) == [duplicate.base_offset + 1]
        assert await queues.jobs("q", "stranded") == []

        await queues.call("change", "q", "cancel", offsets=[first + 1])
        await add(queues, "b", replaces=first, withdraws="true")
        (found,) = await queues.jobs("q", "stranded")
        assert (found.offset, found.due_ms, await unstarted(queues)) == (first, 0, ["taken"])

        await add(queues, None, replaces=first)
        assert (await queues.jobs("q", "stranded"), await queues.ids("q", "scheduled")) == (
            [],
            ["s"],
        )

    run(scenario)


def test_a_purge_leaves_pending_jobs_and_unschedule_takes_the_delayed_one():
    async def scenario(cluster):
        queues = await Queues(cluster).create("q")
        await add(queues, "due", name="s", delay=0)
        await add(queues, "later", name="t")
        await queues.add("q", record(id="x"), record(id="y", delay=2 * HOUR))
        assert await queues.call("change", "q", "purge", states=["waiting", "delayed"]) == 2
        await cluster.restart()
        await asyncio.sleep(5)
        assert await unstarted(queues) == ["due", "later"]
        for name in (b"s", b"t"):
            assert await queues.call("change", "q", "unschedule", schedule=name) == 1
        assert await unstarted(queues) == ["due"]

    run(scenario)


def test_a_chain_takes_over_from_ticks_that_it_has_read_and_gives_way_to_them():
    async def scenario(cluster):
        queues = await Queues(cluster).create("q")
        await queues.add("q", schedule(every=10_000))
        (stale,) = await queues.jobs("q", "scheduled")
        await asyncio.sleep((stale.due_ms - cluster.clock.wall_ms()) / 1000 + 1)
        (read,) = await queues.jobs("q", "scheduled")
        await add(queues, "doubled", replaces=stale.offset, replaces_tick=stale.due_ms)
        await add(queues, "next", replaces=read.offset, replaces_tick=read.due_ms, tick=2 * 10**13)
        await asyncio.sleep(30)
        assert await unstarted(queues) == [f"s@{stale.due_ms}", "next"]

        await queues.add("q", schedule(every=10_000))
        await asyncio.sleep(10)
        assert await unstarted(queues) == [f"s@{stale.due_ms}", f"s@{stale.due_ms + 40_000}"]

    run(scenario)


@pytest.mark.parametrize(
    ("records", "text"),
    [
        ((record(), *link("a")), "record 1 .* is a chain among other records"),
        ((*link("a"), record()), "record 2 .* follows a chain and its job"),
        ((*link(None), record()), "record 1 .* lacks the header logd-id"),
        ((*link(None), schedule(every=1_000)), "is the job of a chain, and has logd-every"),
        (link("a", ticks=None), "lacks the header logd-ticks"),
        (link("a", withdraws="yes"), "logd-withdraws takes false, true"),
    ],
)
def test_a_bad_chain_is_refused(records, text):
    async def scenario(cluster):
        queues = await Queues(cluster).create("q")
        with pytest.raises(InvalidRecordError, match=text):
            await queues.add("q", *records)
        assert (await queues.add("q", record())).base_offset == 0

    run(scenario)

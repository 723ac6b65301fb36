"""Jobs and groups go on where the backup left them."""

from __future__ import annotations

import asyncio
import contextlib

import pytest
from logd_client import TopicPartition
from logd_wire.errors import LogdError, OffsetOutOfRangeError

from logd.testing import run
from tests.integration.backup.rig import (
    Interrupted,
    at_call,
    image_of,
    new_cluster,
    numbered,
    stored,
    write,
)
from tests.support.flows import Queues, flow, node, schedule
from tests.support.rights import ROOT, rpc

pytestmark = pytest.mark.usefixtures("small_steps")


async def work(queue, answer=lambda job: job.ack(job.data), most=None):
    """The ids of the jobs that ran."""
    ran = []
    async with contextlib.aclosing(queue.take(timeout=3)) as jobs:
        async for job in jobs:
            ran.append(job.id)
            answer(job)
            if len(ran) == most:
                break
    return ran


async def add(queue, ids, **options):
    for each in ids:
        await queue.add("task", {"n": each}, id=each, **options)


@pytest.mark.parametrize(("nodes", "new_nodes"), [(3, 1), (1, 3)])
def test_every_state_of_a_job_is_restored(backups, nodes, new_nodes):
    async def scenario(old):
        queue = old.app().queue("q", keep_done=10)
        await add(queue, ["done"])
        await work(queue)
        await add(queue, ["failed"])
        await work(queue, lambda job: job.fail("no"))
        await add(queue, ["discarded", "waiting"])
        await add(queue, ["delayed"], delay=40)
        await (await queue.get("discarded")).discard()
        await backups.create(old)
        async with backups.restored(new_nodes) as new:
            restored = new.app().queue("q", keep_done=10)
            assert (await restored.counts()).totals == (await queue.counts()).totals
            assert (await restored.get("done")).result == {"n": "done"}
            assert (await restored.get("failed")).state == "failed"
            assert (await restored.add("task", {}, id="done")).deduplicated
            assert await work(restored) == ["waiting"]
            await asyncio.sleep(40)
            assert await work(restored) == ["delayed"]

    run(scenario, nodes=nodes)


@pytest.mark.parametrize("during", [False, True])
def test_a_queue_that_is_cleaned_during_a_backup_or_between_two(backups, during):
    async def scenario(old):
        config = {"queue": "true", "retention.ms": "5s", "queue.keep_done": "0"}
        await old.create_topic("q", config=config)
        queue = old.app().queue("q")

        async def clean():
            await work(queue)
            await add(queue, ["new"])
            await asyncio.sleep(20)
            assert len(stored(old, "q")[2]) < 10

        await add(queue, ["late"], delay=60)
        await add(queue, map(str, range(30)))
        await work(queue, most=20)
        reads = at_call(3, clean, lambda request: getattr(request, "bytes_max", 0) > 1)
        await backups.create(old, reads if during else None)
        if not during:
            await clean()
            await backups.create(old)
        async with backups.restored() as new:
            await asyncio.sleep(60)
            assert sorted(await work(new.app().queue("q"))) == ["late", "new"]

    run(scenario, config={"retention.check.interval.ms": "2s", "log.cleaner.backoff.ms": "1s"})


@pytest.mark.parametrize("call", range(1, 5))
def test_a_job_is_not_saved_as_done_without_the_job_that_it_added(backups, call, monkeypatch):
    monkeypatch.setattr("logd.backups.creating._ENDS_AT_ONCE", 1)

    async def scenario(old):
        app = old.app()
        # Logs are cut in the order of their names.
        first, second = app.queue("b"), app.queue("a")
        await second.counts()
        await add(first, ["cause"])

        async def hand_on():
            await add(second, ["effect"])
            await work(first)

        await backups.create(old, at_call(call, hand_on, lambda request: request.ByteSize()))
        async with backups.restored() as new:
            app = new.app()
            assert await work(app.queue("b")) + await work(app.queue("a"))

    run(scenario)


def test_a_worker_and_retention_wait_for_the_whole_queue(backups):
    often = {"retention.check.interval.ms": "1s", "log.cleaner.backoff.ms": "1s"}

    async def scenario(old):
        await old.create_topic("q", config={"queue": "true", "retention.bytes": "0"})
        queue = old.app().queue("q")
        await add(queue, map(str, range(20)))
        await work(queue, most=18)
        await backups.create(old)
        async with new_cluster(config=often) as new:
            with pytest.raises(Interrupted):
                await backups.restore(new, at_call(5, matches=lambda x: getattr(x, "batches", 0)))
            half = stored(new, "q")
            assert 0 < half[1] < stored(old, "q")[1]
            with pytest.raises(LogdError):
                await new.admin(request_timeout_ms=3_000).queue("q").counts()
            app, ran = new.app(), []

            @app.queue("q").task
            def task(n):
                ran.append(n)

            async with new.worker(app):
                await asyncio.sleep(20)
                await new.crash()
                await new.restart()
                await asyncio.sleep(20)
                assert (stored(new, "q"), ran) == (half, [])
                await backups.restore(new)
                await asyncio.sleep(60)
            assert ran == ["18", "19"]

    run(scenario)


def test_groups_resume_at_once_without_old_members_and_epochs(backups):
    async def scenario(old):
        await old.create_topic("t")
        await write(old, "t", numbered(10))
        topic_id = image_of(old).topic_ids["t"]
        for group in ("gone", "idle"):
            await old.admin().alter_group_offsets(group, {TopicPartition("t", 0): 1}, dry_run=False)
        await old.admin().delete_group("gone")
        await old.admin().configure_group("g", {"consumer.session.timeout.ms": "1m"})
        offset = {"topic_id": topic_id, "offset": 2, "leader_epoch": 7, "metadata": "m"}
        commit = {"group_id": "idle", "member_epoch": -1}
        await rpc(old, ROOT, "Group/CommitOffsets", **commit, offsets=[offset])
        async with old.consumer("t", group_id="g", auto_offset_reset="earliest") as member:
            await member.getone()
            await member.commit({TopicPartition("t", 0): 4})
            await backups.create(old)
        async with new_cluster() as new:
            assert await new.admin().group_offsets("makes the topic of groups") == {}
            with pytest.raises(Interrupted):
                await backups.restore(new, at_call(1, matches=lambda x: getattr(x, "batches", 0)))
            with pytest.raises(LogdError, match="being restored"):
                await new.admin().delete_group("g")
            await backups.restore(new)
            async with asyncio.timeout(5), new.consumer("t", group_id="g") as member:
                assert (await member.getone()).offset == 4
            settings = await new.admin().group_config("g")
            assert settings["consumer.session.timeout.ms"].value == "60000"
            assert [each.group_id for each in await new.admin().list_groups()] == ["g", "idle"]
            answer = await rpc(new, ROOT, "Group/FetchOffsets", **commit)
            [found] = answer.offsets
            assert (found.offset, found.leader_epoch, found.metadata) == (2, -1, "m")

    run(scenario)


def test_schedules_and_flows_go_on_after_a_restore(backups):
    async def scenario(old):
        queues = await Queues(old).create("a", "b", "ticks")
        await queues.add(
            "ticks", schedule(every=1_000, start=old.clock.wall_ms() + 30_000, limit=1)
        )
        await queues.add("a", *flow(node("a/0/p", node("b/0/x"), node("b/0/y"))))
        await queues.work("b", most=1)
        await asyncio.sleep(1)
        await backups.create(old)
        async with backups.restored() as new:
            queues = Queues(new)
            assert await queues.work("b") == ["y"]
            assert await queues.state("a/0/p") == "waiting"
            assert [child.result for child in await queues.children("a/0/p")] == [b"X", b"Y"]
            await asyncio.sleep(30)
            assert len(await queues.work("ticks")) == 1

    run(scenario)


def test_a_cursor_of_events_goes_on_only_if_the_backup_has_its_place(backups):
    async def events(queue, since):
        return [event async for event in queue.events(since, timeout=0)]

    async def add_and_read(queue, name):
        await add(queue, [name])
        return (await events(queue, "start"))[-1].cursor

    async def scenario(old):
        queue = old.app().queue("q")
        saved = await add_and_read(queue, "saved")
        await backups.create(old)
        lost = await add_and_read(queue, "lost")
        async with backups.restored() as new:
            restored = new.app().queue("q")
            for name in "abc":
                await add_and_read(restored, name)
            assert [event.id for event in await events(restored, saved)] == list("abc")
            with pytest.raises(OffsetOutOfRangeError, match="restored"):
                await events(restored, lost)

    run(scenario)


def test_a_fair_queue_keeps_its_settings_and_keys(backups):
    async def scenario(old):
        queue = old.app().queue("q", fair=True, rate_per_key="2/h")
        await add(queue, ["a1", "a2", "a3"], key="a")
        await add(queue, ["b1"], key="b")
        await backups.create(old)
        async with backups.restored(1) as new:
            restored = new.app().queue("q")
            assert await restored.busiest_keys() == await queue.busiest_keys()
            assert await work(restored) == ["a1", "b1", "a2"]

    run(scenario)

"""Which changes between two backups count as losses, and what a restore makes of them."""

from __future__ import annotations

import asyncio
import contextlib

import pytest
from logd_client import TopicPartition

from logd.backups import choosing, loss_marks, restoring
from logd.backups.calls import Progress
from logd.backups.choosing import Choice
from logd.backups.thinning import DAY_MS, HOUR_MS
from logd.reports.errors import UsageProblem
from logd.testing import run
from tests.integration.backup.rig import (
    ROOT,
    Watched,
    image_of,
    new_cluster,
    numbered,
    stored,
    write,
)
from tests.integration.backup.skipping import PROMPT_RETENTION, skip
from tests.integration.runtime.test_recovery import crash, recover
from tests.support.replicated_topic import NODES, until


def marked(backups):
    return [(mark.number, mark.kind) for mark in loss_marks.marks(backups.folder)]


async def run_job(queue, answer):
    await queue.add("task", {})
    async with contextlib.aclosing(queue.take(timeout=3)) as jobs:
        answer(await anext(jobs))


def test_a_last_batch_that_a_trim_has_rewritten_is_no_rewind(backups):
    async def scenario(cluster):
        await cluster.create_topic("t")
        producer = cluster.producer()
        await producer.send_many("t", [b"a", b"b", b"c"])
        await producer.flush()
        await backups.create(cluster)
        await cluster.admin().delete_records("t", {0: 1})
        await asyncio.sleep(3)
        await backups.create(cluster)
        assert marked(backups) == [(1, "trimmed")]

    run(scenario, config=PROMPT_RETENTION)


@pytest.mark.parametrize("is_trimmed", [False, True])
@pytest.mark.parametrize("age_days", [0, 10, 1_000, -100])
def test_a_trim_is_told_from_retention_whatever_the_timestamps(backups, age_days, is_trimmed):
    async def scenario(cluster):
        await cluster.create_topic("t", config={"message.timestamp.after.max.ms": "200d"})
        await backups.create(cluster)
        stamp_ms = cluster.clock.wall_ms() - age_days * DAY_MS
        await write(cluster, "t", numbered(3), timestamp=stamp_ms)
        for _ in range(1 if is_trimmed else 8):
            await backups.create(cluster)
            await skip(cluster, DAY_MS - HOUR_MS)
        if is_trimmed:
            await cluster.admin().delete_records("t", {0: 3})
        assert stored(cluster, "t") == (3, 3, [])
        await backups.create(cluster)
        assert marked(backups) == [(2, "trimmed")] * is_trimmed

    run(scenario, config=PROMPT_RETENTION)


@pytest.mark.parametrize(
    ("keep_failed", "kind"), [("-1", "purged"), ("5", "purged"), ("1d", "uncertain")]
)
def test_a_purge_of_failed_jobs_is_a_loss(backups, keep_failed, kind):
    async def scenario(cluster):
        await cluster.create_topic("q", config={"queue": "true", "queue.keep_failed": keep_failed})
        queue = cluster.app().queue("q")
        await run_job(queue, lambda job: job.fail("no"))
        await backups.create(cluster)
        assert await queue.purge("failed") == 1
        for _ in range(2):
            await backups.create(cluster)
        assert marked(backups) == [(1, kind)]

    run(scenario)


@pytest.mark.parametrize("has_job", [False, True])
def test_a_deleted_queue_is_a_loss_unless_it_is_drained(backups, has_job):
    async def scenario(cluster):
        queue = cluster.app().queue("q", keep_done=0)
        await run_job(queue, lambda job: job.ack())
        if has_job:
            await queue.add("task", {})
        await backups.create(cluster)
        await cluster.admin().delete_topic("q")
        await backups.create(cluster)
        assert marked(backups) == [(1, "deleted")] * has_job

    run(scenario)


@pytest.mark.parametrize("hours", [0, 2])
def test_a_queue_that_deletes_itself_is_a_loss_only_after_a_long_life(backups, hours):
    async def scenario(cluster):
        await backups.create(cluster)
        await cluster.create_topic("q", config={"queue": "true", "queue.auto_delete": "true"})
        await write(cluster, "q", [b"unread"])
        await backups.create(cluster)
        await skip(cluster, hours * HOUR_MS)
        await backups.create(cluster)
        await cluster.admin().delete_topic("q")
        await backups.create(cluster)
        assert marked(backups) == [(3, "deleted")] * bool(hours)

    run(scenario)


def test_a_deleted_topic_is_found_without_a_time_and_a_whole_restore_names_it(backups):
    async def scenario(cluster):
        await cluster.create_topic("t")
        for value in numbered(2):
            await write(cluster, "t", [value])
            await backups.create(cluster)
        log = stored(cluster, "t")
        await cluster.admin().delete_topic("t")
        newest = (await backups.create(cluster)).backup
        choosing.check_newest(backups.folder, newest, backups.notes.append)
        assert "backup 2 is the last before the deletion of t; this restore" in backups.notes[-1]
        await backups.restore_topic(cluster, "t")
        assert stored(cluster, "t") == log

    run(scenario)


@pytest.mark.parametrize("has_marks", [True, False])
def test_after_going_back_in_time_a_whole_restore_needs_a_choice(backups, has_marks):
    async def scenario(cluster):
        old_disk = cluster.files.synced()
        await cluster.create_topic("t")
        await write(cluster, "t", numbered(3))
        log = stored(cluster, "t")
        await backups.create(cluster)
        await cluster.stop()
        cluster.process.files = old_disk
        await cluster.restart()
        await backups.create(cluster)
        backups.prune(newest=1)
        assert marked(backups) == [(1, "rewound")]
        if not has_marks:
            loss_marks.delete(backups.folder, loss_marks.marks(backups.folder))
        async with new_cluster() as new:
            calls, progress = Watched(new, None, ROOT), Progress(print, print)
            with pytest.raises(UsageProblem, match=r"back in time.*--number 1 .*--number 2 "):
                await restoring.restore_cluster(calls, backups.folder, Choice(), None, progress)
            await restoring.restore_cluster(calls, backups.folder, Choice(1), None, progress)
            assert stored(new, "t") == log

    run(scenario, config=PROMPT_RETENTION)


def test_the_id_gap_of_a_restored_queue_hides_no_jobs(backups):
    async def scenario(cluster):
        await cluster.create_topic("q", config={"queue": "true", "queue.keep_done": "0"})
        await run_job(cluster.app().queue("q"), lambda job: job.ack())
        await backups.create(cluster)
        await cluster.admin().delete_topic("q")
        await backups.restore_topic(cluster, "q")
        await backups.create(cluster)
        await cluster.admin().delete_topic("q")
        await backups.create(cluster)
        assert marked(backups) == []

    run(scenario)


def test_a_recovery_marks_only_what_it_lost_and_names_internal_topics_last(backups):
    async def scenario(cluster):
        await until(lambda: len(image_of(cluster).voters) == 3)
        await cluster.app().queue("q").add("task", {})
        await cluster.create_topic("t")
        await asyncio.sleep(30)
        await cluster.stop(3)
        await write(cluster, "t", numbered(3))
        await cluster.admin().alter_group_offsets("g", {TopicPartition("t", 0): 1}, dry_run=False)
        await backups.create(cluster)
        await crash(cluster, 1, 2)
        recover(cluster, 3)
        await cluster.restart(3)
        await asyncio.gather(*(cluster.add(node, peers=NODES) for node in (1, 2)))
        await cluster.app().queue("q").add("task", {})
        await backups.create(cluster)
        losses = loss_marks.load(backups.folder, loss_marks.marks(backups.folder))
        assert [(x.kind, x.names) for x in losses] == [("rewound", "t, __consumer_offsets")]

    run(scenario, nodes=3, limit_s=300)

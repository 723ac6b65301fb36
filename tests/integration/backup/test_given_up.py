"""A new copy of a cleaned log tells a lost range from the cleaner's work."""

import asyncio
import random

import pytest

from logd.backups import creating, loss_marks
from logd.backups.losses import LossKind
from logd.testing import run
from tests.integration.backup.rig import numbered, stored, write
from tests.integration.backup.test_going_back import accidents, restored_values
from tests.integration.backup.test_jobs import add, work
from tests.integration.backup.test_logs import COMPACT, forget_tombstones
from tests.integration.runtime.damaging import SCRUBBED, damage
from tests.integration.runtime.test_lost_ranges import give_up

pytestmark = pytest.mark.usefixtures("small_steps")
CLEANING = {"retention.check.interval.ms": "2s", "log.cleaner.backoff.ms": "1s"}


@pytest.fixture(autouse=True)
def _every_run_copies_anew(monkeypatch):
    monkeypatch.setattr(creating, "OUTGROWN_BYTES", -(2**40))


def kinds(backups):
    return [mark.kind for mark in loss_marks.marks(backups.folder)]


async def lose(cluster, name, offset):
    damage(cluster, 1, offset, name)
    await give_up(cluster, name)


@pytest.mark.parametrize("is_given_up", [False, True])
@pytest.mark.parametrize("offset", [1, 3], ids=["value", "tombstone"])
def test_the_backup_with_the_last_record_of_a_key_stays(backups, offset, is_given_up):
    async def scenario(old):
        await old.create_topic("t", config={"cleanup.policy": "compact"})
        await write(old, "t", numbered(3), key=bytes)
        await write(old, "t", [None], key=b"0")
        await backups.create(old)
        damage(old, 1, offset)
        if is_given_up:
            await give_up(old)
        for _ in range(2):
            await backups.create(old)
            backups.prune(newest=1)
        assert accidents(backups) == [(1, LossKind.DAMAGED)]
        assert await restored_values(backups, number=1) == [*numbered(3), None]

    run(scenario, config=SCRUBBED)


def test_compaction_with_tombstones_and_aborted_records_marks_nothing(backups):
    async def scenario(old):
        await old.create_topic("t", config=COMPACT)
        rng, producer = random.Random(1), old.producer(transactional_id="id")
        for _ in range(5):
            async with old.producer() as plain:
                for _ in range(20):
                    await plain.send("t", rng.choice([b"v", None]), key=b"%d" % rng.randrange(15))
            with pytest.raises(KeyError):
                async with producer.transaction():
                    await producer.send_and_wait("t", b"v", key=b"aborted")
                    raise KeyError
            await backups.create(old)
            await forget_tombstones(old)
        assert kinds(backups) == []

    run(scenario)


def test_a_tombstone_that_no_backup_saw_leaves_only_a_doubt(backups):
    async def scenario(old):
        await old.create_topic("t", config=COMPACT)
        await write(old, "t", numbered(3), key=bytes)
        await backups.create(old)
        await write(old, "t", [None, b"v"], key=lambda value: value or b"1")
        await forget_tombstones(old)
        await backups.create(old)
        assert kinds(backups) == [LossKind.UNCERTAIN]

    run(scenario)


@pytest.mark.parametrize("is_lost", [False, True])
@pytest.mark.parametrize("is_cleaned", [False, True])
def test_the_backup_with_a_lost_job_stays(backups, is_cleaned, is_lost):
    async def scenario(old):
        config = {"queue": "true", "retention.ms": "5s" if is_cleaned else "1d"}
        await old.create_topic("q", config=config | {"queue.keep_done": "0"})
        queue = old.app().queue("q")
        await add(queue, ["late", "lost"], delay=3_600)
        await add(queue, map(str, range(30)))
        await backups.create(old)
        await work(queue)
        await asyncio.sleep(20)
        jobs = stored(old, "q")[2]
        assert (len(jobs) < 32) == is_cleaned
        if is_lost:
            await lose(old, "q", jobs[1].offset)
        await backups.create(old)
        assert accidents(backups) == [(1, LossKind.DAMAGED)] * is_lost

    run(scenario, config=SCRUBBED | CLEANING)


def test_a_saved_job_that_fails_as_unreadable_is_noticed_without_a_new_copy(backups, monkeypatch):
    monkeypatch.undo()

    async def scenario(old):
        await add(queue := old.app().queue("q"), ["lost", "other"])
        await backups.create(old)
        await lose(old, "q", stored(old, "q")[2][0].offset)
        assert await work(queue) == ["other"]
        await backups.create(old)
        assert kinds(backups) == [LossKind.UNCERTAIN]

    run(scenario, config=SCRUBBED)

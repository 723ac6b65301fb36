"""The runs of a round are written together, ahead of the rest of its work."""

from __future__ import annotations

import asyncio
from functools import partial

import pytest
from logd_wire.errors import StorageFullError

from logd.runtime.records.disk_operations import RUN_BATCHES_MAX
from logd.runtime.write_list import WriteList
from logd.testing.disk import DiskLatency
from tests.sim.journal.rig import LARGE, A, B, Rig, on_virtual_time
from tests.support.needs import compiled_only

pytestmark = compiled_only


async def watched():
    """A rig, and how many writes each `pwrite_each` has had."""
    rig, counts = await Rig(journal_bytes=1 << 20).start(), []
    await rig.append(A, B)
    write = rig.files.pwrite_each
    rig.files.pwrite_each = lambda writes: counts.append(len(writes)) or write(writes)
    return rig, counts


@on_virtual_time
async def test_the_first_run_of_each_log_shares_one_call():
    rig, counts = await watched()
    await rig.append(B, *[A] * (RUN_BATCHES_MAX + 1))
    await asyncio.gather(rig.copy(A), rig.copy(B), rig.copy(B))
    assert counts == [2, 2]
    await rig.survive_power_loss()
    assert (len(rig.read(A)), len(rig.read(B))) == (RUN_BATCHES_MAX + 3, 4)


@on_virtual_time
async def test_no_run_passes_other_work_on_its_log():
    rig, counts = await watched()
    await asyncio.gather(rig.send(A), rig.driver.call(rig.log(B).roll), rig.send(B))
    await rig.survive_power_loss()
    assert (counts, len(rig.read(B))) == ([], 2)


@on_virtual_time
async def test_a_run_that_lacks_room_is_not_written():
    rig, counts = await watched()
    rig.files.capacity += 100 - rig.files.free_bytes()
    answers = await asyncio.gather(rig.send(A), rig.send(B), return_exceptions=True)
    assert (counts, [type(each) for each in answers]) == ([], [type(None), StorageFullError])


@on_virtual_time
async def test_a_journaled_copy_does_not_wait_for_the_sync_of_another_log():
    rig, _ = await watched()
    await rig.driver.call(rig.log(B).roll)
    sync, quiet = rig._disk.sync, asyncio.ensure_future(rig.copy(A))

    async def slow_sync(work):
        await asyncio.wait([quiet], timeout=1)
        assert quiet.done()
        return await sync(work)

    # The sync of a frame is a method, and that of logs a partial.
    rig._disk.sync = lambda work: slow_sync(work) if isinstance(work, partial) else sync(work)
    await asyncio.gather(quiet, rig.copy(B))
    rig._disk.sync = sync
    await rig.survive_power_loss()


def note_steps(rig):
    """Return a list that gets each job of the disk: its runs and whether it syncs, if planned."""
    steps, hand_over = [], rig._disk.write_then_sync

    def note(job):
        steps.append((len(job.runs), bool(job.frame)) if isinstance(job, WriteList) else "thread")
        hand_over(job)

    rig._disk.write_then_sync = note
    return steps


@pytest.mark.parametrize(
    ("has_followers", "size", "expected"),
    [(False, 0, [(2, True)]), (True, 0, [(2, False), (0, True)]), (False, LARGE, ["thread"])],
)
@on_virtual_time
async def test_the_loop_plans_small_appends_and_touches_no_file(has_followers, size, expected):
    rig, _ = await watched()
    rig.targets[A].has_followers = has_followers
    steps, touched = note_steps(rig), []
    rig.files.before = lambda *call: touched.append(call)
    rig._disk.latency = DiskLatency(stall_ms=10)
    answers = asyncio.gather(rig.send(A, size), rig.send(B), rig.send(B))
    await asyncio.sleep(0.005)
    assert (touched, rig.log(B).written_end) == ([], 1)
    assert rig.driver.busy_ms > 0
    await answers
    assert steps == expected
    await rig.survive_power_loss()


@on_virtual_time
async def test_the_journal_grows_in_planned_rounds():
    rig, _ = await watched()
    steps, before = note_steps(rig), rig.files.free_bytes()
    for _ in range(10):
        await asyncio.gather(rig.send(A, 3_000), rig.send(B, 3_000))
    assert "thread" not in steps
    assert before - rig.files.free_bytes() > 2 * 60_000, "the segments and the journal have them"
    await rig.survive_power_loss()
    assert (len(rig.read(A)), len(rig.read(B))) == (11, 11)


@pytest.mark.parametrize("has_followers", [False, True])
@on_virtual_time
async def test_runs_are_synced_directly_if_the_journal_cannot_grow(has_followers):
    rig, _ = await watched()
    rig.targets[A].has_followers = has_followers
    steps = note_steps(rig)

    def fill(operation, path):
        if operation == "pwrite" and path.startswith("journal"):
            rig.files.capacity -= rig.files.free_bytes()
            rig.files.before = None

    rig.files.before = fill
    await asyncio.gather(rig.send(A, 9_000), rig.send(B, 9_000))
    assert (steps[0], steps[-1]) == ((2, not has_followers), "thread")
    rig.files.capacity += 1 << 30
    await rig.survive_power_loss()
    assert (len(rig.read(A)), len(rig.read(B))) == (2, 2)


@on_virtual_time
async def test_a_planned_run_that_finds_the_disk_full_is_refused_alone_and_stays_away():
    rig, _ = await watched()
    steps = note_steps(rig)

    def fill(operation, path):
        if operation == "pwrite" and path == rig.segment(A):
            rig.files.capacity += 10 - rig.files.free_bytes()
            rig.files.before = None

    rig.files.before = fill
    answers = await asyncio.gather(rig.send(B), rig.send(A), return_exceptions=True)
    assert [type(each) for each in answers] == [type(None), StorageFullError]
    assert steps == [(2, True), "thread"]
    rig.files.capacity += 1 << 30
    await rig.survive_power_loss()
    assert (len(rig.read(A)), len(rig.read(B))) == (1, 2)

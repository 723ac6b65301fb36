"""Small appends enter their tails on the loop, and share one write and one sync."""

from __future__ import annotations

import asyncio
from functools import partial

import pytest
from logd_wire.errors import StorageFullError

from logd.runtime.write_list import WriteList
from logd.runtime.writer.disk_operations import RUN_BATCHES_MAX
from logd.testing.disk import DiskLatency
from tests.sim.journal.rig import LARGE, A, B, Rig, journal_files, on_virtual_time
from tests.support.needs import compiled_only

pytestmark = compiled_only


async def watched():
    """A rig whose logs have begun, and a list of the files that are written from now on."""
    rig, paths = await Rig(journal_bytes=1 << 20).start(), []
    await rig.append(A, B)
    rig.files.before = lambda operation, path: operation == "pwrite" and paths.append(path)
    return rig, paths


@on_virtual_time
async def test_runs_and_copies_write_only_the_journal():
    rig, paths = await watched()
    await rig.append(B, *[A] * (RUN_BATCHES_MAX + 1))
    await asyncio.gather(rig.copy(A), rig.copy(B), rig.copy(B))
    assert set(paths) == set(journal_files(rig.files))
    assert rig.driver.tails.appended_batches == RUN_BATCHES_MAX + 5
    await rig.survive_power_loss()
    assert (len(rig.read(A)), len(rig.read(B))) == (RUN_BATCHES_MAX + 3, 4)


@on_virtual_time
async def test_no_run_passes_other_work_on_its_log():
    rig, _ = await watched()
    await asyncio.gather(rig.send(A), rig.driver.call(rig.log(B).roll), rig.send(B))
    await rig.survive_power_loss()
    assert [each.base_offset for each in rig.log(B).view.segments] == [0, 1]


@on_virtual_time
async def test_a_run_that_lacks_room_is_not_written():
    rig, paths = await watched()
    rig.files.capacity += 100 - rig.files.free_bytes()
    answers = await asyncio.gather(rig.send(A), rig.send(B), return_exceptions=True)
    assert [type(each) for each in answers] == [type(None), StorageFullError]
    assert rig.segment(B) not in paths and rig.log(B).written_end == 1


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
    """Return a list that gets each job of the disk: "frame", or "thread" if it runs Python."""
    steps, hand_over = [], rig._disk.write_then_sync

    def note(job):
        steps.append("frame" if isinstance(job, WriteList) else "thread")
        hand_over(job)

    rig._disk.write_then_sync = note
    return steps


@pytest.mark.parametrize("has_followers", [False, True])
@on_virtual_time
async def test_the_loop_appends_small_batches_and_touches_no_file(has_followers):
    rig, _ = await watched()
    rig.targets[A].has_followers = has_followers
    steps, touched = note_steps(rig), []
    rig.files.before = lambda *call: touched.append(call)
    rig._disk.latency = DiskLatency(stall_ms=10)
    answers = asyncio.gather(rig.send(A), rig.send(B), rig.send(B))
    await asyncio.sleep(0.005)
    assert (touched, rig.log(B).written_end, rig.log(B).durable_end) == ([], 3, 1)
    assert rig.driver.busy_ms > 0 and not answers.done()
    await answers
    assert steps == ["frame"]
    await rig.survive_power_loss()


@on_virtual_time
async def test_a_large_batch_keeps_no_other_log_off_the_commit():
    rig, paths = await watched()
    steps = note_steps(rig)
    await asyncio.gather(rig.send(A, LARGE), rig.send(B), rig.send(B))
    assert (steps, rig.driver.tails.appended_batches) == (["thread"], 2)
    assert rig.segment(A) in paths and rig.segment(B) not in paths
    await rig.send(A)
    assert rig.driver.tails.appended_batches == 3
    await rig.survive_power_loss()


@on_virtual_time
async def test_the_journal_grows_with_its_frames():
    rig, _ = await watched()
    steps, (path,) = note_steps(rig), journal_files(rig.files)
    for _ in range(10):
        await asyncio.gather(rig.send(A, 3_000), rig.send(B, 3_000))
    assert steps == ["frame"] * 10 and rig.files.size(path) > 60_000
    await rig.survive_power_loss()
    assert (len(rig.read(A)), len(rig.read(B))) == (11, 11)


@pytest.mark.parametrize("has_followers", [False, True])
@on_virtual_time
async def test_runs_are_synced_directly_if_the_journal_cannot_grow(has_followers):
    rig, _ = await watched()
    rig.targets[A].has_followers = has_followers
    steps = note_steps(rig)
    rig.files.write_limit = lambda path, size: 0 if path.startswith("journal") else size
    await asyncio.gather(rig.send(A, 9_000), rig.send(B, 9_000))
    assert (steps, rig.driver.tails.appended_batches) == (["thread"], 0)
    rig.files.write_limit = None
    await rig.survive_power_loss()
    assert (len(rig.read(A)), len(rig.read(B))) == (2, 2)

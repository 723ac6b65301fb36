"""The task that writes recovery points, on the real writer and journal."""

import asyncio

import pytest

from logd.model.node_config import RecoveryPointSection
from logd.runtime.partitions.recovery_points import STEP_LOGS, RecoveryPoints
from logd.storage.layout import RECOVERY_POINT
from logd.testing.clock import SimClock
from tests.sim.journal.rig import A, B, Rig, on_virtual_time
from tests.sim.journal.test_journal import keys
from tests.sim.journal.test_journal_faults import damage_frame, journal_files


async def started(backlog_bytes=0, **options):
    rig = await Rig(journal_bytes=1 << 20, **options).start()
    clock = SimClock(asyncio.get_running_loop())
    points = RecoveryPoints(rig.targets.values, rig.driver, rig.ledger, rig._disk, clock)
    rig._spawn(points.run(RecoveryPointSection(backlog_bytes, 1_000)), "recovery points")
    return rig


def points_among(paths):
    return [path for path in paths if RECOVERY_POINT in path]


@pytest.mark.parametrize("syncs", [True, False])
@on_virtual_time
async def test_many_logs_with_a_trickle_get_points(syncs):
    rig = await started(64 * 1024, keys=keys(20))
    for target in rig.targets.values():
        target.sync_before_ack = syncs
    for _ in range(60):
        await rig.append(*rig.keys)
        await asyncio.sleep(0.5)
    await rig.kill()
    await rig.start()
    assert len(rig.check()) == 20 * 60
    for key in rig.keys:
        assert rig.log(key).recovery.scanned_bytes < rig.log(key).view.size_bytes / 3


@on_virtual_time
async def test_nothing_is_written_for_a_small_backlog_or_an_idle_log():
    rig = await started(16 * 1024)
    synced = rig.note_syncs()
    await rig.append(A, rounds=10)
    await asyncio.sleep(60)
    assert not points_among(synced)
    await rig.append(A, rounds=10)
    await asyncio.sleep(60)
    assert len(points_among(synced)) == 1


@on_virtual_time
async def test_a_small_segment_gets_one_point_which_keeps_its_age():
    rig = await started(1 << 30)
    synced = rig.note_syncs()
    for _ in range(2):
        await rig.append(A)
        await asyncio.sleep(700)
    assert len(points_among(synced)) == 1
    first_ms = rig.log(A).view.segments[0].first_append_ms
    await rig.kill()
    assert (await rig.start()).log(A).view.segments[0].first_append_ms == first_ms


@on_virtual_time
async def test_a_step_of_the_writer_drafts_few_points():
    rig, open_drafts = await started(keys=keys(3 * STEP_LOGS)), [0]

    def count(operation, path):
        if RECOVERY_POINT in path:
            open_drafts.append(open_drafts[-1] + (operation == "open") - (operation == "rename"))

    await rig.append(*rig.keys)
    rig.files.before = count
    await asyncio.sleep(10)
    assert (max(open_drafts), open_drafts[-1]) == (STEP_LOGS, 0)


@on_virtual_time
async def test_points_wait_for_room():
    rig = await started()
    await rig.append(A)
    await rig.let_the_ledger_follow()
    rig.files.capacity -= rig.files.free_bytes()
    await asyncio.sleep(10)
    assert rig.log(A).point.backlog and not rig.fatal
    rig.files.capacity += 1 << 20
    await asyncio.sleep(10)
    assert not rig.log(A).point.backlog


@on_virtual_time
async def test_a_failed_sync_of_a_point_stops_the_writer():
    rig = await started()
    await rig.append(A)
    rig.files.sync_fails = lambda path: RECOVERY_POINT in path
    await asyncio.sleep(10)
    assert rig.driver.failed and len(rig.fatal) == 1


@pytest.mark.parametrize("syncs", [True, False])
@pytest.mark.parametrize("change", [lambda rig: rig.truncate(A, 1), lambda rig: rig.delete(A)])
@on_virtual_time
async def test_a_log_may_change_while_its_point_is_stored(change, syncs):
    rig, drafted = await started(), asyncio.Event()
    rig.targets[A].sync_before_ack = syncs
    await rig.append(A, B, rounds=3)
    rig.files.before = lambda _, path: path.startswith(point) and drafted.set()
    point = f"{rig.directory.partition_path(A)}/{RECOVERY_POINT}"
    await drafted.wait()
    await change(rig)
    await asyncio.sleep(0.5)
    assert not rig.fatal and not rig.files.exists(point)
    await rig.survive_power_loss()


@pytest.mark.parametrize("is_damaged", [False, True])
@on_virtual_time
async def test_a_point_over_journaled_batches_counts_if_the_journal_is_intact(is_damaged):
    rig = await started()
    await rig.append(A, rounds=5)
    await asyncio.sleep(2)
    rig.files.sync_dir(rig.directory.partition_path(A))
    await rig.lose_power()
    if is_damaged:
        damage_frame(rig.files, journal_files(rig.files)[0], 2)
    report = (await rig.start()).log(A).recovery
    assert bool(report.damage) == bool(report.scanned_bytes) == is_damaged

"""Failed syncs, full disks, and a journal that is torn or damaged."""

from __future__ import annotations

import asyncio
import errno
import logging

import pytest
from logd_wire import stamp
from logd_wire.errors import (
    OutcomeUnknownError,
    StorageFailedError,
    StorageFullError,
)

from logd.storage import Ledger, Replay, read_all, remove_tree
from logd.storage.journal_format import ENTRY, encode_frame, parse_journal_name, read_frames
from logd.storage.memory_files import UNBOUNDED
from tests.sim.journal.rig import (
    LARGE,
    A,
    B,
    Rig,
    journal_files,
    on_virtual_time,
    warm,
)
from tests.sim.rot import corrupt
from tests.unit.storage.compaction_kit import batch_of
from tests.unit.storage.kit import overwrite


def frames(files, path):
    return list(read_frames(parse_journal_name(path.partition("/")[2]), read_all(files, path)))


def damage_frame(files, path, number, at=40):
    corrupt(files, path, frames(files, path)[number].position + at)


def fail_once(files, part):
    """The next sync of a file with `part` in its path fails."""

    def fails(path):
        if part in path:
            files.sync_fails = None
        return part in path

    files.sync_fails = fails


def leave_room(files, size):
    files.capacity += size - files.free_bytes()


# --- failed syncs --------------------------------------------------------------------------------


@pytest.mark.parametrize("has_followers", [False, True])
@on_virtual_time
async def test_a_frame_whose_sync_fails_acknowledges_nothing(has_followers):
    rig = await warm()
    rig.targets[A].has_followers = has_followers
    fail_once(rig.files, ".journal")
    answers = await asyncio.gather(rig.send(A), rig.send(B), return_exceptions=True)
    assert [type(answer) for answer in answers] == [OutcomeUnknownError] * 2
    assert rig.log(A).view.durable_end_offset == 1
    with pytest.raises(StorageFailedError):
        await rig.send(A)
    assert [error.errno for error in rig.fatal] == [errno.EIO]
    await rig.survive_power_loss()


async def _checkpoint(rig):
    await rig.driver.call(rig.journal.seal)
    await rig.let_the_ledger_follow()
    await rig.send(B)


@pytest.mark.parametrize(
    "sync",
    [_checkpoint, lambda rig: rig.truncate(A, 1), lambda rig: rig.send(A, LARGE)],
    ids=["checkpoint", "floor", "direct"],
)
@on_virtual_time
async def test_a_failed_sync_of_a_segment_stops_the_writer_and_the_replay_writes_again(sync):
    rig = await warm()
    fail_once(rig.files, rig.segment(A))
    with pytest.raises((StorageFailedError, OutcomeUnknownError)):
        await sync(rig)
    assert [error.errno for error in rig.fatal] == [errno.EIO]
    # The page cache still shows the bytes, and no sync would write them.
    await rig.kill()
    await rig.start()
    await rig.survive_power_loss()


@on_virtual_time
async def test_a_checkpoint_does_not_believe_the_sync_after_a_failed_one():
    rig = await warm()
    rig.checkpoints.clear()
    await rig.driver.call(rig.journal.seal)
    (spans,) = [each for each in rig.journal.sealed_spans() if each.log is rig.log(A).journaling]
    fail_once(rig.files, rig.segment(A))
    with pytest.raises(OutcomeUnknownError):
        await rig.send(A, LARGE)
    with pytest.raises(OSError, match="an earlier sync has failed"):
        spans.sync()


@on_virtual_time
async def test_a_failed_sync_in_a_replay_ends_the_start_and_keeps_the_journal():
    rig = await warm()
    await rig.lose_power()
    fail_once(rig.files, rig.segment(B))
    with pytest.raises(OSError, match="Input/output error"):
        await rig.start()
    await rig.kill()
    await rig.start()
    await rig.survive_power_loss()


# --- full disks ----------------------------------------------------------------------------------


@on_virtual_time
async def test_the_journal_leaves_the_reserve_of_the_disk_alone():
    rig = Rig()
    rig.free_bytes_min = 100_000
    await rig.start()
    await rig.let_the_ledger_follow()
    leave_room(rig.files, rig.free_bytes_min + rig.journal_bytes // 2 - 1)
    await rig.append(A, B)
    assert journal_files(rig.files) == []
    rig.files.capacity = UNBOUNDED
    await rig.append(A, B)
    assert len(journal_files(rig.files)) == 1
    await rig.survive_power_loss()


@pytest.mark.parametrize("part", ["meta.json", "journal"])
@on_virtual_time
async def test_a_round_syncs_directly_if_the_journal_meets_a_full_disk(part):
    rig = await Rig().start()
    rig.files.write_limit = lambda path, size: 0 if part in path else size
    await rig.append(A, B)
    assert Replay(rig.files, {}).frames == 0
    rig.files.write_limit = None
    await rig.append(A, B)
    assert Replay(rig.files, {}).frames == 1
    await rig.survive_power_loss()


@on_virtual_time
async def test_a_batch_that_meets_a_full_disk_does_not_come_back():
    rig = await warm()
    limits = iter([1_000, 10, 0])
    rig.files.write_limit = lambda path, size: next(limits, size)
    # These calls keep the batches from the tail, and give each a write of its own.
    rig.driver.call(lambda: None, rig.targets[A])
    first = rig.send(A)
    rig.driver.call(lambda: None, rig.targets[A])
    answers = await asyncio.gather(first, rig.send(A), return_exceptions=True)
    assert [type(answer) for answer in answers] == [type(None), StorageFullError]
    await rig.append(A)
    await rig.survive_power_loss()
    assert len(rig.read(A)) == 3


@on_virtual_time
async def test_without_room_for_its_floor_a_log_is_not_changed():
    rig = await warm()
    rig.files.write_limit = lambda path, size: 0 if path == "ledger" else size
    with pytest.raises(StorageFullError):
        await rig.driver.call(lambda: rig.log(A).truncate(0))
    rig.files.write_limit = None
    assert len(rig.read(A)) == 1
    await rig.truncate(A, 0)
    await rig.survive_power_loss()


@on_virtual_time
async def test_a_replay_without_room_says_so_and_can_be_repeated():
    rig = await warm()
    await rig.lose_power()
    rig.files.write_limit = lambda path, size: 0 if path.endswith(".log") else size
    with pytest.raises(StorageFullError, match="no space to restore") as refusal:
        await rig.start()
    assert "journal/ holds acknowledged records" in refusal.value.hint
    rig.files.write_limit = None
    await rig.survive_power_loss()


@on_virtual_time
async def test_floors_that_a_full_disk_has_left_in_the_ledger_void_no_later_frames():
    rig = await warm()
    await rig.append(A, rounds=3)
    await rig.truncate(A, 2)
    await rig.kill()
    rig.files.write_limit = lambda path, size: 0 if path == "ledger.tmp" else size
    await rig.start()
    assert Ledger.read(rig.files, "ledger").floors == {A: 4}
    await rig.append(A)
    await rig.survive_power_loss()


# --- torn and damaged ----------------------------------------------------------------------------


@pytest.mark.parametrize("kept", [0, 7, 12, 23, 24, 60, 100])
@on_virtual_time
async def test_a_torn_last_frame_is_ignored_and_is_no_certain_damage(kept, caplog):
    rig = await warm()
    promises = rig.promises.copy()
    await rig.append(A)
    await rig.lose_power()
    rig.promises = promises
    (path,) = journal_files(rig.files)
    torn = read_all(rig.files, path)[: frames(rig.files, path)[-1].position + kept]
    overwrite(rig.files, path, torn)
    await rig.start()
    rig.check()
    assert len(rig.read(A)) == 1
    assert rig.directory.doubts_all_ends
    assert not [record for record in caplog.records if record.levelno > logging.WARNING]


@pytest.mark.parametrize("at", [0, 8, 19, 20, 40, 100], ids="byte {}".format)
@on_virtual_time
async def test_a_damaged_frame_costs_nothing_while_the_segments_have_its_bytes(at, caplog):
    rig = await warm()
    await rig.append(A)
    await rig.append(B)
    await rig.append(A, size=LARGE)
    await rig.lose_power()
    (path,) = journal_files(rig.files)
    following = frames(rig.files, path)[2].position
    damage_frame(rig.files, path, 1, at)
    await rig.start()
    rig.check()
    assert f"{path}: 1 frame before byte {following} cannot be read" in caplog.text


@on_virtual_time
async def test_damage_at_the_end_of_the_older_file_is_reported(caplog):
    rig = await warm()
    rig.checkpoints.clear()
    await rig.append(A)
    await rig.driver.call(rig.journal.seal)
    await rig.append(B)
    await rig.kill()
    assert Replay(rig.files, {}).damage == []
    older, _ = journal_files(rig.files)
    damage_frame(rig.files, older, 1)
    await rig.start()
    assert f"{older}: 1 frame at its end cannot be read" in caplog.text


@pytest.mark.parametrize("witness", ["a later entry", "the ledger"])
@on_virtual_time
async def test_bytes_that_neither_frame_nor_segment_has_are_damage(witness):
    rig = await warm()
    await rig.append(A)
    await (rig.append(A) if witness == "a later entry" else rig.let_the_ledger_follow())
    end = rig.end(A)
    await rig.lose_power()
    damage_frame(rig.files, journal_files(rig.files)[0], 1)
    await rig.start()
    view = rig.log(A).view
    assert [(each.start_offset, each.end_offset) for each in view.damage] == [(1, 2)]
    assert view.written_end_offset == end
    assert len(rig.read(B)) == 1


@on_virtual_time
async def test_the_ledger_exposes_a_journal_that_is_lost():
    rig = await warm()
    await rig.lose_power()
    remove_tree(rig.files, "journal")
    await rig.start()
    assert rig.log(A).view.damage and rig.log(B).view.damage


@on_virtual_time
async def test_no_damaged_frame_brings_truncated_records_back():
    for number in range(4):
        rig = await warm()
        await rig.append(A, rounds=2)
        await rig.truncate(A, 1)
        await rig.append(B)
        rig.log(B).write_owed()
        await rig.kill()
        damage_frame(rig.files, journal_files(rig.files)[0], number)
        await rig.start()
        rig.check()


@on_virtual_time
async def test_a_record_that_imitates_a_frame_is_not_replayed():
    rig = await warm()
    batch = stamp(batch_of([(b"k", b"false")]), 0, 0)
    imitation = encode_frame(bytes(8), 2, [ENTRY.pack(*B, 0, 0, 1, len(batch)), batch])
    await rig.send(A, suffix=imitation)
    await rig.append(A)
    rig.log(A).write_owed()
    await rig.kill()
    damage_frame(rig.files, journal_files(rig.files)[0], 1, at=20)
    await rig.start()
    rig.check()


@on_virtual_time
async def test_a_replay_repairs_a_damaged_segment():
    rig = await warm()
    await rig.kill()
    corrupt(rig.files, rig.segment(A), 70)
    await rig.start()
    rig.check()


@on_virtual_time
async def test_a_replay_does_not_hide_a_missing_segment():
    rig = await warm()
    await rig.kill()
    rig.files.unlink(rig.segment(A))
    await rig.start()
    assert [each.reason for each in rig.log(A).view.damage] == [
        "the files of these offsets are missing"
    ]


@on_virtual_time
async def test_foreign_files_in_the_journal_are_not_read():
    rig = await warm()
    overwrite(rig.files, "journal/notes.txt", b"not a frame")
    await rig.survive_power_loss()

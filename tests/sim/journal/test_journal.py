"""What a round syncs, what a checkpoint does, and what a stop leaves."""

from __future__ import annotations

import asyncio

import pytest
from logd_wire.errors import (
    StorageFailedError,
)

from logd.storage import Ledger, Replay
from logd.storage.sync import STAGED_BYTES_MAX
from tests.sim.journal.rig import (
    LARGE,
    TINY,
    A,
    B,
    Rig,
    format_of,
    journal_files,
    on_virtual_time,
    warm,
)
from tests.sim.rot import corrupt


def keys(count):
    return [(A[0], partition) for partition in range(count)]


# --- what is synced ------------------------------------------------------------------------------


@pytest.mark.parametrize("count", [1, 2, 200])
@on_virtual_time
async def test_a_round_has_one_sync_however_many_logs_it_touches(count):
    rig = await warm(keys=keys(count), journal_bytes=1 << 20)
    synced = rig.note_syncs()
    await rig.append(*rig.keys, *rig.keys)
    assert synced == journal_files(rig.files) and len(synced) == 1
    await rig.survive_power_loss()


@on_virtual_time
async def test_copies_of_a_follower_share_that_sync():
    rig = await warm()
    synced = rig.note_syncs()
    await asyncio.gather(rig.copy(A), rig.send(B), rig.copy(A))
    assert not [path for path in synced if path.endswith(".log")]
    await rig.survive_power_loss()


@pytest.mark.parametrize("sizes", [[LARGE], [STAGED_BYTES_MAX // 2] * 2], ids=["one", "together"])
@on_virtual_time
async def test_large_appends_are_written_once(sizes):
    rig = await Rig(journal_bytes=1 << 20).start()
    synced = rig.note_syncs()
    await asyncio.gather(*[rig.send(A, size) for size in sizes])
    assert (synced[-1], rig.journal.sequence) == (rig.segment(A), 0)
    if len(sizes) == 1:
        assert (format_of(rig.files), journal_files(rig.files)) == (1, [])


@on_virtual_time
async def test_a_large_batch_leaves_the_small_ones_of_its_round_in_the_journal():
    rig = await warm(journal_bytes=1 << 20)
    synced = rig.note_syncs()
    await asyncio.gather(rig.send(A, LARGE), rig.send(B))
    assert sorted(synced) == [*journal_files(rig.files), rig.segment(A)]


@on_virtual_time
async def test_a_log_without_sync_before_ack_never_enters_the_journal():
    rig = await Rig().start()
    rig.targets[A].sync_before_ack = False
    await rig.append(A, B, rounds=2)
    assert [rig.log(key).view.durable_end_offset for key in (A, B)] == [0, 2]
    synced = rig.note_syncs()
    # As the timer of flush=interval does it.
    await asyncio.gather(rig.send(A), rig.driver.call(lambda: None, rig.targets[A], sync=True))
    assert rig.segment(A) in synced
    assert list(Replay(rig.files, {}).logs) == [B]
    await rig.survive_power_loss()
    assert len(rig.read(A)) == 3


@on_virtual_time
async def test_a_truncation_writes_no_floor_if_the_journal_holds_nothing_of_the_log():
    rig = await warm()
    await rig.driver.empty_journal()
    await rig.append(B)
    await rig.truncate(A, 0)
    assert Ledger.read(rig.files, "ledger").floors == {}


@on_virtual_time
async def test_a_replay_spares_the_logs_the_copy_of_their_tails():
    rig = await Rig().start()
    await rig.append(A, B, rounds=3)
    assert Ledger.peek(rig.files, "ledger").get(A, 0) == 0
    await rig.survive_power_loss()
    assert [rig.log(key).recovery.copied_bytes for key in (A, B)] == [0, 0]
    assert Ledger.peek(rig.files.synced(), "ledger") == {A: 3, B: 3}


@on_virtual_time
async def test_a_replay_never_lowers_the_ledger():
    rig = await warm()
    await rig.append(A, size=LARGE)
    await rig.let_the_ledger_follow()
    await rig.survive_power_loss()
    assert rig.ledger.ends == {A: 2, B: 1}


# --- checkpoints ---------------------------------------------------------------------------------


@on_virtual_time
async def test_a_full_journal_keeps_its_size_and_rounds_sync_directly_until_the_checkpoint():
    rig = await warm(journal_bytes=TINY)
    rig.checkpoints.clear()
    await rig.append(A, rounds=8)
    synced = rig.note_syncs()
    await rig.append(A)
    assert rig.segment(A) in synced and not set(synced) & set(journal_files(rig.files))
    sizes = [rig.files.size(path) for path in journal_files(rig.files)]
    assert len(sizes) == 2 and sum(sizes) <= TINY

    rig.checkpoints.set()
    await rig.let_the_ledger_follow()
    assert len(journal_files(rig.files)) == 1
    rig.checkpoints.clear()
    synced.clear()
    await rig.append(A)
    assert set(synced) == set(journal_files(rig.files)[-1:])
    await rig.survive_power_loss()


@on_virtual_time
async def test_a_round_that_no_file_has_room_for_syncs_directly():
    rig = await Rig(journal_bytes=TINY).start()
    await rig.append(A, size=TINY // 2, rounds=2)
    assert rig.journal.sequence == 0
    await rig.survive_power_loss()


@on_virtual_time
async def test_emptying_the_journal_covers_the_appends_of_the_same_round():
    rig = await Rig().start()
    sent = rig.send(A)
    await rig.driver.empty_journal()
    await sent
    assert journal_files(rig.files.synced()) == []
    await rig.survive_power_loss()


@on_virtual_time
async def test_a_checkpoint_passes_over_files_that_are_gone_and_reaches_closed_logs():
    rig = await warm()
    await rig.driver.call(lambda: rig.log(B).close(clean=False))
    await rig.expire(A)
    await rig.driver.empty_journal()
    assert rig.fatal == []
    await rig.survive_power_loss()


@on_virtual_time
async def test_more_logs_than_open_files():
    rig = await warm(keys=keys(30), open_max=8, journal_bytes=16 * TINY)
    await rig.append(*rig.keys, rounds=5)
    assert sum(len(rig.log(key)._context.handles) for key in rig.keys) <= 8
    await rig.driver.empty_journal()
    assert rig.fatal == []
    await rig.survive_power_loss()


@on_virtual_time
async def test_a_write_error_that_was_forgotten_with_a_closed_file_is_a_failed_sync():
    rig = await warm(keys=keys(30), open_max=8, journal_bytes=1 << 20)
    await rig.append(*rig.keys)
    # The first logs keep their files open.
    path = rig.segment(rig.keys[10])
    corrupt(rig.files, path, rig.files.size(path) - 1)
    with pytest.raises(StorageFailedError, match="journaled batches did not reach it"):
        await rig.driver.empty_journal()
    await rig.survive_power_loss()


# --- rollback ------------------------------------------------------------------------------------


@on_virtual_time
async def test_a_clean_stop_leaves_format_1_and_a_crash_format_2():
    rig = await warm()
    await rig.truncate(A, 0)
    await rig.append(A)
    crashed = rig.files.synced()
    assert format_of(crashed) == 2 and Ledger.read(crashed, "ledger").floors == {A: 1}

    await rig.stop()
    stopped = rig.files.synced()
    assert format_of(stopped) == 1 and not stopped.exists("journal")
    ledger = Ledger.read(stopped, "ledger")
    assert (ledger.ends, ledger.floors) == ({A: 1, B: 1}, {})
    await rig.survive_power_loss()
    assert rig.directory.was_clean


@on_virtual_time
async def test_format_1_is_written_only_once_the_removal_of_the_journal_is_durable():
    rig, journal_was_durable = await warm(), []

    def note(operation, path):
        if (operation, path) == ("rename", "meta.json.tmp"):
            journal_was_durable.append(rig.files.synced().exists("journal"))

    rig.files.before = note
    await rig.stop()
    assert journal_was_durable == [False]

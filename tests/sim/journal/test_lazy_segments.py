"""While a tail owes batches to its segment, nothing loses them and everything sees them."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from pathlib import Path

import pytest
from logd_wire import read_header
from logd_wire.errors import OutcomeUnknownError, StorageFullError
from logd_wire.limits import KIB, MIB

from logd.storage import MemoryFiles, read_all
from logd.storage.inspect import verify_directory
from logd.storage.memory_files import MemoryFile
from tests.sim.journal.rig import LARGE, LOG_CONFIG, A, B, Rig, journal_files, on_virtual_time
from tests.support.driver_bench import append
from tests.support.needs import compiled_only
from tests.unit.storage.compaction_kit import batch_of

pytestmark = compiled_only

#: Longer than a tail keeps anything.
IDLE_S = 5


async def owing():
    """A rig whose logs have four records each, of which their files have the first."""
    rig = await Rig(journal_bytes=MIB).start()
    await rig.append(A, B, rounds=4)
    assert owed(rig, A) == 3 * rig.files.size(rig.segment(A))
    return rig


def owed(rig, key):
    return rig.log(key).view.size_bytes - rig.files.size(rig.segment(key))


def refuse_segments(rig):
    """The disk reports room, and has none for a segment."""
    rig.files.write_limit = lambda path, size: 0 if path.endswith(".log") else size


def copy_out(files, folder, target: Path):
    for entry in files.list_dir(folder):
        path = f"{folder}/{entry.name}".lstrip("/")
        if entry.is_dir:
            (target / path).mkdir()
            copy_out(files, path, target)
        else:
            (target / path).write_bytes(read_all(files, path))


@pytest.mark.parametrize("ledger_knows", [False, True])
@pytest.mark.parametrize("end", [Rig.kill, Rig.lose_power])
@on_virtual_time
async def test_a_start_restores_what_tails_owed(end, ledger_knows):
    rig = await owing()
    await asyncio.sleep(0.08 * ledger_knows)
    assert owed(rig, A) and (rig.ledger.ends.get(A) == 4) is ledger_knows
    await end(rig)
    await rig.start()
    assert len(rig.check()) == 8


@on_virtual_time
async def test_a_clean_stop_leaves_complete_segments():
    rig = await owing()
    size = rig.log(A).view.size_bytes
    await rig.stop()
    assert (rig.files.synced().size(rig.segment(A)), journal_files(rig.files)) == (size, [])


@on_virtual_time
async def test_a_checkpoint_writes_what_tails_owe():
    rig = await owing()
    await rig.driver.empty_journal()
    assert not journal_files(rig.files)
    await rig.lose_power()
    assert rig.files.size(rig.segment(A)) == rig.log(A).view.size_bytes, "acknowledged and lost"
    await rig.start()
    rig.check()


@pytest.mark.parametrize(
    ("work", "offsets"),
    [
        (lambda rig: rig.roll(A), [0, 1, 2, 3, 4]),
        (lambda rig: rig.send(A, LARGE), [0, 1, 2, 3, 4, 5]),
        (lambda rig: rig.truncate(A, 2), [0, 1, 2]),
        (lambda rig: rig.trim(A, 2), [2, 3, 4]),
        (lambda rig: rig.compact(A), [3, 4]),
        (lambda rig: rig.expire(A), [4]),
        (lambda rig: rig.delete(A), [0]),
    ],
    ids=["roll", "large", "truncate", "trim", "compact", "expire", "delete"],
)
@pytest.mark.parametrize("rest_s", [0, IDLE_S])
@on_virtual_time
async def test_work_on_a_log_includes_what_its_tail_owes(work, offsets, rest_s):
    rig = await owing()
    await work(rig)
    await rig.send(A)
    await asyncio.sleep(rest_s)
    before = rig.check()
    assert list(rig.read(A)) == offsets
    await rig.survive_power_loss()
    assert rig.check() == before


@on_virtual_time
async def test_verify_counts_what_only_the_journal_has(tmp_path):
    rig = await owing()
    await rig.kill()
    copy_out(rig.files, "", tmp_path)
    report = verify_directory(tmp_path)
    assert report.ok and [each.end_offset for each in report.partitions] == [4, 4]


@on_virtual_time
async def test_scrubbing_takes_owed_batches_for_intact():
    rig = await owing()
    view = rig.log(A).view
    for offset in range(4):
        assert view.read_stored(offset, 4, MIB).next_offset == 4
    assert owed(rig, A) and not view.damage


@on_virtual_time
async def test_a_search_by_time_finds_owed_batches():
    rig = await owing()
    for time_ms in (5_000, 7_000, 6_000):
        batch = batch_of([(b"k", b"v")], timestamp=time_ms)
        await append(rig.driver, rig.targets[A], batch, read_header(batch))
    view = rig.log(A).view
    assert view.offset_for_time(4_000, 7) == (4, 5_000)
    assert view.offset_for_time(5_001, 7) == view.offset_of_max_time(7) == (5, 7_000)
    assert owed(rig, A)


@on_virtual_time
async def test_a_batch_without_a_sync_is_in_its_file_when_it_is_acknowledged():
    rig = await owing()
    rig.targets[A].sync_before_ack = False
    before = rig.driver.tails.appended_batches
    for _ in range(3):
        await rig.send(A)
        assert not owed(rig, A)
    assert rig.driver.tails.appended_batches > before
    await rig.kill()
    await rig.start()
    assert len(rig.read(A)) == 7


@on_virtual_time
async def test_a_batch_without_a_sync_is_not_acknowledged_while_its_file_lacks_it():
    rig = await owing()
    rig.targets[A].sync_before_ack = False
    await rig.append(A, rounds=2)
    refuse_segments(rig)
    with pytest.raises(OutcomeUnknownError):
        await rig.send(A)
    assert not rig.fatal


@on_virtual_time
async def test_the_journal_stays_until_a_full_disk_takes_what_is_owed():
    rig = await owing()
    refuse_segments(rig)
    with pytest.raises(StorageFullError):
        await rig.driver.empty_journal()
    await asyncio.sleep(IDLE_S)
    assert owed(rig, A) and journal_files(rig.files) and len(rig.check()) == 8
    with pytest.raises(StorageFullError):
        await rig.send(A, LARGE)
    rig.files.write_limit = None
    await asyncio.sleep(IDLE_S)
    assert not (owed(rig, A) or journal_files(rig.files) or rig.fatal)
    await rig.survive_power_loss()


@on_virtual_time
async def test_one_budget_bounds_all_tails_and_an_idle_node_frees_it():
    keys = [(bytes([number + 1]) * 16, 0) for number in range(20)]
    rig = await Rig(keys=keys, journal_bytes=4 * MIB).start()
    tails, used = rig.driver.tails, []
    tails.memory_bytes_max = 64 * KIB
    for _ in range(20):
        await rig.append(*keys, size=1_000)
        used.append(tails.memory_bytes)
    assert 48 * KIB < max(used) <= 64 * KIB
    await asyncio.sleep(IDLE_S)
    assert (tails.memory_bytes, tails.owed_bytes) == (0, 0)
    await rig.survive_power_loss()
    assert len(rig.check()) == 400


@on_virtual_time
async def test_a_busy_tail_writes_steadily_and_reuses_its_memory(monkeypatch):
    started, most_owed = [], 0
    monkeypatch.setattr("logd.runtime.writer.tail_writer.LOOK_MS", 3_000_000)
    config = replace(LOG_CONFIG, segment_bytes=64 * MIB)
    monkeypatch.setattr("tests.sim.journal.rig.LOG_CONFIG", config)
    monkeypatch.setattr(MemoryFile, "start_writeback", lambda _, *block: started.append(block))
    rig = await Rig(journal_bytes=64 * MIB).start()
    await rig.append(B, rounds=2)
    for _ in range(340):
        await rig.append(A, size=30_000)
        most_owed = max(most_owed, owed(rig, A))
    assert most_owed < MIB and owed(rig, B), "only the busy log is written early"
    assert 2 * MIB < rig.driver.tails.memory_bytes < 7 * MIB
    assert started[0] == (0, 512 * KIB) and sum(size for _, size in started) > 8 * MIB
    assert len(rig.check()) == 342


@on_virtual_time
async def test_the_journal_takes_an_eighth_of_a_small_disk_at_most(monkeypatch):
    # Both this size and the disk are scaled down.
    monkeypatch.setattr("logd.storage.journal._SMALL_FILE_BYTES", 64 * KIB)
    rig, sizes = await Rig(MemoryFiles(capacity=4 * MIB), journal_bytes=128 * MIB).start(), []
    for _ in range(150):
        await rig.append(A, B, size=8_000)
        sizes.append(sum(map(rig.files.size, journal_files(rig.files))))
    assert max(sizes) <= 4 * MIB // 8 and rig.driver.tails.appended_batches > 250
    await rig.survive_power_loss()

"""What opening a log reads after a crash, and when it may believe a recovery point."""

import random
import struct
from array import array
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st
from logd_wire.errors import DataLossError

from logd.storage import MemoryFiles, RealFiles
from logd.storage.columns import pack_rows, unpack_rows
from logd.storage.dump import dump_file
from logd.storage.layout import RECOVERY_POINT
from tests.unit.storage import kit
from tests.unit.storage.kit import (
    DIRECTORY,
    NOW_MS,
    append,
    content_of,
    flip,
    make_batch,
    overwrite,
    path_of,
    read_from,
    sync,
    write_point,
)
from tests.unit.storage.transaction_kit import committed, end, send

CONFIG = replace(kit.CONFIG, segment_bytes=1 << 20)
POINT = f"{DIRECTORY}/{RECOVERY_POINT}"
SIZE = len(make_batch())


def grow(log, count, producer_id=7, leader_epoch=0):
    """Each batch has its offset as its sequence."""
    for at in range(log.written_end, log.written_end + count):
        batch = make_batch(timestamp=at, producer=(producer_id, 0, at))
        append(log, batch, leader_epoch=leader_epoch)
    sync(log)


def with_point(count=50):
    files = MemoryFiles()
    log = kit.create(files, CONFIG)
    grow(log, count)
    write_point(log)
    return files, log


def killed(files, durable_end, **options):
    files.kill()
    return kit.reopen(files, durable_end=durable_end, config=CONFIG, **options)


def state_of(log):
    return log.view.segments[-1].encode_sidecars(0), log.producers()


@pytest.mark.parametrize("behind", [0, 1, 700])
def test_only_what_lies_behind_the_point_is_scanned(behind):
    files, log = with_point()
    grow(log, behind // 2)
    grow(log, behind - behind // 2, producer_id=8, leader_epoch=1)
    for _ in range(2):
        again = killed(files, 50 + behind)
        assert again.recovery.scanned_bytes == behind * SIZE
        assert state_of(again) == state_of(log)
        assert again.point.backlog == log.point.backlog


def test_a_clean_stop_serves_as_a_point_for_later_crashes():
    files, log = with_point()
    grow(log, 10)
    log.close(clean=True)
    grow(killed(files, 60, clean=True), 3)
    for _ in range(2):
        assert killed(files, 63).recovery.scanned_bytes == 3 * SIZE


def test_a_clean_stop_after_a_resumed_start_is_clean():
    files, _ = with_point()
    killed(files, 50).close(clean=True)
    assert killed(files, 50, clean=True).recovery.clean


def test_a_log_that_rolled_while_idle_is_not_scanned():
    files, log = with_point()
    grow(log, 10)
    log.roll()
    assert not files.exists(POINT)
    assert killed(files, 60).recovery.scanned_bytes == 0


def test_the_segment_that_a_torn_tail_has_sealed_is_not_scanned_again():
    files, log = with_point()
    grow(log, 4)
    overwrite(files, path_of(0), content_of(files, path_of(0))[:-1])
    assert killed(files, 51).written_end == 53
    log = killed(files, 53)
    assert log.recovery.scanned_bytes == 2 * SIZE
    assert append(log, make_batch(producer=(7, 0, 45))).base_offset == 45


def test_append_times_below_the_point_survive():
    files, _ = with_point()
    assert killed(files, 50, now_ms=2 * NOW_MS).view.segments[0].last_append_ms == NOW_MS


def test_aborted_and_open_transactions_survive():
    files = MemoryFiles()
    log = kit.create(files, CONFIG)
    send(log, 1)
    end(log, 1, commit=False)
    send(log, 2, (b"open", b"v"))
    sync(log)
    write_point(log)
    log = killed(files, 3)
    assert (log.recovery.scanned_bytes, log.stable_end(3)) == (0, 2)
    end(log, 2, commit=True)
    assert committed(log.view, 0, 4) == [(2, b"open", b"v")]


@pytest.mark.parametrize("by_crash", [False, True])
@pytest.mark.parametrize("seed", range(4))
def test_a_point_does_not_outlive_its_batches(by_crash, seed):
    """The log grows back to the same size, and to the same first and last batch."""
    files, log = with_point()
    files.sync_dir(DIRECTORY)
    if by_crash:
        overwrite(files, path_of(0), content_of(files, path_of(0))[: 40 * SIZE])
        log = killed(files, 40)
    else:
        log.truncate(40)
    grow(log, 9, producer_id=8)
    last = kit.stamp(make_batch(timestamp=49, producer=(7, 0, 49)), 49, 0)
    log.append_stored(last, kit.read_header(last), append_ms=NOW_MS)
    sync(log)
    files.crash(random.Random(seed))
    assert state_of(killed(files, 50)) == state_of(log)


def test_a_point_beyond_the_ledger_is_not_believed():
    files, _ = with_point()
    assert killed(files, 49).recovery.copied_bytes == SIZE


def test_a_truncation_reads_from_the_point_and_keeps_it():
    files, log = with_point()
    grow(log, 5)
    expected = state_of(log)
    grow(log, 5)
    overwrite(files, path_of(0), flip(content_of(files, path_of(0)), 20 * SIZE - 1))
    log.truncate(55)
    assert not log.view.damage, "a scan from the start would have met it"
    assert state_of(log) == expected
    assert killed(files, 55).recovery.scanned_bytes == 5 * SIZE


@pytest.mark.parametrize("change", [lambda log: log.truncate(52), lambda log: log.roll()])
def test_a_draft_that_a_change_has_overtaken_is_dropped(change):
    files, log = with_point()
    grow(log, 5)
    draft = log.draft_point(1 << 20)
    draft.store()
    change(log)
    log.point.install(draft, 55)
    assert not files.exists(POINT + ".tmp")
    assert not files.exists(POINT) or content_of(files, POINT) != draft.data


def test_a_full_disk_keeps_the_old_point():
    files, log = with_point()
    grow(log, 5)
    assert log.draft_point(100) is None
    files.capacity -= files.free_bytes() - 100
    write_point(log)
    assert files.free_bytes() == 100 and not log.failed
    assert killed(files, 55).recovery.scanned_bytes == 5 * SIZE


@pytest.mark.parametrize("seed", range(8))
def test_a_power_loss_leaves_the_old_point_or_the_new(seed):
    files, log = with_point()
    files.sync_dir(DIRECTORY)
    grow(log, 5)
    write_point(log)
    files.crash(random.Random(seed))
    assert killed(files, 55).recovery.scanned_bytes in (0, 5 * SIZE)


def test_a_damaged_point_costs_only_a_scan():
    files, log = with_point(5)
    good = content_of(files, POINT)
    for at in range(len(good)):
        for bad in (flip(good, at), good[:at]):
            overwrite(files, POINT, bad)
            assert state_of(killed(files, 5)) == state_of(log)


def test_damage_below_the_point_is_not_served_and_a_scrub_finds_it():
    files, _ = with_point()
    overwrite(files, path_of(0), flip(content_of(files, path_of(0)), 20 * SIZE - 1))
    with pytest.raises(DataLossError):
        read_from(killed(files, 50).view, 0)
    log = killed(files, 50)
    assert log.view.read_stored(19, 50, 1 << 20) == (b"", 20)
    assert [one[:2] for one in log.view.damage] == [(19, 20)]
    assert log.draft_point(1 << 20) is None


@pytest.mark.parametrize("spoil", [lambda data: data[:-1], lambda data: flip(data, len(data) - 1)])
def test_a_start_finds_a_damaged_end_below_the_point(spoil):
    files, _ = with_point()
    overwrite(files, path_of(0), spoil(content_of(files, path_of(0))))
    assert [one[:2] for one in killed(files, 50).recovery.damage] == [(49, 50)]


def test_earlier_releases_take_the_point_for_a_leftover():
    assert RECOVERY_POINT.endswith((".copy", ".tmp", ".cleaned"))


def test_a_dump_shows_how_far_the_point_reaches(tmp_path):
    log = kit.create(RealFiles(tmp_path), CONFIG)
    grow(log, 5)
    write_point(log)
    assert [entry.fields["next_offset"] for entry in dump_file(tmp_path / POINT)] == [5]


@given(st.lists(st.tuples(st.integers(-(2**63), 2**63 - 1), st.integers(0, 2**32 - 1))))
def test_columns_are_packed_as_struct_packs_rows(rows):
    columns = [array(code, [row[at] for row in rows]) for at, code in enumerate("qI")]
    data = b"".join(struct.pack(">qI", *row) for row in rows)
    assert pack_rows(*columns) == data
    assert unpack_rows(data, "qI") == columns

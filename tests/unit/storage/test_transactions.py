"""Transactions in one log: what it refuses, what takes them away, and its files."""

from __future__ import annotations

from dataclasses import replace

import pytest
from logd_wire import read_header
from logd_wire.control import MarkerRecord, read_marker
from logd_wire.errors import FencedError, OutOfOrderSequenceError, TransactionStateError

from logd.storage import MemoryFiles, Moment, RealFiles, Verdict
from logd.storage.aborted import ABORTED_MAGIC, AbortedIndex
from logd.storage.dump import dump_file
from logd.storage.inspect import verify_directory
from logd.storage.open_transactions import NOTES_KEPT, OpenTransactions
from logd.storage.sidecar import encode_sidecar, identity_of, version_of
from tests.unit.storage.compaction_kit import (
    COMPACT,
    HOUR_MS,
    A,
    B,
    clean,
    clean_once,
    install,
    names,
    plan_of,
    put,
    roll,
)
from tests.unit.storage.kit import (
    CONFIG,
    DIRECTORY,
    NOW_MS,
    append,
    content_of,
    create,
    flip,
    make_batch,
    overwrite,
    path_of,
    read_from,
    reopen,
    sync,
)
from tests.unit.storage.transaction_kit import committed, end, send

LATER_MS = NOW_MS + 2 * HOUR_MS


def marker_at(log, offset):
    batch = read_from(log.view, offset)[0].data
    return read_marker(batch, 0, read_header(batch))


def transactional_offsets(log):
    stored = read_from(log.view, log.start_offset)
    return [each.base_offset for each in stored if read_header(each.data).is_transactional]


def with_one_abort(files):
    """A sealed segment with an abort, and an active one with an open transaction."""
    log = create(files)
    send(log, 1)
    end(log, 1, commit=False)
    roll(log)
    send(log, 2)
    log.close(clean=True)


def test_a_marker_says_where_its_transaction_began_and_what_is_still_open():
    log = create()
    assert (send(log, 1), send(log, 2)) == (0, 1)
    assert marker_at(log, end(log, 1, commit=True)) == MarkerRecord(True, 0, 0, 1)
    assert marker_at(log, end(log, 2, commit=False)) == MarkerRecord(False, 0, 1, 4)
    assert [log.stable_end(mark) for mark in range(5)] == [0, 0, 0, 1, 4]
    assert log.view.offset_for_time(-1, 4) == (0, 1000)


def test_a_marker_without_a_transaction_changes_nothing_but_a_known_epoch():
    log = create()
    send(log, 1)
    end(log, 1, commit=True)
    end(log, 1, commit=False, epoch=5)
    end(log, 1, commit=False, epoch=2)
    end(log, 9, commit=False)
    assert not log.view.has_aborted
    assert log.stable_end(5) == 5
    assert log.producers() == [(1, 5, -1, NOW_MS, -1)]
    epochs = {each.producer_id: each.epoch for each in log.producers()}
    assert epochs[1] == 5 and 9 not in epochs


def test_a_raised_epoch_fences_late_batches_and_begins_at_sequence_0():
    files = MemoryFiles()
    log = create(files)
    send(log, 1)
    end(log, 1, commit=False)
    log.close(clean=True)
    log = reopen(files, durable_end=2, clean=True)
    with pytest.raises(FencedError):
        send(log, 1, sequence=1)
    with pytest.raises(OutOfOrderSequenceError):
        send(log, 1, epoch=1, sequence=1)
    assert send(log, 1, epoch=1) == 2


def test_nothing_foreign_joins_or_ends_an_open_transaction():
    log = create()
    send(log, 1, epoch=3)
    with pytest.raises(TransactionStateError, match="open since offset 0"):
        send(log, 1, epoch=4)
    with pytest.raises(TransactionStateError):
        append(log, make_batch(producer=(1, 3, 1)))
    with pytest.raises(FencedError):
        end(log, 1, commit=True, epoch=2)
    assert log.transactions.get(1) == (1, 3, 0, NOW_MS)
    assert log.written_end == 1


def test_an_id_with_an_open_transaction_is_not_forgotten():
    log = create(config=replace(CONFIG, producer_ids_max=1))
    send(log, 1)
    for producer_id in (2, 3):
        append(log, make_batch(producer=(producer_id, 0, 0)))
    assert [(each.producer_id, each.open_from) for each in log.producers()] == [(1, 0), (3, -1)]
    assert send(log, 1) == 0, "a duplicate"
    end(log, 1, commit=True)
    assert len(log.producer_state) == 1


def test_a_high_watermark_far_behind_has_no_stable_end_rather_than_a_wrong_one():
    transactions, header = OpenTransactions(), read_header(make_batch(producer=(1, 0, 0)))
    offsets = range(4 * NOTES_KEPT + 2)
    for offset in offsets[::2]:
        transactions.add_batch(header, offset, NOW_MS)
        transactions.add_marker(1, offset + 1)
    assert [transactions.stable_end(mark) for mark in offsets] == [
        None if mark < 2 * NOTES_KEPT else mark - mark % 2 for mark in offsets
    ]


def test_after_a_start_the_stable_end_waits_for_the_last_marker_only():
    files = MemoryFiles()
    with_one_abort(files)
    log = reopen(files, durable_end=3, clean=True)
    assert log.recovery.clean
    assert [log.stable_end(mark) for mark in range(4)] == [None, None, 2, 2]


def test_what_a_trim_leaves_of_a_transaction_begins_at_the_start():
    files = MemoryFiles()
    log = create(files)
    send(log, 1, (A, b"1"), (A, b"2"))
    send(log, 2)
    put(log, (B, b"1"))
    end(log, 2, commit=True)
    sync(log)
    log.trim(1)
    assert log.stable_end(5) == 1
    log.trim(2)
    assert (log.stable_end(4), log.stable_end(5)) == (2, 5), "nothing is left of it"
    files.kill()
    log = reopen(files, durable_end=5)
    assert log.stable_end(5) == 5
    assert send(log, 1, sequence=2) == 5
    assert log.stable_end(6) == 5
    end(log, 1, commit=False)
    assert log.view.aborted(2, 7) == [(1, 0, 6)]


def test_retention_deletes_open_transactions_and_the_entries_of_aborted_ones():
    files = MemoryFiles()
    with_one_abort(files)
    log = reopen(files, durable_end=3, clean=True, config=replace(CONFIG, retention_ms=1))
    before = log.view
    assert len(log.enforce_retention(LATER_MS, 3)) == 2
    assert log.stable_end(3) == 3
    assert not log.view.has_aborted and before.aborted(0, 2) == [(1, 0, 1)]
    assert not [name for name in names(files) if name.endswith(".aborted")]


def test_compaction_waits_for_an_open_transaction_and_ignores_it_once_aborted():
    files = MemoryFiles()
    log = create(files, COMPACT)
    put(log, (A, b"kept"))
    send(log, 1, (A, b"aborted"))
    roll(log)
    assert log.cleaning.status(Moment(NOW_MS), 2).verdict is Verdict.OPEN_TRANSACTION
    assert plan_of(log) is None
    end(log, 1, commit=False)
    sync(log)
    assert plan_of(log, limit=2) is None, "the marker is not committed"
    clean_once(files, log)
    assert committed(log.view, 0, 3) == [(0, A, b"kept")]
    assert transactional_offsets(log) == [2]


def test_a_marker_goes_as_a_tombstone_does_and_takes_its_entry_along():
    files = MemoryFiles()
    log = create(files, COMPACT)
    send(log, 1, (A, b"aborted"))
    end(log, 1, commit=False)
    send(log, 1, (B, b"committed"), epoch=1)
    end(log, 1, commit=True, epoch=2)
    put(log, (A, b"1"))
    roll(log)
    before = log.view
    clean_once(files, log)
    assert transactional_offsets(log) == [1, 3]
    assert log.view.aborted(0, 4) == [(1, 0, 1)]
    assert plan_of(log, now_ms=NOW_MS + HOUR_MS - 1) is None
    assert install(log, clean(files, plan_of(log, now_ms=LATER_MS, replicated_end=3, tag="u")))
    assert transactional_offsets(log) == [3]
    assert log.cleaning.state.forgotten_end == 2
    assert not log.view.has_aborted
    for view in (before, log.view):
        assert committed(view, 0, 4) == [(2, B, b"committed")]


def test_a_marker_outlasts_the_pass_that_meets_its_batches():
    """A follower copies the batch before its leader's pass, and the marker after it."""
    files, own_files = MemoryFiles(), MemoryFiles()
    leader, follower = create(files, COMPACT), create(own_files, COMPACT)
    send(leader, 1)
    end(leader, 1, commit=False)
    roll(leader)
    batch = read_from(leader.view, 0)[0].data
    clean_once(files, leader)
    for data in (batch, read_from(leader.view, 1)[0].data):
        follower.append_stored(data, read_header(data), append_ms=NOW_MS)
    put(follower, (A, b"1"))
    roll(follower)
    clean_once(own_files, follower, now_ms=LATER_MS)
    assert transactional_offsets(follower) == [1]


def test_a_snapshot_does_not_reopen_a_transaction_whose_marker_is_gone():
    files = MemoryFiles()
    log = create(files, replace(COMPACT, segment_bytes=120))
    send(log, 1)
    end(log, 1, commit=True)
    put(log, (A, b"1"))
    roll(log)
    clean_once(files, log)
    clean_once(files, log, now_ms=LATER_MS, tag="u")
    assert transactional_offsets(log) == [] and files.exists(path_of(1))
    files.kill()
    assert reopen(files, durable_end=3).transactions.all() == []


@pytest.mark.parametrize("is_clean", [False, True])
@pytest.mark.parametrize("suffix", [".aborted", ".digest"])
def test_a_damaged_file_is_made_anew_before_the_first_read(suffix, is_clean):
    files = MemoryFiles()
    with_one_abort(files)
    intact = content_of(files, path_of(0, ".aborted"))
    overwrite(files, path_of(0, suffix), flip(content_of(files, path_of(0, suffix)), 45))
    assert reopen(files, durable_end=3, clean=is_clean).view.aborted(0, 2) == [(1, 0, 1)]
    assert content_of(files, path_of(0, ".aborted")) == intact


def test_files_have_version_2_only_where_they_speak_of_transactions():
    def versions():
        found = (name for name in names(files) if name.endswith((".digest", ".producers")))
        return {
            name.lstrip("0"): version_of(content_of(files, f"{DIRECTORY}/{name}")) for name in found
        }

    files = MemoryFiles()
    log = create(files)
    append(log, make_batch(producer=(7, 0, 0)))
    roll(log)
    assert versions() == {".digest": 1, "1.producers": 1}
    assert not [name for name in names(files) if name.endswith(".aborted")]
    for producer_id in (1, 2):
        send(log, producer_id)
        end(log, producer_id, commit=producer_id == 1)
        roll(log)
    assert {name for name, version in versions().items() if version == 2} == {
        "3.producers",
        "3.digest",
        "5.producers",
    }


def test_dump_shows_markers_entries_and_open_transactions(tmp_path):
    def fields(base, suffix, **options):
        return [each.fields for each in dump_file(tmp_path / path_of(base, suffix), **options)]

    with_one_abort(RealFiles(tmp_path))
    batch, marker = fields(0, ".log")
    assert fields(0, ".log", verify=True) == [batch, marker]
    assert batch["transactional"] and "marker" not in batch
    assert (marker["marker"], marker["first_offset"], marker["stable_end"]) == ("abort", 0, 2)
    assert fields(0, ".aborted") == [
        {"producer_id": 1, "first_offset": 0, "marker_offset": 1, "stable_end": 2}
    ]
    assert fields(0, ".digest")[0]["aborted_transactions"] == 1
    assert [each.get("open_from") for each in fields(3, ".producers")] == [None, 2]


def test_verify_compares_the_entries_with_the_markers(tmp_path):
    with_one_abort(RealFiles(tmp_path))
    (report,) = verify_directory(tmp_path / DIRECTORY).partitions
    assert report.problems == report.notes == []
    wrong, path = AbortedIndex(), tmp_path / path_of(0, ".aborted")
    wrong.add(9, 0, 1, 2)
    frame = {"base_offset": 0, "covered": (tmp_path / path_of(0)).stat().st_size}
    path.write_bytes(
        encode_sidecar(ABORTED_MAGIC, wrong.encode(), identity=identity_of(DIRECTORY), **frame)
    )
    (report,) = verify_directory(tmp_path / DIRECTORY).partitions
    assert "does not name the transactions" in report.problems[0]
    path.unlink()
    (report,) = verify_directory(tmp_path / DIRECTORY).partitions
    assert not report.problems and ".aborted" in report.notes[0]

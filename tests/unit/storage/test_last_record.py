"""Compaction keeps the tombstone or marker that ends a log, until a record follows it."""

import pytest
from logd_wire import iter_keys

from logd.storage import MemoryFiles, Moment, Verdict
from tests.unit.storage.compaction_kit import COMPACT, HOUR_MS, A, B, C, clean_once, put, roll
from tests.unit.storage.kit import NOW_MS, create, read_from, reopen, sync
from tests.unit.storage.transaction_kit import end, send

LATER_MS = NOW_MS + 1000 * HOUR_MS

pytestmark = pytest.mark.parametrize("ending", ["tombstone", "commit", "abort"])


def offsets(log):
    return [offset for stored in read_from(log.view, 0) for offset, _, _ in iter_keys(stored.data)]


def idle_log(files, ending):
    """A value, a tombstone and the ending, compacted before their horizon and after it."""
    log = create(files, COMPACT)
    put(log, (A, b"1"))
    if ending == "tombstone":
        put(log, (B, None), (C, None))
    else:
        send(log, 1, (B, None))
        end(log, 1, commit=ending == "commit")
    roll(log)
    clean_once(files, log)
    clean_once(files, log, now_ms=NOW_MS + HOUR_MS, tag="u")
    return log


def test_only_the_last_one_stays_and_no_pass_is_due_for_it(ending):
    log = idle_log(MemoryFiles(), ending)
    assert offsets(log) == [0, 2]
    status = log.cleaning.status(Moment(LATER_MS), 3)
    assert (status.verdict, status.next_ms) == (Verdict.CLEAN, None)


def test_it_goes_once_a_committed_record_follows_also_after_a_restart(ending):
    files = MemoryFiles()
    log = idle_log(files, ending)
    put(log, (B, b"2"))
    sync(log)
    files.kill()
    log = reopen(files, durable_end=4)
    log.reconfigure(COMPACT)
    assert not log.cleaning.status(Moment(LATER_MS), 3).verdict.is_due
    assert log.cleaning.status(Moment(LATER_MS), 4).verdict is Verdict.TOMBSTONES
    clean_once(files, log, now_ms=LATER_MS, tag="v")
    assert offsets(log) == [0, 3]
    assert not log.cleaning.status(Moment(2 * LATER_MS), 4).verdict.is_due


def test_it_stays_before_an_open_transaction(ending):
    files = MemoryFiles()
    log = idle_log(files, ending)
    send(log, 2)
    roll(log)
    assert clean_once(files, log, now_ms=LATER_MS, tag="v") is None
    assert offsets(log) == [0, 2, 3]

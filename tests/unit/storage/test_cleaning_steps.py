"""A pass in steps: crashes, trims and truncations between and in them, and the room it takes."""

import random
from dataclasses import replace
from itertools import count

import pytest

from logd.storage import MemoryFiles, Moment, Verdict, create_log
from logd.storage.cleaner import CleaningError, CleaningPass, CleaningStep, NoRoomError
from tests.unit.storage.compaction_kit import (
    COMPACT,
    HOUR_MS,
    A,
    B,
    C,
    D,
    clean_once,
    filled_log,
    names,
    plan_of,
    put,
    roll,
    rows,
    steps_of,
)
from tests.unit.storage.kit import DIRECTORY, NOW_MS, path_of, reopen
from tests.unit.storage.test_cleaning_crash import Countdown, Crash, end
from tests.unit.storage.transaction_kit import committed, send
from tests.unit.storage.transaction_kit import end as mark

#: Two such records do not fit one segment.
LARGE = b"x" * 300
PROGRESS = f"{DIRECTORY}/progress.cleaned"


def twice(files, keys=6):
    """Each key twice, and each record in a segment of its own."""
    return filled_log(
        [[(b"%d" % (n % keys), LARGE)] for n in range(2 * keys)], files, per_segment=1
    )


def clean_up_to(files, log, offset, **options):
    for step in steps_of(files, plan_of(log, tag="part", **options)):
        assert log.cleaning.install(step)
        if step.rewritten_end >= offset:
            return


def offsets(log):
    return [row[0] for row in rows(log.view)]


def restarted(files, log):
    files.sync_dir("")
    files.crash(random.Random(0))
    return reopen(files, durable_end=log.durable_end, config=COMPACT)


def test_a_step_reads_its_share_and_at_most_one_batch_more():
    files = MemoryFiles()
    log = create_log(files, DIRECTORY, replace(COMPACT, segment_bytes=1 << 20))
    for _ in range(100):
        put(log, (A, LARGE))
    roll(log)
    sizes = [step.io_bytes for step in steps_of(files, plan_of(log), io_bytes=2000)]
    assert max(sizes) < 2500 and sum(sizes) > 2 * log.view.size_bytes


def test_a_restart_continues_the_pass_whatever_the_dirty_share():
    files = MemoryFiles()
    log = twice(files)
    put(log, (A, b"active"))
    roll(log)
    clean_up_to(files, log, 4)
    log = restarted(files, log)
    assert log.cleaning.status(Moment(NOW_MS), 0).verdict is Verdict.ABOVE_LIMIT
    assert log.cleaning.status(Moment(NOW_MS), 13).verdict is Verdict.UNFINISHED
    touched = set()
    files.before = lambda _, path: touched.add(path)
    clean_once(files, log)
    assert path_of(4) in touched and not touched & {path_of(n) for n in range(4)}
    assert offsets(log) == list(range(6, 13))
    assert not files.exists(PROGRESS)


def test_a_continued_pass_leaves_later_deletes_to_the_next_and_remembers_earlier_ones():
    files = MemoryFiles()
    log = filled_log([[(A, LARGE), (D, None)], [(B, LARGE)], [(C, LARGE)]], files, per_segment=1)
    clean_up_to(files, log, 2)
    put(log, (A, None), (C, LARGE))
    roll(log)
    clean_once(files, log)
    assert log.cleaning.state[:2] == (4, NOW_MS + HOUR_MS)
    for hours in (1, 2):
        clean_once(files, log, now_ms=NOW_MS + hours * HOUR_MS, tag=str(hours))
    assert [row[1] for row in rows(log.view)] == [B, C]


@pytest.mark.parametrize("restarts", [False, True])
def test_a_truncation_takes_the_progress_back(restarts):
    files = MemoryFiles()
    log = filled_log([[(key, LARGE)] for key in (A, B, C, D)], files, per_segment=1)
    clean_up_to(files, log, 1)
    log.truncate(3)
    put(log, (A, None), (D, LARGE))
    roll(log)
    if restarts:
        log = restarted(files, log)
        roll(log)
    for hours in (0, 1, 2):
        clean_once(files, log, now_ms=NOW_MS + hours * HOUR_MS, tag=str(hours))
    assert [row[1] for row in rows(log.view)] == [B, C, D]


def test_a_missing_segment_is_not_taken_for_a_trimmed_one():
    files = MemoryFiles()
    plan = plan_of(twice(files))
    files.unlink(path_of(2))
    with pytest.raises(CleaningError, match="reading or writing failed"):
        list(steps_of(files, plan))


def test_a_step_stops_above_the_reserve_and_goes_on_with_more_room():
    files = MemoryFiles()
    log = filled_log([[(A, LARGE), (B, b"1")], [(B, LARGE)]], files, per_segment=1)
    before, cleaning = names(files), CleaningPass(files, plan_of(log))
    with pytest.raises(NoRoomError):
        cleaning.step(CleaningStep(free_bytes_min=files.free_bytes() - 400))
    assert names(files) == before
    assert log.cleaning.install(
        cleaning.step(CleaningStep(free_bytes_min=files.free_bytes() - 900))
    )
    assert offsets(log) == [0, 2]


# --- crashes -------------------------------------------------------------------------------------


def with_transactions():
    """Values, deletes and markers that lie in different groups. One delete is about to expire."""
    files = MemoryFiles()
    log = filled_log([[(A, LARGE), (b"old", b"1")], [(B, LARGE), (b"old", None)]], files)
    clean_once(files, log, now_ms=NOW_MS - HOUR_MS, tag="first")
    send(log, 1, (A, None), (C, LARGE))
    send(log, 2, (B, None), (A, LARGE), (C, b"aborted"))
    mark(log, 1, commit=True)
    send(log, 3, (D, LARGE))
    roll(log)
    mark(log, 2, commit=False)
    mark(log, 3, commit=True)
    put(log, (D, None), (b"last", LARGE))
    roll(log)
    files.sync_dir("")
    return files, log


def values(log):
    last = {key: value for _, key, value in committed(log.view, 0, log.durable_end)}
    return {key: value for key, value in last.items() if value is not None}


@pytest.mark.parametrize("seed", [-1, 0, 1])
@pytest.mark.parametrize(("passes_before", "map_bytes"), [(0, 1 << 16), (0, 120), (1, 1 << 16)])
@pytest.mark.each_value
@pytest.mark.slow
def test_a_crash_at_each_operation_brings_nothing_back(passes_before, map_bytes, seed):
    """The first pass drops values and aborted records; the second, deletes and markers."""
    wanted, continued = {B: LARGE, C: LARGE, b"last": LARGE}, 0
    for at in count():
        files, log = with_transactions()
        if passes_before:
            clean_once(files, log, tag="before")
        files.before = countdown = Countdown(at)
        try:
            clean_once(files, log, now_ms=NOW_MS + HOUR_MS, map_bytes=map_bytes)
            break
        except Crash:
            files.before = None
        end(files, seed)
        log = reopen(files, durable_end=log.durable_end, config=COMPACT)
        continued += log.cleaning.progress is not None
        roll(log)
        for hours in range(1, 5):
            assert values(log) == wanted, countdown.last
            assert log.stable_end(log.durable_end) == log.durable_end, countdown.last
            clean_once(files, log, now_ms=NOW_MS + hours * HOUR_MS, tag=str(hours))
        assert [row[1] for row in rows(log.view)] == list(wanted), countdown.last
        assert not [name for name in names(files) if name.endswith((".cleaned", ".swap"))]
    assert continued > 20

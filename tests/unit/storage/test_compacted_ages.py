"""Compaction makes no record younger, and none goes early for that."""

from __future__ import annotations

import random
from contextlib import suppress
from dataclasses import replace

import pytest

from logd.storage import LogConfig, MemoryFiles, Moment, create_log
from logd.storage.cleaner import CleaningPass, CleaningStep
from logd.storage.cleaner.times import SourceTimes, Stretch
from logd.storage.copying import append_copied
from tests.support.samples import sampled
from tests.unit.storage.compaction_kit import (
    HOUR_MS,
    A,
    B,
    C,
    batch_of,
    clean_once,
    plan_of,
    roll,
    rows,
)
from tests.unit.storage.kit import DIRECTORY, append, path_of, reopen, sync
from tests.unit.storage.test_cleaning_crash import Countdown, Crash

DAY_MS = 24 * HOUR_MS
BEGIN_MS = 1_700_000_000_000
RETENTION_MS = 10 * HOUR_MS
BOTH = LogConfig(
    compacts=True, retention_ms=RETENTION_MS, segment_ms=HOUR_MS, delete_retention_ms=1000 * DAY_MS
)
COMPACT_ONLY = replace(BOTH, retention_ms=-1)


class Timed:
    """A log with a clock, and the time at which each of its offsets was written."""

    def __init__(self, config=BOTH):
        self.files = MemoryFiles()
        self.log = create_log(self.files, DIRECTORY, config)
        self.files.sync_dir("")
        self.now_ms = BEGIN_MS
        self.written_ms = []

    def write(self, *keys, value=b"v", age_ms=0):
        batch = batch_of([(key, value) for key in keys], timestamp=self.now_ms - age_ms)
        append(self.log, batch, now_ms=self.now_ms)
        sync(self.log)
        self.written_ms += [self.now_ms] * len(keys)

    def compact(self):
        roll(self.log)
        clean_once(self.files, self.log, now_ms=self.now_ms, tag=f"{len(self.written_ms):x}")

    def hourly(self, keys):
        """Write each key, and compact, an hour after the one before."""
        for key in keys:
            self.write(key)
            self.compact()
            self.now_ms += HOUR_MS

    def retain(self):
        """As a node does, which asks first whether there is anything to do."""
        log = self.log
        if log.retention.is_due(Moment(self.now_ms), log.written_end):
            log.maybe_roll(self.now_ms)
            log.enforce_retention(self.now_ms, log.written_end)
            sync(log)

    def keys_at(self, since_begin_ms):
        self.now_ms = BEGIN_MS + since_begin_ms
        self.retain()
        return [key for _, key, _ in rows(self.log.view)]

    def restart(self, *, clean=True):
        if clean:
            self.log.close(clean=True)
        config, end = self.log.config, self.log.written_end
        self.log = reopen(
            self.files, durable_end=end, clean=clean, config=config, now_ms=self.now_ms
        )

    def fail_over_to_a_new_copy(self):
        view, self.files = self.log.view, MemoryFiles()
        self.log = copy = create_log(self.files, DIRECTORY, self.log.config)
        self.files.sync_dir("")
        while (offset := copy.written_end) < (end := view.written_end_offset):
            records, next_offset = view.read(offset, bytes_max=1 << 20, limit_offset=end)
            last_ms = view.append_time_at(next_offset - 1)
            earlier = view.earlier_append_times(offset, next_offset, last_ms)
            append_copied(copy, records, append_ms=last_ms, earlier=earlier)
        sync(copy)

    def bounds(self):
        view = self.log.view
        return {offset: view.append_times_around(offset) for offset, _, _ in rows(view)}


@pytest.mark.parametrize("seed", sampled(range(200), 3))
def test_no_record_goes_early_and_none_outlasts_the_bound_of_the_manual(seed):
    rng = random.Random(seed)
    config = replace(
        BOTH,
        segment_ms=rng.choice([HOUR_MS // 10, HOUR_MS]),
        segment_bytes=rng.choice([2_000, 1 << 20]),
        index_interval_bytes=rng.choice([1, 300, 4096]),
    )
    timed, newest = Timed(config), {}
    for _ in range(150):
        timed.now_ms += rng.choice([0, 7, 60_000, HOUR_MS // 3, rng.randrange(2 * HOUR_MS)])
        draw = rng.random()
        if draw < 0.65:
            keys = [b"%d" % rng.randrange(rng.choice([3, 500])) for _ in range(rng.randint(1, 3))]
            # An import that has expired already stays as long as a new record.
            age_ms = rng.choice([0, 0, 0, 1000 * DAY_MS]) if seed % 2 else 0
            value = rng.choice([None, b"v", bytes(400)])
            newest |= {key: len(timed.written_ms) + at for at, key in enumerate(keys)}
            timed.write(*keys, value=value, age_ms=age_ms)
        elif draw < 0.75:
            timed.compact()
        elif draw < 0.9:
            clean_once(timed.files, timed.log, now_ms=timed.now_ms)
        elif draw < 0.95 or timed.log.retention.active_bytes:
            timed.restart()
        else:
            # With an empty active segment, a crash has no times of its own to lose.
            timed.files.kill()
            timed.restart(clean=False)
        timed.retain()
        ages = [timed.now_ms - at_ms for at_ms in timed.written_ms]
        there = {offset for offset, _, _ in rows(timed.log.view)}
        assert there >= {offset for offset in newest.values() if ages[offset] <= RETENTION_MS}
        # Not even an offset without a record, where a group may stand.
        assert all(age_ms > RETENTION_MS for age_ms in ages[: timed.log.start_offset])
        assert all(ages[offset] <= RETENTION_MS * 1.01 + config.segment_ms for offset in there)
        for offset, (earliest_ms, _) in timed.bounds().items():
            assert earliest_ms <= timed.written_ms[offset]
    assert timed.log.start_offset


def merged(config=BOTH):
    """One segment with A, B and C, an hour apart, and a gap before B."""
    timed = Timed(config)
    timed.write(A)
    timed.compact()
    timed.now_ms += HOUR_MS
    timed.write(B)
    timed.hourly([B, C])
    assert timed.log.view.segment_count == 2
    return timed


def assert_each_goes_in_its_hour(timed):
    for hour, left in enumerate([[A, B, C], [B, C], [C]]):
        assert timed.keys_at(RETENTION_MS + hour * HOUR_MS) == left
        assert timed.keys_at(RETENTION_MS + hour * HOUR_MS + 1) == left[1:]


def test_a_record_keeps_both_bounds_of_its_append_time():
    hours = {0: BEGIN_MS, 2: BEGIN_MS + HOUR_MS, 3: BEGIN_MS + 2 * HOUR_MS}
    assert merged().bounds() == {offset: (at_ms, at_ms) for offset, at_ms in hours.items()}


@pytest.mark.parametrize("compacts", [True, False])
def test_a_retention_that_is_set_afterwards_finds_the_true_ages(compacts):
    timed = merged(COMPACT_ONLY)
    timed.log.reconfigure(replace(BOTH, compacts=compacts))
    assert_each_goes_in_its_hour(timed)


def test_a_new_copy_has_the_ages_without_a_segment_for_each():
    timed = merged()
    timed.fail_over_to_a_new_copy()
    assert timed.log.view.segment_count == 1
    assert_each_goes_in_its_hour(timed)


def test_an_index_that_is_made_anew_keeps_the_times():
    timed = merged()
    before = timed.bounds()
    timed.files.unlink(path_of(0, ".index"))
    timed.restart()
    assert timed.bounds() == before
    assert_each_goes_in_its_hour(timed)


def test_a_repair_keeps_the_times():
    timed = merged()
    before, old = timed.bounds(), timed.log.view.segments[0]
    rebuild = timed.log.rebuild(old, "r")
    assert rebuild.copy_own(old.next_offset) is None
    rebuild.finish()
    assert timed.log.take_rebuilt(rebuild)
    assert timed.bounds() == before


def test_without_a_time_index_all_count_from_the_last_append():
    timed = merged()
    timed.files.unlink(path_of(0, ".timeindex"))
    timed.restart()
    timed.hourly([b"d"])
    assert timed.keys_at(RETENTION_MS + 2 * HOUR_MS) == [A, B, C, b"d"]
    assert timed.keys_at(RETENTION_MS + 2 * HOUR_MS + 1) == [b"d"]


def test_the_times_outlast_a_loss_of_power_after_a_pass():
    timed = merged()
    timed.files = timed.files.synced()
    timed.restart(clean=False)
    assert_each_goes_in_its_hour(timed)


def test_the_times_outlast_a_swap_that_a_start_finishes():
    finished = 0
    for operations in range(1000):
        timed = merged()
        timed.write(C)
        roll(timed.log)
        result = CleaningPass(timed.files, plan_of(timed.log)).step(CleaningStep())
        timed.files.before = Countdown(operations)
        with suppress(Crash):
            timed.log.cleaning.install(result)
            break
        timed.files.before = None
        if any(entry.name.endswith(".swap") for entry in timed.files.list_dir(DIRECTORY)):
            finished += 1
            timed.files.kill()
            timed.restart(clean=False)
            assert timed.keys_at(RETENTION_MS + 1) == [B, C]
    assert finished > 3


def test_what_an_older_release_has_merged_goes_a_retention_after_its_last_pass(monkeypatch):
    def as_one(times, _offset):
        source = times.source
        return Stretch(source.next_offset, 0, source.last_append_ms, source.last_append_ms)

    with monkeypatch.context() as patch:
        patch.setattr(SourceTimes, "stretch_at", as_one)
        patch.setattr("logd.storage.cleaner.times.TimeKeeper._share_a_cell", lambda *_: True)
        timed = merged()
    timed.hourly([C] * 9)
    assert timed.keys_at(RETENTION_MS + 2 * HOUR_MS) == [A, B, C]
    assert timed.keys_at(RETENTION_MS + 2 * HOUR_MS + 1) == [C]


@pytest.mark.parametrize("first_age_ms", [0, 2 * RETENTION_MS])
def test_an_import_does_not_expire_with_the_older_records_that_it_is_merged_with(first_age_ms):
    timed = Timed(COMPACT_ONLY)
    timed.write(A, age_ms=first_age_ms)
    timed.now_ms += 2 * RETENTION_MS
    timed.write(B, age_ms=2 * RETENTION_MS + 1)
    timed.compact()
    timed.log.reconfigure(BOTH)
    assert timed.keys_at(3 * RETENTION_MS) == [B]
    assert timed.keys_at(3 * RETENTION_MS + 1) == []


def test_a_segment_gets_no_older_by_losing_its_newest_record():
    timed = Timed()
    timed.write(A)
    timed.now_ms += HOUR_MS // 2
    timed.write(B, age_ms=2 * RETENTION_MS)
    timed.write(C)
    roll(timed.log)
    timed.log.reconfigure(replace(BOTH, segment_bytes=100))
    timed.write(C)
    timed.compact()
    assert B in timed.keys_at(RETENTION_MS + HOUR_MS // 2)


def test_a_segment_of_records_that_came_late_goes_by_their_timestamps():
    timed = Timed()
    for _ in range(2):
        timed.write(A, age_ms=HOUR_MS)
    timed.compact()
    assert timed.keys_at(RETENTION_MS - HOUR_MS) == [A]
    assert timed.keys_at(RETENTION_MS - HOUR_MS + 1) == []


def test_a_part_waits_for_the_brake_the_setting_of_the_clock_and_the_high_watermark():
    retention, now_ms = merged().log.retention, BEGIN_MS + RETENTION_MS + 1
    assert [each.next_offset for each in retention.expired(Moment(now_ms), 4)] == [1]
    assert not retention.expired(Moment(now_ms, "the clocks differ"), 4)
    assert not retention.expired(Moment(now_ms, trusted_since_ms=BEGIN_MS + 1), 4)
    assert not retention.expired(Moment(now_ms), 0)


def test_the_status_tells_when_the_oldest_records_go():
    retention, due_ms = merged().log.retention, BEGIN_MS + RETENTION_MS + 1
    assert retention.status(Moment(due_ms - 1), 4).due_ms == due_ms
    assert retention.status(Moment(due_ms), 4).due_ms == due_ms + HOUR_MS


def test_times_of_a_clock_that_was_set_back_are_not_merged_with_later_ones():
    timed = Timed()
    timed.now_ms += 100 * DAY_MS
    timed.hourly([A])
    timed.now_ms = BEGIN_MS
    timed.hourly([B])
    assert timed.bounds()[1] == (BEGIN_MS, BEGIN_MS)


def test_a_year_of_new_keys_takes_few_segments_and_index_entries():
    timed = Timed(replace(COMPACT_ONLY, segment_ms=DAY_MS, index_interval_bytes=1 << 20))
    for day in range(365):
        for number in range(2):
            timed.write(b"%d-%d" % (day, number))
        timed.now_ms += DAY_MS // 24 if day < 300 else 5 * DAY_MS
        roll(timed.log)
        if day % 100 == 99:
            timed.compact()
    timed.compact()
    for offset, (earliest_ms, latest_ms) in timed.bounds().items():
        written_ms = timed.written_ms[offset]
        assert earliest_ms <= written_ms <= latest_ms
        assert latest_ms - written_ms <= (timed.now_ms - written_ms) / 100
    first, _ = timed.log.view.segments
    assert len(first.index.relative) < 200


def test_the_tombstones_of_a_long_pass_all_go_in_one_more():
    timed = Timed(replace(COMPACT_ONLY, segment_bytes=100, delete_retention_ms=1000))
    for key in (A, B, C):
        timed.write(key, value=None)
    timed.write(b"last")
    roll(timed.log)
    cleaning = CleaningPass(timed.files, plan_of(timed.log, now_ms=BEGIN_MS))
    for offset in range(4):
        result = cleaning.step(CleaningStep(offset, elapsed_ms=offset * 5000))
        assert timed.log.cleaning.install(result)
    timed.now_ms = timed.log.cleaning.status(Moment(BEGIN_MS), 4).next_ms
    assert timed.now_ms == BEGIN_MS + 11_000
    timed.compact()
    assert rows(timed.log.view) == [(3, b"last", b"v")]

"""Which chunks are merged, which backups are kept, and when an unused chunk is deleted."""

from __future__ import annotations

import random

import pytest

from logd.backups.merging import CHUNKS_MAX, next_merge
from logd.backups.sweeping import SWEEP_MS, is_due, sweep
from logd.backups.thinning import DAY_MS, HOUR_MS, MINUTE_MS, Keep, kept
from logd.buckets.objects import Entry

MIB = 2**20
FULL = 16 * MIB
SIZES = {
    "tiny": lambda _: 70,
    "equal": lambda _: 4_000,
    "a megabyte": lambda _: MIB,
    "bursts": lambda rng: FULL if rng.random() < 0.01 else 100,
    "any magnitude": lambda rng: int(2 ** rng.uniform(6, 22)),
}


@pytest.mark.parametrize("kind", SIZES)
def test_chunks_are_few_and_a_byte_is_rewritten_a_few_times(kind):
    rng, sizes, total, rewritten = random.Random(1), [], 0, 0
    for _ in range(3_000):
        if merge := next_merge(sizes, FULL):
            size = sum(sizes[merge.start : merge.stop])
            assert len(merge) > 1 and size <= FULL
            sizes[merge.start : merge.stop] = [size]
            rewritten += size
        sizes.append(SIZES[kind](rng))
        total += sizes[-1]
        assert len(sizes) <= 30 + total // (2 * MIB)
    assert rewritten <= 4 * total


def test_a_log_that_was_never_merged_catches_up_in_bounded_steps():
    assert next_merge([100] * 10_000, FULL) == range(CHUNKS_MAX)


def test_without_days_only_the_count_decides():
    numbers = list(range(1, 200))
    assert kept(numbers, {}, Keep()) == set(numbers)
    assert kept(numbers, {}, Keep(newest=2)) == {198, 199}


def test_thinning_after_each_run_leaves_minutes_hours_and_days():
    began, end = {}, 4 * 1440 + 750
    for minute in range(end):
        began[minute] = minute * MINUTE_MS
        began = {each: began[each] for each in sorted(kept(list(began), began, Keep(days=3)))}
    hours = range(end - 31, end - 31 - 24 * 60, -60)
    days = (day * 1440 - 1 for day in (2, 3, 4))
    assert began.keys() == {*range(end - 61, end), *hours, *days}


@pytest.mark.parametrize("jump_ms", [900 * DAY_MS, -900 * DAY_MS])
def test_an_outage_or_a_wrong_clock_expires_at_most_one_backup_for_each_rule(jump_ms):
    began = {each: each * HOUR_MS for each in range(500)}
    before = kept(list(began), began, Keep(days=14))
    after = kept([*sorted(before), 500], began | {500: jump_ms}, Keep(days=14))
    assert 500 in after and len(before - after) <= 3


def test_a_backup_stays_if_either_rule_keeps_it():
    began = {0: 0} | dict.fromkeys(range(1, 300), DAY_MS)
    assert kept(list(began), began, Keep(100, 1)) == {0, *range(200, 300)}


def test_the_grace_counts_from_the_sweep_that_finds_a_chunk_unused():
    chunk = Entry("a", 1, 0)
    expired, waiting = sweep([chunk], {}, 1_000, 100)
    assert expired == []
    assert sweep([chunk], waiting, 1_099, 100) == ([], waiting)
    assert sweep([chunk], waiting, 1_100, 100) == (["a"], {})
    assert sweep([], waiting, 1_100, 100) == ([], {})
    assert sweep([chunk._replace(modified_ms=1_050)], waiting, 1_100, 100)[0] == []


def test_a_clock_that_was_set_back_does_not_stop_sweeps():
    assert not is_due(0, SWEEP_MS - 1)
    assert is_due(0, SWEEP_MS) and is_due(900 * DAY_MS, 0)

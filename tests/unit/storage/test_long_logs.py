"""Logs of many segments: no step and no memory grows with their number."""

import random
import sys
from dataclasses import replace

import pytest
from logd_wire import read_header, stamp

from logd.storage import HandleBudget, HandleCache, MemoryFiles, create_log
from logd.storage.deletion import STEP_BYTES, STEP_SEGMENTS
from logd.storage.retention_check import EXPIRED_MAX
from tests.unit.storage.kit import (
    CONFIG,
    DIRECTORY,
    NOW_MS,
    create,
    fill,
    make_batch,
    read_from,
    reopen,
    sync,
)

A_BATCH_EACH = replace(CONFIG, segment_bytes=100, file_delete_delay_ms=1_000)


def count_of(files, suffix):
    return sum(each.name.endswith(suffix) for each in files.list_dir(DIRECTORY))


def drain(log, now_ms):
    counts = []
    while log.retention.deletion.is_due(now_ms):
        counts.append(log.unlink_deleted(now_ms))
    return counts


def test_the_size_of_a_range_is_that_of_its_batches_and_costs_the_same_at_any_length():
    log = create(config=A_BATCH_EACH)
    stored = fill(log, 60)[5:]
    log.trim(stored[0].base_offset)
    view = log.view
    for first, one in enumerate(stored):
        for last in range(first, len(stored)):
            size = sum(len(each.data) for each in stored[first : last + 1])
            assert view.size_from(one.base_offset, stored[last].next_offset) == size

    def calls(offset):
        events = []
        sys.setprofile(lambda _frame, event, _: events.append(event))
        view.size_from(offset)
        sys.setprofile(None)
        return events

    assert calls(view.start_offset) == calls(stored[-3].base_offset)


def test_retention_renames_and_unlinks_in_steps():
    log = create(files := MemoryFiles(), replace(A_BATCH_EACH, retention_bytes=1))
    stored, before = fill(log, EXPIRED_MAX + 10), log.view
    assert len(log.enforce_retention(NOW_MS, log.written_end)) == EXPIRED_MAX
    assert count_of(files, ".deleted") == STEP_SEGMENTS
    assert len(log.enforce_retention(NOW_MS, log.written_end)) == 9
    assert not any(drain(log, NOW_MS) + drain(log, NOW_MS + 999))
    assert read_from(before, 0) == stored
    assert max(drain(log, NOW_MS + 1_000)) == STEP_SEGMENTS
    assert count_of(files, (".log", ".deleted", ".index")) == 1


def test_a_step_unlinks_few_large_files():
    class LargeFiles(MemoryFiles):
        def size(self, path):
            return STEP_BYTES // 2 if path.endswith(".deleted") else super().size(path)

    log = create(LargeFiles(), A_BATCH_EACH)
    log.trim(fill(log, 5)[-1].next_offset)
    log.retention.deletion.hurry(NOW_MS)
    assert drain(log, NOW_MS + 500) == [2, 2, 1]


@pytest.mark.parametrize("clean", [False, True])
@pytest.mark.parametrize("steps", range(3))
def test_a_start_finishes_a_trim_that_was_under_way(steps, clean):
    log = create(files := MemoryFiles(), A_BATCH_EACH)
    kept = fill(log, 4 * STEP_SEGMENTS)[-2:]
    log.trim(kept[0].base_offset)
    for step in range(steps):
        log.unlink_deleted(NOW_MS + 1_000 * step)
    log.close(clean=clean)
    files.crash(random.Random(steps))
    log = reopen(files, durable_end=log.durable_end, clean=clean)
    drain(log, NOW_MS)
    assert read_from(log.view, log.start_offset) == kept and not log.view.damage
    assert count_of(files, (".log", ".deleted")) == 2


def test_a_first_batch_may_take_the_name_of_a_segment_that_waits_for_its_rename():
    log = create(files := MemoryFiles(), A_BATCH_EACH)
    last = fill(log, STEP_SEGMENTS + 5)[-1]
    log.trim(last.next_offset)
    batch = stamp(make_batch(10), last.base_offset, 0)
    log.begin_inside(batch, read_header(batch), append_ms=NOW_MS)
    sync(log)
    drain(log, NOW_MS)
    view = reopen(files, durable_end=log.durable_end).view
    assert [each.data for each in read_from(view, last.next_offset)] == [batch]


def test_logs_share_one_budget_for_the_indexes_of_sealed_segments():
    files, budget = MemoryFiles(), HandleBudget(1_000, index_bytes_max=4_000)
    logs = [
        create_log(files, name, CONFIG, handles=HandleCache(files, budget=budget))
        for name in "abcde"
    ]

    def loaded():
        return [one for log in logs for one in log.view.segments[:-1] if one.index is not None]

    stored = [fill(log, 60) for log in logs]
    assert len(loaded()) == 3
    assert [read_from(log.view, 0) for log in logs] == stored
    assert loaded() == list(logs[-1].view.segments[-4:-1])

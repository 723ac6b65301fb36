"""A log knows a producer's retry after it has deleted the first copy, also after a power loss."""

from __future__ import annotations

import errno
from dataclasses import replace
from random import Random

import pytest

from logd.storage import MemoryFiles
from tests.unit.storage.kit import (
    CONFIG,
    DIRECTORY,
    NOW_MS,
    append,
    create,
    make_batch,
    reopen,
    sync,
)

QUIET, BUSY = 7, 8


def send(log, producer, sequence):
    return append(log, make_batch(producer=(producer, 0, sequence))).base_offset


def add_segments(log, count):
    """Each has one batch, whose sequence is its offset."""
    for _ in range(count):
        log.roll()
        send(log, BUSY, log.written_end)
    sync(log)


def eight_segments():
    files = MemoryFiles()
    log = create(files)
    send(log, QUIET, 0)
    add_segments(log, 7)
    return files, log


def check_retries(log):
    end = log.written_end
    assert send(log, QUIET, 0) == 0
    assert [send(log, BUSY, each) for each in range(1, end + 1)] == list(range(1, end + 1))
    assert log.written_end == end + 1


def snapshots(files):
    return [int(each.name[:20]) for each in files.list_dir(DIRECTORY) if ".producers" in each.name]


@pytest.mark.parametrize("start", [1, 3, 7, 8])
@pytest.mark.parametrize("later_segments", [0, 5])
@pytest.mark.parametrize("lost_power_before", [False, True])
def test_a_power_loss_at_any_step_of_a_trim(start, later_segments, lost_power_before):
    files, log = eight_segments()
    if lost_power_before:
        log = reopen(files := files.synced(), durable_end=8)
    images = []
    files.before = lambda *_: images.append(files.synced())
    log.trim(start)
    files.before = None
    add_segments(log, later_segments)
    for image in (*images, files.synced()):
        check_retries(reopen(image, durable_end=8))


def test_a_power_loss_after_retention():
    files, log = eight_segments()
    log.reconfigure(replace(CONFIG, retention_ms=1))
    assert len(log.enforce_retention(NOW_MS + 1000, 8)) == 8
    check_retries(reopen(files.synced(), durable_end=8))


def test_a_truncation_below_the_newest_snapshots():
    _, log = eight_segments()
    log.trim(2)
    assert log.truncate(3) == 3
    check_retries(log)


@pytest.mark.parametrize("seed", range(10))
def test_a_power_loss_after_the_stop_of_an_empty_log(seed):
    files, log = eight_segments()
    log.trim(8)
    files.kill()
    reopen(files, durable_end=8).close(clean=True)
    files.crash(Random(seed))
    check_retries(reopen(files, durable_end=8))


def test_only_one_old_snapshot_is_kept():
    files, log = eight_segments()
    for start in (1, 2, 3):
        log.trim(start)
        assert snapshots(files) == [start, 5, 6, 7]


def test_a_full_disk_does_not_keep_segments_from_being_deleted():
    files, log = eight_segments()

    def write_limit(path, size):
        if ".producers" in path:
            raise OSError(errno.ENOSPC, "no space", path)
        return size

    files.write_limit = write_limit
    log.trim(3)
    assert (log.start_offset, snapshots(files)) == (3, [5, 6, 7])
    check_retries(log)

"""Runs against their definition, the append of one batch after the other."""

from __future__ import annotations

import errno
import random
from dataclasses import replace

import pytest
from logd_wire import iter_headers, read_header, stamp
from logd_wire.batch import APPEND_TIME_BIT, CONTROL_BIT, HEADER, TRANSACTIONAL_BIT
from logd_wire.checksum import crc32c
from logd_wire.control import encode_marker
from logd_wire.errors import CorruptBatchError, LogdError, StorageFailedError, StorageFullError

from logd.model.sequences import UnknownProducerError
from logd.storage import MemoryFiles, append_copied, create_log
from logd.storage.files import read_all
from logd.storage.handles import HandleBudget, HandleCache
from tests.support.needs import compiled_only
from tests.unit.storage.kit import (
    CONFIG,
    DIRECTORY,
    NOW_MS,
    append,
    create,
    make_batch,
    read_from,
    sync,
)


def changed(batch, **fields):
    batch = HEADER.pack(*read_header(batch)._replace(**fields)) + batch[HEADER.size :]
    return batch[:17] + crc32c(batch[21:]).to_bytes(4) + batch[21:]


def draw_batch(rng, log):
    """Mostly the next batch of a producer; also repeats, gaps, other epochs and transactions."""
    producer_id = rng.randrange(-1, 4)
    known = {each.producer_id: each for each in log.producers()}.get(producer_id)
    epoch, last = (known.epoch, known.last_sequence) if known else (1, 2**31 - 4)
    if known and known.open_from >= 0 and rng.random() < 0.5:
        return encode_marker(producer_id, epoch + rng.randrange(2), rng.random() < 0.5, 0)
    sequence = rng.choice([last + 1] * 12 + [last, last + 2, 0]) % 2**31
    producer = (producer_id, max(epoch + rng.choice([0] * 12 + [-1, 1]), 0), sequence)
    batch = make_batch(
        rng.choice([1, 1, 3]),
        size=rng.choice([1, 50] * 20 + [1100, 17_000]),
        timestamp=rng.randrange(5000),
        producer=producer if producer_id >= 0 else (-1, -1, -1),
    )
    flag = TRANSACTIONAL_BIT if producer_id >= 0 else CONTROL_BIT
    return changed(batch, attributes=rng.choice([0] * 20 + [flag, APPEND_TIME_BIT]))


def append_run(log, batches, epoch=0, now_ms=NOW_MS):
    results = log.append_run(batches, list(map(read_header, batches)), epoch, now_ms)
    return [type(each) if isinstance(each, LogdError) else each for each in results]


def closed_files(log):
    log.close(clean=True)
    files = log.journaling.context.files
    return {name: read_all(files, f"{DIRECTORY}/{name}") for name, *_ in files.list_dir(DIRECTORY)}


def in_memory(log):
    staged = log.journaling.sync.staged
    journaled = staged and (staged.position, staged.size, b"".join(staged.parts))
    return journaled, log.view.written_end_offset


@pytest.mark.parametrize("seed", range(24))
def test_runs_store_and_answer_what_single_appends_do(seed):
    rng = random.Random(seed)
    ids_max = (100, 2, 100, 0)[seed % 4]
    config = replace(
        CONFIG,
        segment_bytes=40_000 if seed % 3 else 4000,
        producer_ids_max=ids_max,
        uses_append_time=seed % 7 == 6,
    )
    single, by_run, single_copy, copy_by_run = (create(config=config) for _ in range(4))
    now_ms = NOW_MS
    for _ in range(30):
        now_ms += rng.choice([0, 5, 5, -3, 4000])
        epoch = max(single.leader_epoch + rng.choice([0] * 8 + [-1, 1]), 0)
        for log in (single, by_run):
            sync(log)
            log.stage()
        batches, expected, start = [], [], single.written_end
        for _ in range(rng.randrange(1, 12)):
            batches.append(batch := draw_batch(rng, single))
            try:
                header = read_header(batch)
                expected.append(single.append(batch, header, leader_epoch=epoch, now_ms=now_ms))
            except LogdError as error:
                expected.append(type(error))
        assert append_run(by_run, batches, epoch, now_ms) == expected
        assert in_memory(by_run) == in_memory(single)

        chunk, border = b"".join(each.data for each in read_from(single.view, start)), start + 4
        append_copied(copy_by_run, chunk, append_ms=now_ms, earlier=((border, now_ms - 2),))
        for at, header in iter_headers(chunk):
            append_ms = now_ms - 2 * (header.base_offset < border)
            single_copy.append_stored(chunk[at : at + header.size], header, append_ms=append_ms)
    assert closed_files(by_run) == closed_files(single)
    assert closed_files(copy_by_run) == closed_files(single_copy)


def test_a_copied_run_ends_before_a_batch_that_does_not_verify():
    first, second, third = (stamp(make_batch(size=1), offset, 0) for offset in range(3))
    bad = [third[:size] for size in range(1, len(third))]
    bad += [third[:at] + bytes([third[at] ^ 0x80]) + third[at + 1 :] for at in range(16, 69)]
    negative = ("batch_length", "leader_epoch", "last_offset_delta", "records_count")
    negative += ("producer_id", "producer_epoch", "base_sequence")
    bad += [changed(third, **{name: -2}) for name in negative]
    high = {"base_offset": 3, "attributes": 5, "records_count": 2, "last_offset_delta": 2**31 - 1}
    bad += [changed(third, **{name: value}) for name, value in high.items()]
    bad.append(stamp(make_batch(size=5000), 2, 0)[:-1] + b"x")
    for batch in bad:
        log = create()
        with pytest.raises(CorruptBatchError):
            append_copied(log, first + second + batch, append_ms=NOW_MS)
        assert log.written_end == 2


@compiled_only
def test_a_run_is_one_write():
    files, seen = MemoryFiles(), []
    log = create(files, replace(CONFIG, segment_bytes=1 << 20))
    append(log, make_batch())
    files.before = lambda operation, _: seen.append(operation)
    append_copied(log, b"".join(stamp(make_batch(), at, 0) for at in (1, 2, 3)), append_ms=NOW_MS)
    assert (seen, log.written_end) == (["pwrite"], 4)
    # The duplicate parts two runs.
    append_run(log, [make_batch(size=16_000, producer=(7, 0, at)) for at in (0, 1, 2, 0, 3, 4)])
    assert (seen, log.written_end) == (["pwrite"] * 3, 9)


def test_a_producer_that_its_own_run_displaces_is_unknown():
    log = create(config=replace(CONFIG, producer_ids_max=2))
    append_run(log, [make_batch(producer=(each, 0, 0)) for each in (1, 2)])
    batches = [make_batch(producer=each) for each in ((3, 0, 0), (1, 0, 1))]
    assert append_run(log, batches) == [(2, 3, NOW_MS, False), UnknownProducerError]


def test_the_first_batches_of_a_run_take_the_last_room():
    files, batches = MemoryFiles(), [make_batch(producer=(7, 0, at)) for at in range(3)]
    log = create(files)
    append(log, make_batch())
    files.capacity += 2 * len(batches[0]) - files.free_bytes()
    results = [(1, 2, NOW_MS, False), (2, 3, NOW_MS, False), StorageFullError]
    assert append_run(log, batches) == results


@pytest.mark.parametrize("room", [0, 50])
def test_a_batch_that_a_full_disk_refuses_is_not_passed_by_its_successor(room):
    files, batches = MemoryFiles(), [make_batch(producer=(7, 0, at)) for at in range(2)]
    log = create(files)
    append(log, make_batch())
    files.capacity += room - files.free_bytes()
    refusals = append_run(log, batches)
    assert refusals[0] is StorageFullError and issubclass(refusals[1], LogdError)
    assert files.size(f"{DIRECTORY}/{0:020d}.log") == len(make_batch())
    files.capacity += 1000
    assert append_run(log, batches) == [(1, 2, NOW_MS, False), (2, 3, NOW_MS, False)]


def test_a_failed_write_of_a_run_ends_its_log():
    files, batches = MemoryFiles(), [make_batch(), make_batch()]
    log = create(files)
    append(log, make_batch())

    def fail(_operation, path):
        raise OSError(errno.EIO, "broken", path)

    files.before = fail
    with pytest.raises(OSError, match="broken"):
        append_run(log, batches)
    files.before = None
    assert append_run(log, batches) == [StorageFailedError] * 2


def test_clean_logs_keep_few_pins_and_give_them_back():
    files, budget = MemoryFiles(), HandleBudget(4)
    logs = [
        create_log(files, name, CONFIG, handles=HandleCache(files, 8, budget)) for name in "abc"
    ]
    for log in logs * 2:
        append(log, make_batch())
        sync(log)
    assert len(budget.pinned) == budget.idle_pins_max == 2
    logs[0].roll()
    logs[1].close(clean=True)
    assert not budget.pinned

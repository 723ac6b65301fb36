"""The shortcuts through an id gap give the same result as a step for each batch."""

import pytest
from logd_wire import empty_batch, iter_headers
from logd_wire.batch import as_control
from logd_wire.errors import CorruptBatchError
from logd_wire.limits import BATCH_HEADER_BYTES, BATCH_RECORDS_MAX

from logd.runtime.partitions.log_copies import _adopted
from logd.runtime.replicas.id_gaps import headers_around_gaps, id_gap

FULL = BATCH_RECORDS_MAX
ENDS = [1, FULL, FULL + 1, 2 * FULL, 300 * FULL, 300 * FULL + 7]


def gap(start, end, epoch=0):
    return b"".join(batch for batch, _ in id_gap(start, end, epoch))


@pytest.mark.parametrize("end", ENDS)
def test_a_gap_is_made_and_adopted_as_empty_control_batches(end):
    epoch = 0x01020304
    batches = (empty_batch(base, min(base + FULL, end), epoch) for base in range(0, end, FULL))
    assert gap(0, end, epoch) == _adopted(gap(0, end), epoch) == b"".join(map(as_control, batches))


@pytest.mark.parametrize("at", [7, 11, 18, 60], ids=["offset", "length", "checksum", "count"])
def test_damage_inside_of_a_gap_is_refused(at):
    batches = bytearray(gap(0, 9 * FULL))
    batches[4 * BATCH_HEADER_BYTES + at] ^= 1
    with pytest.raises(CorruptBatchError):
        _adopted(bytes(batches), 1)


@pytest.mark.parametrize("end", ENDS)
def test_a_reader_takes_few_steps_and_sees_what_lies_between_two_gaps(end):
    batches = gap(0, end) + empty_batch(end, end + FULL, 0) + gap(end + FULL, 2 * end + FULL)
    every, seen = list(iter_headers(batches)), list(headers_around_gaps(batches))
    assert {every[0], every[len(every) // 2], every[-1]} <= set(seen) <= set(every)
    assert len(seen) <= 7

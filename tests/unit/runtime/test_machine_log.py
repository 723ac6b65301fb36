"""Reading the records of a machine from its batches."""

import pytest
from logd_wire import WireRecord, encode_batch
from logd_wire.errors import CorruptBatchError, DataLossError

from logd.runtime.machines.log import RecordFormat, _records_in

VALUES = RecordFormat(lambda value: (b"", value), lambda _, value: int(value))


def batches(*counts):
    """Each record's value is its offset."""
    parts, base = [], 0
    for count in counts:
        batch = encode_batch([WireRecord(n, 0, b"", b"%d" % (base + n)) for n in range(count)])
        parts.append(base.to_bytes(8) + batch[8:])
        base += count
    return b"".join(parts)


@pytest.mark.parametrize("start", [0, 2])
def test_records_come_in_order_from_the_start_on_which_may_lie_inside_a_batch(start):
    assert list(_records_in(VALUES, batches(3, *[1] * 1_500, 2), start)) == [*range(start, 1_505)]


def test_a_batch_that_cannot_be_decoded_is_not_passed_over():
    with pytest.raises(CorruptBatchError):
        list(_records_in(VALUES, batches(1, 1)[:-1] + b"\xff", 0))


def test_a_record_that_cannot_be_decoded_is_named_by_its_offset():
    def decode(_key, value):
        if value == b"2":
            raise DataLossError("malformed")

    with pytest.raises(DataLossError, match="offset 2: malformed"):
        list(_records_in(RecordFormat(VALUES.encode, decode), batches(1, 3), 0))

"""The compiled check of a producer's batch agrees with the one in Python."""

import pytest
from logd_wire import verify_produced_batch
from logd_wire.checksum import crc32c
from logd_wire.errors import LogdError

from logd.native.produced import produced_header
from tests.support.kafka import batch
from tests.support.needs import compiled_only


def by_python(data):
    try:
        return verify_produced_batch(data)
    except LogdError:
        return None


@compiled_only
@pytest.mark.parametrize(
    "producer", [{}, {"producer_id": 7, "producer_epoch": 1, "base_sequence": 2}]
)
def test_every_change_of_a_batch_is_judged_alike(producer):
    good = batch(b"a", b"b", **producer)
    assert produced_header(good) == verify_produced_batch(good)
    pieces = [b"\0", b"\1", b"\5", b"\x08", b"\x10", b"\x20", b"\x80", b"\xff" * 2, b"\xff" * 4]
    for at in range(len(good) + 1):
        for piece in pieces:
            damaged = good[:at] + piece + good[at + len(piece) :]
            summed = damaged[:17] + crc32c(damaged[21:]).to_bytes(4) + damaged[21:]
            for each in (damaged, summed, good[:at]):
                assert produced_header(each) == by_python(each)

"""Both twins stop a chain of batches at the first one that is not valid."""

from __future__ import annotations

from itertools import accumulate

import pytest
from logd_wire import WireRecord, encode_batch

from logd.native.chain import pure_verify_chain, verify_chain

pytestmark = pytest.mark.parametrize("verify", [verify_chain, pure_verify_chain])
FIRST, EPOCH = 2**40, 7


def chain(sizes):
    """Batches of two offsets each, and the position and offset of each border."""
    batches = [
        encode_batch(
            [WireRecord(FIRST + 2 * number + at, 1, None, b"v" * size * at, ()) for at in (0, 1)],
            base_offset=FIRST + 2 * number,
            leader_epoch=EPOCH,
        )
        for number, size in enumerate(sizes)
    ]
    ends = accumulate(map(len, batches), initial=0)
    return b"".join(batches), [(end, FIRST + 2 * number) for number, end in enumerate(ends)]


def test_any_flipped_bit_or_cut_ends_the_chain_before_its_batch(verify):
    data, borders = chain(range(9))
    for at in range(len(data)):
        expected = max(each for each in borders if each[0] <= at)
        assert verify(data[:at], FIRST, 2**63 - 1, EPOCH) == expected
        for bit in range(8):
            damaged = bytearray(data)
            damaged[at] ^= 1 << bit
            assert verify(damaged, FIRST, 2**63 - 1, EPOCH) == expected


def test_no_batch_reaches_beyond_the_limit(verify):
    data, borders = chain([5, 300_000, 70])
    for count in range(8):
        assert verify(memoryview(data), FIRST, FIRST + count, EPOCH) == borders[count // 2]


def test_the_checksum_covers_each_byte_of_long_batches(verify):
    data, borders = chain(range(650, 1_600))
    assert verify(data, FIRST, 2**63 - 1, EPOCH) == borders[-1]
    data, _ = chain([2_500])
    for at in range(len(data)):
        damaged = bytearray(data)
        damaged[at] ^= 1
        assert verify(damaged, FIRST, 2**63 - 1, EPOCH) == (0, FIRST)

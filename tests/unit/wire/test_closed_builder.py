"""A closed compiled builder hands over its memory as the batch."""

from __future__ import annotations

import tracemalloc
from typing import Any

import pytest
from logd_wire import Compression, decode_batch
from logd_wire.batch import read_header

from tests.support.needs import needs_both
from tests.unit.wire.codecs import both, same

pytestmark = needs_both


@pytest.mark.parametrize("size", [0, 100, 5_000])
def test_building_again_leaves_earlier_batches_unchanged(size: int) -> None:
    def batches(codec: Any) -> list[tuple[bytes, int]]:
        builder = codec.BatchBuilder()
        builder.append(1, None, b"a" * size)
        made = [builder.build()]
        builder.append(2, b"key", b"b" * size)
        builder.close()
        made += [builder.build(producer_id=each) for each in (7, 8, True)]
        del builder
        return [(batch, hash(batch)) for batch in made]

    assert same(batches)[0] == "returned"


@pytest.mark.parametrize("compression", [Compression.NONE, Compression.GZIP])
@pytest.mark.parametrize("size", [1, 5_000])
def test_both_builders_set_the_transactional_bit(compression: Compression, size: int) -> None:
    made = []
    for codec in both():
        builder = codec.BatchBuilder(compression)
        builder.append(1, None, b"a" * size)
        builder.close()
        made.append(
            builder.build(producer_id=7, producer_epoch=0, base_sequence=0, transactional=True)
        )
        assert not read_header(builder.build()).is_transactional
    assert made[0] == made[1]
    assert read_header(made[0]).is_transactional
    assert decode_batch(made[0])[0].value == b"a" * size


def test_a_full_batch_needs_no_more_memory_than_its_size() -> None:
    values = [bytes(300)] * 4_000
    builder = both()[1].BatchBuilder(bytes_max=700_000)
    tracemalloc.start()
    try:
        builder.extend(0, values, 0)
        builder.close()
        size = len(builder.build())
        del builder
        left, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert left < 100_000 < size <= peak < 800_000

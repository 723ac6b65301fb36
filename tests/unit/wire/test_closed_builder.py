"""A closed compiled builder hands over its memory as the batch."""

from __future__ import annotations

import tracemalloc
from typing import Any

import pytest

from tests.unit.wire.codecs import both, needs_both, same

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

"""Reads whose size comes from the index."""

import random
from dataclasses import replace
from itertools import accumulate

from logd_wire import stamp

from tests.unit.storage.kit import CONFIG, append, create, make_batch


def test_a_large_read_returns_as_many_batches_as_fit():
    rng = random.Random(0)
    log = create(config=replace(CONFIG, segment_bytes=64 << 20, index_interval_bytes=4096))
    batches = [make_batch(1, size=rng.choice([10, 900, 50_000, 200_000])) for _ in range(40)]
    for each in batches:
        append(log, each, leader_epoch=1)
    stored = [stamp(each, offset, 1) for offset, each in enumerate(batches)]
    for offset in range(len(stored)):
        ends = list(accumulate(map(len, stored[offset:])))
        for bytes_max in [end - less for end in ends[:6] for less in (0, 1)]:
            behind = offset + max(sum(end <= bytes_max for end in ends), 1)
            read = log.view.read(offset, bytes_max=bytes_max, limit_offset=len(stored))
            assert read == (b"".join(stored[offset:behind]), behind)

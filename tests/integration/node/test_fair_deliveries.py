"""The jobs of keys that take turns lie in different batches."""

import asyncio
from types import SimpleNamespace

import pytest
from logd_wire import WireRecord, decode_batch, encode_batch

from logd.runtime.queues.delivery import JobReader


def frame_from(read, offsets):
    async def inline(call, **_):
        return call()

    view = SimpleNamespace(read=read, start_offset=0, written_end_offset=60, size_from=int)
    reader = JobReader(SimpleNamespace(view=view, name="q"), SimpleNamespace(read=inline))
    return asyncio.run(reader.frame(offsets, {}))


@pytest.mark.parametrize(("last_bytes", "jobs", "reads_max"), [(0, 60, 4), (100_000, 8, 13)])
def test_a_frame_keeps_their_order_and_needs_few_reads(last_bytes, jobs, reads_max):
    reads = []

    def read(offset, **_):
        reads.append(offset)
        first = offset // 20 * 20
        value = bytes(last_bytes if first == 40 else 0)
        records = [WireRecord(at, 1, b"%d" % at, value) for at in range(first, first + 20)]
        return SimpleNamespace(records=encode_batch(records, base_offset=first))

    offsets = [first + turn for turn in range(20) for first in (0, 20, 40)]
    batch, count = frame_from(read, offsets)
    assert [int(record.key) for record in decode_batch(batch)] == offsets[:jobs]
    assert count == jobs and len(reads) <= reads_max


@pytest.mark.parametrize("behind", [[], [21, 4]], ids=["whole", "missing"])
def test_a_frame_from_a_batch_with_gaps_ends_before_a_missing_job(behind):
    data = encode_batch([WireRecord(at, 1, b"%d" % at, b"") for at in range(0, 60, 2)])
    offsets = list(range(50, 10, -2))
    batch, _ = frame_from(lambda *_, **__: SimpleNamespace(records=data), offsets + behind)
    assert [int(record.key) for record in decode_batch(batch)] == offsets

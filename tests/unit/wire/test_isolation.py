"""Leaving aborted transactions out of whole batches, against a naive reader."""

from __future__ import annotations

import random
from types import SimpleNamespace

import pytest
from logd_wire import BatchBuilder, Compression, iter_headers, stamp
from logd_wire.batch import CRC, CRC_FIELD_POSITION, CRC_POSITION, TRANSACTIONAL_BIT
from logd_wire.checksum import crc32c
from logd_wire.control import encode_marker
from logd_wire.isolation import pass_markers, without_aborted


def data_batch(producer_id, sequence, *, transactional=True):
    builder = BatchBuilder(Compression.NONE, 1_000)
    builder.append(1_000, None, b"value", ())
    batch = builder.build(producer_id=producer_id, producer_epoch=0, base_sequence=sequence)
    covered = bytearray(batch[CRC_POSITION:])
    covered[1] |= TRANSACTIONAL_BIT * transactional
    return batch[:CRC_FIELD_POSITION] + CRC.pack(crc32c(covered)) + covered


def history(rng):
    """The batches of three producers, the aborted transactions, and the offsets that count."""
    batches, aborted, visible, unfinished = [], [], set(), {}
    while len(batches) < 40 or unfinished:
        producer_id, offset, commit = rng.randrange(3), len(batches), rng.random() < 0.5
        if producer_id in unfinished and rng.random() < 0.5:
            written = unfinished.pop(producer_id)
            batch = encode_marker(producer_id, 0, commit, 0)
            if commit:
                visible.update(written)
            else:
                span = {"first_offset": written[0], "marker_offset": offset}
                aborted.append(SimpleNamespace(producer_id=producer_id, **span))
        elif rng.random() < 0.2:
            batch = data_batch(producer_id, 0, transactional=False)
            visible.add(offset)
        else:
            batch = data_batch(producer_id, 0)
            unfinished.setdefault(producer_id, []).append(offset)
        batches.append(stamp(batch, offset, 0))
    return batches, aborted, visible


@pytest.mark.parametrize("seed", range(10))
def test_any_range_keeps_what_counts_and_ends_where_it_did(seed):
    rng = random.Random(seed)
    batches, aborted, visible = history(rng)
    for _ in range(20):
        begin, end = sorted(rng.sample(range(len(batches) + 1), 2))
        kept = [
            each for _, each in iter_headers(without_aborted(b"".join(batches[begin:end]), aborted))
        ]
        data = [each.base_offset for each in kept if each.records_count and not each.is_control]
        assert data == sorted(visible & set(range(begin, end)))
        assert kept[-1].next_offset == end


def test_what_cannot_be_read_is_left_to_the_decoder():
    aborted = [SimpleNamespace(producer_id=1, first_offset=0, marker_offset=9)]
    assert without_aborted(data_batch(1, 0) + b"cut", aborted) == b"cut"
    assert pass_markers(encode_marker(1, 0, True, 0)[:-1], 0, 0) == (0, 0)


def test_markers_are_passed_up_to_the_next_data():
    markers = b"".join(stamp(encode_marker(1, 0, True, 0), offset, 0) for offset in (4, 5))
    assert pass_markers(markers + stamp(data_batch(1, 0), 6, 0), 0, 4) == (len(markers), 6)

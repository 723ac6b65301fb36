"""The packed table of a log's producers against its definition, and its size."""

import random
import tracemalloc

import pytest

from logd.native.producer_table import BATCH, HEAD, ProducerTable, PureProducerTable
from tests.support.needs import compiled_only


def number(rng, bits):
    """Mostly a small number; else one at a border of its type, or any."""
    high = 1 << bits - 1
    return rng.choice([rng.randrange(300)] * 3 + [-high, high - 1, -1, rng.randrange(-high, high)])


def any_batch(rng):
    return BATCH.pack(*(number(rng, bits) for bits in (32, 32, 64, 64)))


@compiled_only
@pytest.mark.parametrize("seed", range(4))
def test_the_packed_table_answers_as_its_definition(seed):
    rng, window = random.Random(seed), (32, 32, 3, 1)[seed]
    tables = ProducerTable(window), PureProducerTable(window)
    ids = [number(rng, 64) for _ in range(4 + 30 * seed)]

    def both(method, *arguments):
        found, expected = (getattr(table, method)(*arguments) for table in tables)
        assert found == expected
        return found

    for _ in range(200):
        epochs = [7] * 100 + [number(rng, 16)]
        batches = [(each, rng.choice(epochs), any_batch(rng)) for each in rng.choices(ids, k=5)]
        both("remember", batches, number(rng, 64))
        if rng.random() < 0.1:
            count = rng.choice([0, 1, 32, 255])
            head = HEAD.pack(rng.choice(ids), rng.choice(epochs), number(rng, 64), count)
            both("load", head + any_batch(rng) * count)
        idlest = both("idlest", rng.randrange(len(ids)), dict.fromkeys(rng.choices(ids, k=2)))
        if rng.random() < 0.05:
            both("remove", idlest)
        both("get", rng.choice([*ids, 1 << 70]))
        both("__contains__", rng.choice(ids))
        both("last_uses", rng.randrange(4), rng.randrange(1, 4))
        both("__len__")
        both("encode")


@pytest.mark.parametrize("kind", [PureProducerTable, ProducerTable], ids=["pure", "in use"])
def test_an_incomplete_entry_is_refused(kind):
    entry = HEAD.pack(1, 0, 0, 1) + BATCH.pack(0, 0, 0, 0)
    for size in range(1, len(entry)):
        with pytest.raises(ValueError, match="incomplete"):
            kind(32).load(entry + entry[:size])


@compiled_only
@pytest.mark.parametrize(("batches", "bytes_max"), [(1, 35), (3, 55), (40, 300)])
def test_a_producer_takes_little_memory_and_gives_it_back(batches, bytes_max):
    producers, now_ms = 300, 1_800_000_000_000
    tracemalloc.start()
    try:
        table = ProducerTable(32)
        for at in range(producers * batches):
            sequence, now_ms = at // producers, now_ms + 30
            batch = BATCH.pack(sequence, sequence, 10**9 + at, now_ms)
            table.remember([(5_000 + at % producers, 0, batch)], now_ms)
        full = max(trace.size for trace in tracemalloc.take_snapshot().traces)
        table.remove(table.idlest(producers * 9 // 10, {}))
        sizes = [trace.size for trace in tracemalloc.take_snapshot().traces]
    finally:
        tracemalloc.stop()
    assert full <= producers * bytes_max
    assert full not in sizes


@compiled_only
def test_both_index_entries_alike():
    table = PureProducerTable(3)
    table.remember([(each % 5 << 40, 0, bytes(BATCH.size)) for each in range(12)], 7)
    entries = table.idlest(5, {})
    assert ProducerTable.index(entries, 1 << 33) == PureProducerTable.index(entries, 1 << 33)

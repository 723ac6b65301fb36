"""The packed containers beside sets and dicts, with snapshots that are read after later changes."""

from __future__ import annotations

import random
import uuid

import pytest

from logd.queues.containers.offset_map import OffsetMap
from logd.queues.containers.offset_texts import OffsetTexts
from logd.queues.containers.sorted_pairs import BELOW_ALL, SortedPairs
from logd.queues.job_ids import TieredIds, hash_of

START = (BELOW_ALL, 0)
#: Two ids with one hash.
TWINS = b"108870", b"120076"
TEXTS = {
    "uuid": lambda rng: str(uuid.UUID(int=rng.getrandbits(128), version=4)).encode(),
    "counter": lambda rng: b"100%%c-%d" % rng.randrange(10 ** rng.randint(1, 5)),
    "binary": lambda rng: rng.randbytes(rng.choice((0, 1, 3, 255))),
    "equal": lambda _: b"%",
}


def number(rng):
    return rng.choice((0, 0, 0, 120, -40_000, 2**32, -(2**63), 2**63 - 9)) + rng.randrange(9)


def loaded(empty, frames):
    empty.load(frames)
    return empty


@pytest.mark.parametrize("chunk_max", [1, 4, 16])
def test_sorted_pairs(chunk_max):
    rng, real, model = random.Random(chunk_max), SortedPairs(chunk_max), []
    for _ in range(200):
        frames, before = real.dump(), model
        one, *more = {(number(rng), number(rng)) for _ in range(8)}.difference(model)
        assert one not in real
        with pytest.raises(KeyError):
            real.remove(*one)
        assert real.add(*one) == any(first == one[0] for first, _ in model)
        real.extend(*zip(*sorted(more), strict=True))
        model = sorted([*model, one, *more])
        assert real.pop(2) == [model.pop(0)[1], model.pop(0)[1]]
        for pair in rng.sample(model, len(model) // rng.choice((1, 2, 9, 9, 99, 99, 99))):
            assert pair in real
            real.remove(*pair)
            model.remove(pair)
        assert (len(real), list(real.after(START))) == (len(model), model)
        assert list(real.after(one)) == [pair for pair in model if pair > one]
        assert list(real.seconds_of(one[0])) == [b for a, b in model if a == one[0]]
        assert real.count_until(one[0], 20) == min(sum(a <= one[0] for a, _ in model), 20)
        assert list(loaded(SortedPairs(), frames).after(START)) == before
        assert real.nbytes == loaded(SortedPairs(), real.dump()).nbytes


def test_a_map_takes_values_of_any_width_in_any_order():
    rng, real, model = random.Random(1), OffsetMap(8), {}
    for end in range(3, 600, 3):
        new = {end * end + step: number(rng) for step in range(3)}
        real.extend(list(new), list(new.values()))
        model |= new
        offset = rng.choice(list(model)) + rng.randrange(2)
        model[offset] = number(rng)
        real.put(offset, model[offset])
    assert {offset: real.get(offset) for offset in model} == model


@pytest.mark.parametrize("kind", TEXTS)
def test_offset_texts(kind):
    rng, real, model = random.Random(1), OffsetTexts(8), {}
    for end in range(5, 600, 5):
        frames, blocks, before = real.dump(), real.snapshot(), model.copy()
        for offset in [*range(end - 5, end), rng.randrange(end)]:
            real[offset] = model[offset] = TEXTS[kind](rng)
        for offset in rng.sample(range(end), end // rng.choice((2, 20, 20, 99))):
            assert real.pop(offset, None) == model.pop(offset, None)
        assert (len(real), real) == (len(model), model)
        assert loaded(OffsetTexts(), frames) == before
        assert {at: text for block in blocks for at, text in block.items()} == before
    for offset in model:
        del real[offset]
    assert real.nbytes == 0


@pytest.mark.parametrize("loose_max", [0, 1, 3])
def test_ids_are_exact_although_hashes_collide(loose_max):
    assert hash_of(TWINS[0]) == hash_of(TWINS[1])
    rng, real, model = random.Random(1), TieredIds(loose_max), {}
    for offset in range(300):
        job_id, gone = rng.choices((*TWINS, b"a", b"b", b"c"), k=2)
        assert real.claim(job_id, offset) == model.setdefault(job_id, offset)
        real.discard([model.pop(gone, offset + 1)])
        assert real == model and gone not in real
        assert real.by_offset == {at: text for text, at in model.items()}
        assert len(real.packed.by_hash) == len(real.packed)


@pytest.mark.parametrize("loose_max", [0, 3])
def test_ids_that_come_and_go_in_batches_are_exact_and_leave_snapshots_alone(loose_max):
    rng, real, model = random.Random(1), TieredIds(loose_max), {}
    index = real.packed.by_hash = SortedPairs(8)
    real.packed.by_offset = OffsetTexts(8)
    known = [*TWINS, b"", *(b"%d" % number for number in range(60))]
    for first in range(0, 60_000, 200):
        ids = rng.choice((rng.sample, rng.choices))(known, k=rng.randrange(20))
        jobs = dict(enumerate(ids, first))
        before, snapshot = list(index.columns()), index.columns()
        holders = [model.setdefault(text, at) if text else at for at, text in jobs.items()]
        assert real.claim_all(ids, list(jobs)) == holders
        real.discard([model.pop(gone, first - 1) for gone in rng.sample(known, 12)])
        assert real == model and list(snapshot) == before
        pairs = sorted((hash_of(text), at) for at, text in real.packed.by_offset.items())
        assert list(index.after((-1, 0))) == pairs and len(index) == len(real.packed)
    real.discard(list(model.values()))
    assert real.nbytes == 0


def test_scattered_survivors_do_not_keep_the_memory_of_their_neighbours():
    rng, ids = random.Random(1), TieredIds(0)
    for offset in range(20_000):
        ids.claim(TEXTS["uuid"](rng), offset)
    assert ids.nbytes < 30 * len(ids)
    ids.discard([offset for offset in range(20_000) if offset % 20])
    assert ids.nbytes < 64 * len(ids)


@pytest.mark.parametrize("asked", [range(60), range(60, 0, -1), [99, 3, 21, 12, 4, 0]], ids=str)
def test_a_map_gets_many_values_from_chunks_with_and_without_gaps(asked):
    real, offsets = OffsetMap(8), [*range(2, 10), *range(20, 28), *range(30, 50, 2)]
    real.extend(offsets, [7 * offset for offset in offsets])
    assert real.get_all(asked) == [7 * offset * (offset in offsets) for offset in asked]


@pytest.mark.parametrize("swapped", [False, True])
def test_a_map_gets_and_discards_runs_across_chunks_and_gaps(swapped):
    rng, real, model = random.Random(1), OffsetMap(32), {at: 7 * at for at in range(1, 3_000)}
    real.extend(list(model), list(model.values()))
    for _ in range(100):
        first = rng.randrange(3_000)
        asked = [at for at in range(first, first + rng.randrange(9, 70)) if rng.random() < 0.98]
        if swapped:
            asked[2], asked[3] = asked[3], asked[2]
        assert real.get_all(asked) == [model.pop(at, 0) for at in asked]
        real.discard(asked)
        assert real.between(0, 3_000) == model

"""The containers of the state beside sets, dicts and sorted lists."""

from __future__ import annotations

from itertools import product

import pytest

from logd.model.queue_config import QueueConfig
from logd.native.wide import remove_wide
from logd.queues.containers.offset_map import OffsetMap
from logd.queues.containers.offsets import PAGE, OffsetSet
from logd.queues.ended import Ended, Ending
from logd.queues.key_search import KeySearch
from logd.queues.timers import Timers
from logd.queues.waiting import Waiting
from logd.testing.rng import SimRng
from tests.support.samples import sampled


@pytest.fixture(params=sampled(range(40), first=2))
def rng(request):
    return SimRng(request.param)


def some(rng, items, chance=0.2):
    return [each for each in items if rng.chance(chance)]


def test_offset_set(rng):
    real, model = OffsetSet(), set()
    borders = [page * PAGE + step for page in (0, 1, 2, 2**30) for step in (0, 1, PAGE - 1)]
    for _ in range(80):
        start, probe = rng.choices(borders, k=2)
        offsets = range(start, start + rng.choice((1, 2, 3, PAGE, PAGE + 2)))
        if rng.chance(0.4):
            real.update(offsets)
            model.update(offsets)
        else:
            real.remove([each for each in offsets if each in model])
            model.difference_update(offsets)
            with pytest.raises(KeyError):
                real.remove([start])
        if rng.chance(0.2):
            real = OffsetSet.restored(*real.dump())
        assert (len(real), probe in real) == (len(model), probe in model)
        assert list(real.starting_at(probe)) == sorted(filter(probe.__le__, model))


def test_offset_map(rng):
    real, model = OffsetMap(), {}
    for first in range(0, 400, 4):
        new = {offset: rng.randrange(3) for offset in range(first, first + 3)}
        real.extend(list(new), list(new.values()))
        gone = some(rng, range(first + 4))
        real.discard(gone)
        model = {at: value for at, value in (model | new).items() if value and at not in gone}
        if rng.chance(0.2):
            frames, real = real.dump(), OffsetMap(8)
            real.load(frames)
        near = range(first - 9, first + 2)
        assert len(real) == len(model)
        assert [real.get(at) for at in near] == [model.get(at, 0) for at in near]
        assert real.between(near.start, near.stop) == {at: model[at] for at in near if at in model}


@pytest.mark.parametrize("unpacked_max", [0, 5, 999])
def test_ended(rng, unpacked_max):
    real, model, unplaced = Ended(unpacked_max), {}, []
    for turn in range(1, 150):
        new = [offset for offset in rng.sample(range(60), rng.randrange(5)) if offset not in model]
        real.extend(new, 10 * turn, Ending(turn // 2, -turn))
        model |= {offset: (serial, turn) for serial, offset in enumerate(new, 10 * turn)}
        unplaced.append(turn)
        while unplaced and rng.chance(0.55):
            real.placed(unplaced[0], 7 * unplaced.pop(0))
        real.remove(gone := some(rng, model, 0.1))
        left, count = [offset for offset in model if offset not in gone], rng.choice((0, 0, 2))
        assert real.pop(count) == left[:count]
        model = {offset: model[offset] for offset in left[count:]}
        if rng.chance(0.1):
            rows, real = list(real.rows()), Ended(unpacked_max)
            for start in range(0, len(rows), 4):
                real.load(list(zip(*rows[start : start + 4], strict=True)))
        endings = [(n // 2, -n if n in unplaced else 7 * n) for _, n in model.values()]
        times, cursor = [ms for ms, _ in endings], 10 * (turn - 1) + 1
        assert (len(real), list(map(real.ending, model))) == (len(model), endings)
        assert set(filter(real.__contains__, range(60))) == set(model)
        old = [at for at, ms in zip(model, times, strict=True) if ms <= turn // 2 - 2]
        assert list(real.latest_until(turn // 2 - 2)) == old[::-1]
        assert real.oldest_ms == min(times, default=None)
        assert real.count_until(turn // 2 - 2, 3) == min(sum(t <= turn // 2 - 2 for t in times), 3)
        assert [*real.before(cursor)][::-1] == [
            (n, at) for at, (n, _) in model.items() if n < cursor
        ]


@pytest.mark.parametrize("chunk_max", [1, 2, 3])
def test_timers_in_every_order_of_six_jobs(chunk_max):
    for dues in product((1, 2, 3), repeat=6):
        real, entries = Timers(chunk_max), list(zip(dues, (3, 0, 5, 1, 4, 2), strict=True))
        for entry in entries:
            real.add(*entry)
        for now_ms in range(4):
            expected = sorted(offset for due_ms, offset in entries if due_ms == now_ms)
            assert real.pop(real.count_due(now_ms, 9)) == expected, dues


@pytest.mark.parametrize("chunk_max", [1, 2, 5])
def test_timers_while_time_passes(rng, chunk_max):
    real, model, unused = Timers(chunk_max), [], rng.sample(range(999), 999)
    for now_ms in range(200):
        for _ in range(rng.randrange(5)):
            model.append((now_ms + rng.choice((0, 1, 2, 3, 8, 20)), unused.pop()))
            real.add(*model[-1])
        gone = {offset for _, offset in some(rng, model)} if rng.chance(0.1) else set()
        if gone:
            real.discard(gone)
        model, most = sorted(each for each in model if each[1] not in gone), rng.randint(1, 6)
        due = [offset for due_ms, offset in model if due_ms <= now_ms][:most]
        assert real.pop(real.count_due(now_ms, most)) == due
        del model[: len(due)]
        assert (len(real), real.next_due_ms) == (len(model), model[0][0] if model else None)
        assert all(0 < len(chunk) <= chunk_max for chunk in real.by_due.chunks)
        for entry in [(0, -1), *some(rng, model)]:
            assert real.due_ms_of(entry[1]) == entry[0]
            assert list(real.after(entry)) == [each for each in model if each > entry]


def naive_startable(waiting, keys, started, per_key):
    busy, found = [keys[offset] for offset in started], []
    for _, offset in sorted(waiting):
        if offset in started or not keys[offset]:
            found.append(offset)
        elif busy.count(keys[offset]) < per_key:
            busy.append(keys[offset])
            found.append(offset)
    return found


@pytest.mark.parametrize("per_key", [1, 2])
def test_waiting(rng, per_key):
    real, waiting, running, started = Waiting(remove_wide), set(), [], set()
    ranks, keys = rng.choices((0, 0, 1, 5), k=250), rng.choices((0, 1, 1, 2, 3), k=250)
    real.ranks.extend(range(250), ranks)
    real.keys.extend(range(250), keys)
    for new in rng.sample(range(250), 250):
        back = [new, *some(rng, running)]
        real.add(back)
        waiting |= {(ranks[offset], offset) for offset in back}
        gone = [offset for _, offset in some(rng, sorted(waiting), 0.02)]
        real.remove(gone)
        gone += some(rng, [offset for offset in running if offset not in back], 0.3)
        real.end(gone)
        running = [offset for offset in running if offset not in back + gone]
        waiting, started = {each for each in waiting if each[1] not in gone}, started - set(gone)
        count, expected = rng.randint(1, 4), naive_startable(waiting, keys, started, per_key)
        found = KeySearch(real, QueueConfig(per_key=per_key)).startable(count)
        assert found == expected[:count]
        del found[rng.randint(0, 4) :]
        real.lease(found)
        running, started = running + found, started | set(found)
        waiting = {each for each in waiting if each[1] not in found}
        cursor = (ranks[new], new)
        assert (len(real), new in real) == (len(waiting), cursor in waiting)
        assert list(real.after(cursor)) == sorted(each for each in waiting if each > cursor)
        assert real.oldest() == min((offset for _, offset in waiting), default=None)

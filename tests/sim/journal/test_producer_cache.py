"""Producers that have ended make room for active ones, whose batches never wait for a file."""

import asyncio
import random
from collections import Counter

import pytest
from logd_wire import read_header
from logd_wire.batch import TRANSACTIONAL_BIT

from logd.runtime.partitions import producer_cache
from logd.runtime.partitions.producer_cache import bound_cached_producers, cached_max_of
from logd.storage.idle_producers import IdleProducers
from tests.sim.journal.rig import on_virtual_time, warm
from tests.support.driver_bench import append
from tests.support.loops import until
from tests.support.needs import compiled_only
from tests.unit.storage.kit import make_batch

KEYS = [(b"t" * 16, number) for number in range(10)]


async def bounded(cached_max):
    rig = await warm(keys=KEYS, journal_bytes=1 << 30)
    targets, driver = list(rig.targets.values()), rig.driver
    driver.producers.room = cached_max
    for each in targets:
        idle = IdleProducers(rig.files, each.log.view.directory, driver.producers)
        each.log.producer_state.spill_to(idle)
    task = asyncio.ensure_future(bound_cached_producers(lambda: targets, driver, cached_max))
    return driver, targets, task


def send(driver, target, producer_id, sequence):
    batch = make_batch(size=1, producer=(producer_id, 0, sequence))
    return append(driver, target, batch, read_header(batch))


def cached(targets):
    return [each.log.producer_state.cached for each in targets]


@compiled_only
def test_the_default_keeps_300_producers_on_1000_partitions_after_a_spill():
    assert cached_max_of(0) * 3 // 4 >= 1.2 * 300 * 1_000
    assert cached_max_of(7) == 7


@compiled_only
@on_virtual_time
async def test_each_new_set_of_producers_needs_no_search_and_enters_the_tails(monkeypatch):
    # As 300 producers on 1 000 partitions with the default bound, which are sampled too.
    driver, targets, task = await bounded(500)
    monkeypatch.setattr(producer_cache, "_SAMPLES", 160)
    counts, take, call = Counter(), IdleProducers.take, driver.borrow

    def counted_call(*arguments, **named):
        counts["spills"] += 1
        return call(*arguments, **named)

    def counted_take(idle, ids):
        counts["searches"] += 1
        return take(idle, ids)

    monkeypatch.setattr(driver, "borrow", counted_call)
    monkeypatch.setattr(IdleProducers, "take", counted_take)
    rng, first = random.Random(0), {}
    for run in range(5):
        # Three nodes hand out ids, each from its own block.
        ids = [1_000 * node + 10 * run + each for node in range(3) for each in range(10)]
        pairs = [(target, each) for target in targets for each in ids]
        for sequence in range(2):
            rng.shuffle(pairs)
            before = driver.tails.appended_batches
            for at in range(0, len(pairs), 20):
                answers = [send(driver, *pair, sequence) for pair in pairs[at : at + 20]]
                first.setdefault(pairs[at], (sequence, await answers[0]))
                await asyncio.gather(*answers)
                assert sum(cached(targets)) <= 500 + 2 * 20
            assert driver.tails.appended_batches - before >= len(pairs) - 20
    assert counts["searches"] == 0
    assert 0 < counts["spills"] <= 8 * len(targets)

    for pair, (sequence, stored) in first.items():
        again = await send(driver, *pair, sequence)
        assert (again.duplicate, again.base_offset) == (True, stored.base_offset)
    assert counts["searches"]
    task.cancel()


@pytest.mark.parametrize("has_open_transactions", [False, True])
@on_virtual_time
async def test_the_idlest_of_the_node_leave_unless_they_must_stay(has_open_transactions):
    driver, targets, task = await bounded(17)
    for number, target in enumerate(targets[:3]):
        for each in range(6):
            if number == 0 and has_open_transactions:
                header = read_header(make_batch(producer=(each, 0, 0)))
                target.log.producer_state.record(
                    header._replace(attributes=TRANSACTIONAL_BIT), 0, 0
                )
            else:
                await send(driver, target, each, 0)
    await until(lambda: sum(cached(targets)) < 18)
    assert cached(targets[:3]) == ([6, 0, 6] if has_open_transactions else [0, 6, 6])
    task.cancel()

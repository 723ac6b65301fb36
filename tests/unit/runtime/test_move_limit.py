"""How fast a leader sends to the replicas that a reassignment adds."""

from __future__ import annotations

from dataclasses import replace

import pytest

from tests.support.loops import settle
from tests.support.partitions import led_by
from tests.support.replica_sessions import MOVE_RATE, Rig, offsets

BATCH_BYTES = 10_000
BATCHES = 100
PER_SECOND = MOVE_RATE // BATCH_BYTES


@pytest.fixture
async def rig():
    """Nodes 1 and 3 have a log that node 2 lacks."""
    rig = Rig()
    rig.bench.free_bytes = 1 << 30
    await rig.bench.lead(led_by(1, isr=(1, 3)))
    await rig.wrote(*[1] * BATCHES, size=BATCH_BYTES)
    rig.bench.followers_at(BATCHES, 3)
    change(rig, adding=(2,), target=(1, 2, 3))
    yield rig
    await rig.bench.spawn.cancel_all()


def change(rig, **fields):
    state = rig.partition.state
    rig.bench.follow(replace(state, partition_epoch=state.partition_epoch + 1, **fields))


async def copied(rig, *, start=0, ms=1000, clients=False, written=0):
    """The batches that a follower gets in this time if it answers at once."""
    end, until_ms = start, rig.bench.now_ms + ms
    rig.at(end, 4 if end else -1)
    await rig.wrote(*[1] * written, size=BATCH_BYTES)
    while rig.bench.now_ms < until_ms:
        rig.client_bytes += clients
        waiting = rig.asking()
        await settle()
        if waiting.cancel():
            rig.bench.now_ms += 10
        elif sent := sum(len(offsets(chunk)) for chunk in waiting.result()):
            end += sent
            rig.at(end)
    return end - start


async def test_a_move_has_the_full_rate_only_while_clients_rest(rig):
    assert await copied(rig, clients=True) == pytest.approx(PER_SECOND / 4, abs=1)
    await copied(rig)
    assert await copied(rig) == pytest.approx(PER_SECOND, abs=2)


async def test_what_producers_add_comes_on_top_of_the_limit(rig):
    assert await copied(rig, written=30) == pytest.approx(PER_SECOND + 30, abs=2)


async def test_streams_share_the_limit(rig):
    rig.limit.charge(MOVE_RATE // 2, rig.bench.now_ms)
    assert await copied(rig) == pytest.approx(PER_SECOND / 2, abs=2)


@pytest.mark.parametrize("fields", [{"adding": (), "target": ()}, {"isr": (1,)}])
async def test_a_returning_replica_and_one_that_writes_need_are_not_limited(rig, fields):
    change(rig, **fields)
    assert await copied(rig, ms=10) == BATCHES


async def test_a_replica_at_the_high_watermark_is_not_limited(rig):
    await rig.wrote(*[1] * 30, size=BATCH_BYTES)
    assert await copied(rig, start=BATCHES, ms=10) == 30

"""Many producers on three simulated nodes share group commits, and lose nothing by the wait."""

import asyncio
import random
from contextlib import AsyncExitStack, asynccontextmanager

import pytest

from logd.testing import run
from tests.support.needs import compiled_only
from tests.support.replicated_topic import all_alike, created, everything

pytestmark = compiled_only

PRODUCERS, EACH = 60, 12
#: The longest time between two records of a producer.
GAP_S = 0.16


def tails_of(cluster, node):
    return cluster.processes[node].node.broker.driver.tails


@asynccontextmanager
async def crowd(cluster, count=PRODUCERS, gap_s=GAP_S):
    """The leader, and a function that has each producer send at random times."""
    leader, rng = await created(cluster, segment_bytes="1MiB"), random.Random(1)
    now_ms, sent = cluster.clock.monotonic_ms, [0] * count

    async def send(number, producer):
        waits = []
        for _ in range(EACH):
            await asyncio.sleep(rng.random() * gap_s)
            begun_ms = now_ms()
            await producer.send_and_wait("t", b"%d" % (1000 * number + sent[number]))
            waits.append(now_ms() - begun_ms)
            sent[number] += 1
        return max(waits)

    async with AsyncExitStack() as stack:
        producers = [await stack.enter_async_context(cluster.producer()) for _ in range(count)]
        yield leader, lambda active=count: asyncio.gather(*map(send, range(active), producers))


def commits(count, interval):
    async def scenario(cluster):
        async with crowd(cluster, count) as (_, send):
            await send()
            journals = [each.node.broker.driver.journal for each in cluster.processes.values()]
            before = sum(each.sequence for each in journals)
            longest_ms = max(await send())
        return sum(each.sequence for each in journals) - before, longest_ms

    return run(scenario, nodes=3, config={"replication.commit_interval_ms": interval})


def test_many_producers_share_commits_and_wait_at_most_the_interval():
    at_once, at_once_ms = commits(PRODUCERS, "0")
    shared, shared_ms = commits(PRODUCERS, "20ms")
    assert shared < at_once / 2
    assert shared_ms <= at_once_ms + 20


@pytest.mark.parametrize(
    ("count", "interval", "is_held"),
    [(PRODUCERS, "12ms", True), (PRODUCERS, "0", False), (8, "12ms", False)],
)
def test_held_runs_are_counted(count, interval, is_held):
    async def scenario(cluster):
        async with crowd(cluster, count) as (leader, send):
            await send()
            return tails_of(cluster, leader).delayed_runs

    config = {"replication.commit_interval_ms": interval}
    assert bool(run(scenario, nodes=3, config=config)) is is_held


def test_producers_that_wait_for_their_responses_are_not_slowed_down():
    async def scenario(cluster):
        async with crowd(cluster, gap_s=0) as (_, send):
            begun_ms = cluster.clock.monotonic_ms()
            # Long enough for several censuses.
            for _ in range(4):
                await send()
            return cluster.clock.monotonic_ms() - begun_ms

    at_once_ms, delayed_ms = (
        run(scenario, nodes=3, config={"replication.commit_interval_ms": interval})
        for interval in ("0", "100ms")
    )
    assert delayed_ms <= 1.1 * at_once_ms


def test_a_few_producers_never_wait():
    assert commits(8, "100ms") == commits(8, "0")


def test_nothing_waits_once_the_others_have_gone():
    async def scenario(cluster):
        async with crowd(cluster) as (_, send):
            await send()
            await asyncio.sleep(2)
            return max(await send(1))

    assert run(scenario, nodes=3, config={"replication.commit_interval_ms": "50ms"}) < 15


@pytest.mark.parametrize("fault", ["crash", "stop", "isolate"])
def test_held_batches_are_stored_once_and_in_order_when_their_leader_goes(fault):
    async def scenario(cluster):
        async with crowd(cluster) as (leader, send):
            tails, sending = tails_of(cluster, leader), send()
            while tails.ready or not tails.delayed_runs or tails.open_batches < 4:
                assert not sending.done(), "no run was held"
                await asyncio.sleep(0.001)
            if fault == "isolate":
                cluster.isolate(leader)
                await sending
                cluster.heal()
            else:
                await getattr(cluster, fault)(leader)
                await sending
                await cluster.restart(leader)
        await all_alike(cluster)
        return await everything(cluster, PRODUCERS * EACH)

    by_producer = sorted(run(scenario, nodes=3), key=lambda value: value // 1000)
    assert by_producer == [1000 * number + at for number in range(PRODUCERS) for at in range(EACH)]

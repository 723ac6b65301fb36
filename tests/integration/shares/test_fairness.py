"""No partition, member or record of a share group pays for another one."""

from __future__ import annotations

import asyncio
from collections import Counter

import pytest

from logd.testing import run
from tests.integration.shares.rig import EARLIEST, begin, leader_of, write
from tests.support.cluster_metadata import formed
from tests.support.shares import ACCEPT, RELEASE, RENEW, Member, configure

LOCK = {"share_record_lock_duration_ms": 3_000}
WHOLE_BATCHES = {"share_acquire_mode": 0}


async def work_long(member, job, fetchers, count=1, **terms):
    """As Java's consumer does: it renews, fetches on, and leaves what it gets in its buffer."""
    buffered = []
    for _ in range(20):
        assert not await member.say(RENEW, job)
        for each in fetchers:
            buffered += await each.fetch(count, **terms)
        await asyncio.sleep(0.5)
    assert not await member.say(ACCEPT, job)
    return buffered


@pytest.mark.parametrize(
    ("count", "terms", "buffered"), [(1, {}, 0), (2, {}, 2), (1, WHOLE_BATCHES, 2)]
)
@pytest.mark.parametrize("limit", [2, 5])
def test_a_renewal_costs_the_waiting_records_no_attempt(limit, count, terms, buffered):
    async def scenario(cluster):
        a = await begin(cluster, 3, share_delivery_count_limit=limit, **LOCK)
        [job] = await a.fetch(1)
        assert len(await work_long(a, job, [a], count, **terms)) == buffered
        assert [it[1:3] for it in await a.fetch()] == [(1, 1), (2, 1)]

    run(scenario)


def test_a_renewal_costs_no_attempt_on_another_node_either():
    async def scenario(cluster):
        await formed(cluster)
        await cluster.create_topic("t", partitions=3)
        await configure(cluster, **EARLIEST, **LOCK)
        here, there = (Member(cluster, node=leader_of(cluster, number=it)) for it in (0, 1))
        assert here.connection.node is not there.connection.node
        await here.join()
        here.assigned, there.assigned = [0], [1]
        for number in (0, 1):
            await write(cluster, 1, partition=number)
        [job], [_fetched_ahead] = await here.fetch(1), await there.fetch(1)
        assert not await here.say(RENEW, job)
        await work_long(here, job, [there], **WHOLE_BATCHES)
        assert [it[:3] for it in await there.fetch()] == [(1, 0, 1)]

    run(scenario, nodes=3)


def test_a_member_with_a_long_job_works_on_others_but_gets_no_last_attempt():
    async def scenario(cluster):
        a = await begin(cluster, 3, share_delivery_count_limit=2)
        [job] = await a.fetch(1)
        assert not await a.say(RENEW, job)
        [other] = await a.fetch(2)
        assert not await a.say(RELEASE, other)
        assert await a.fetch() == []
        [last] = await a.fetch(verdicts=[(job, ACCEPT)])
        assert not await a.say(RENEW, last)
        assert (last[1:3], await a.fetch()) == ((1, 2), [])

    run(scenario)


def test_a_renewed_lock_that_expires_costs_its_own_attempt():
    async def scenario(cluster):
        a = await begin(cluster, 1, **LOCK)
        assert not await a.say(RENEW, *await a.fetch())
        await asyncio.sleep(4)
        assert [it.deliveries for it in await a.fetch()] == [2]

    run(scenario)


@pytest.mark.parametrize("partitions", [2, 3, 20])
def test_partitions_take_turns_when_bytes_limit_a_fetch(partitions):
    async def scenario(cluster):
        a = await begin(cluster, 0, partitions)
        async with cluster.producer() as producer:
            for number in 6 * list(range(partitions)):
                await producer.send_and_wait("t", bytes(1_000), partition=number)
        served, held = Counter(), []
        while served.total() < 3 * partitions:
            held = await a.fetch(verdicts=[(it, ACCEPT) for it in held], max_bytes=1_500)
            served.update(it.partition for it in held)
        assert min(served[number] for number in range(partitions)) >= 2

    run(scenario)


def test_a_batch_that_far_exceeds_the_demand_is_split():
    async def scenario(cluster):
        a = await begin(cluster, 600)
        assert await a.offsets(5, **WHOLE_BATCHES) == list(range(5))
        assert await a.offsets(500, **WHOLE_BATCHES) == list(range(5, 600))

    run(scenario)


def test_a_new_member_takes_only_its_part_also_from_a_new_coordinator():
    async def settled(members):
        for each in 2 * members:
            await each.heartbeat()
        return {(each.name, number) for each in members for number in each.assigned}

    async def scenario(cluster):
        members = [await begin(cluster, 0, 12)]
        members += [await Member(cluster, name).join() for name in "cd"]
        before = await settled(members)
        await cluster.crash()
        await cluster.restart()
        members.append(await Member(cluster, "b").join())
        after = await settled(members)
        assert [name for name, _ in after - before] == ["b"] * 3 and len(after) == 12

    run(scenario)

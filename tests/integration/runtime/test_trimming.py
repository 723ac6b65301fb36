"""Trims of partitions that three nodes have: what was taken away never comes back."""

from __future__ import annotations

import asyncio

import pytest
from logd_wire.errors import NotLeaderError, OutcomeUnknownError

from logd.model.ids import NO_NODE
from logd.testing import MemoryCluster, run
from tests.support.replicated_topic import (
    NODES,
    all_in_sync,
    copy_on,
    created,
    everything,
    isr,
    leading,
    others,
    send,
    until,
)


async def filled(cluster: MemoryCluster, **config: str) -> int:
    """Ten records, everywhere; returns who leads."""
    leader = await created(cluster, **config)
    async with cluster.producer(node=leader) as producer:
        await send(producer, 0, 10)
    await all_in_sync(cluster)
    return leader


async def trim(cluster: MemoryCluster, offset: int) -> dict[int, int]:
    return dict(await cluster.admin(node=leading(cluster)).delete_records("t", {0: offset}))


def starts(cluster: MemoryCluster) -> list[int]:
    return [copy_on(cluster, node).view.start_offset for node in NODES]


@pytest.mark.parametrize("offset", [4, 10, -1])
def test_once_it_is_answered_another_leader_has_done_it_too(offset: int) -> None:
    async def scenario(cluster: MemoryCluster) -> None:
        leader = await filled(cluster)
        start = 10 if offset == -1 else offset
        assert await trim(cluster, offset) == {0: start}
        await cluster.crash(leader)
        await until(lambda: leading(cluster) not in (leader, NO_NODE))
        assert copy_on(cluster, leading(cluster)).view.start_offset == start
        assert await everything(cluster, 10 - start) == list(range(start, 10))
        await cluster.restart(leader)
        await all_in_sync(cluster)
        assert starts(cluster) == [start] * 3

    run(scenario, nodes=3)


def test_a_replica_that_is_away_is_not_waited_for_and_comes_in_sync_without_it() -> None:
    async def scenario(cluster: MemoryCluster) -> None:
        leader = await filled(cluster)
        away, stays = others(leader)
        await cluster.crash(away)
        await until(lambda: away not in isr(cluster))
        async with asyncio.timeout(1):
            await trim(cluster, 4)
        assert copy_on(cluster, stays).view.start_offset == 4
        await cluster.restart(away)
        await until(lambda: away in copy_on(cluster, leader).state.isr)
        assert starts(cluster) == [4, 4, 4]

    run(scenario, nodes=3)


def test_after_a_crash_of_all_what_was_trimmed_counts_as_committed() -> None:
    """The high watermark on disk is older than the trim, and a replica that was away follows."""

    async def scenario(cluster: MemoryCluster) -> None:
        leader = await filled(cluster)
        away, lost = others(leader)
        await cluster.crash(away)
        await until(lambda: away not in isr(cluster))
        await trim(cluster, 10)
        await asyncio.gather(cluster.crash(leader), cluster.crash(lost))
        await asyncio.gather(cluster.restart(leader), cluster.restart(away))
        await until(lambda: isr(cluster) == sorted((leader, away)))
        assert copy_on(cluster, away).view.start_offset == 10
        async with cluster.producer(node=leader) as producer:
            await send(producer, 10, 1)

    run(scenario, nodes=3)


def test_when_a_replica_in_sync_does_not_follow_that_is_said() -> None:
    async def scenario(cluster: MemoryCluster) -> None:
        leader = await filled(cluster)
        controller = cluster.leader()
        if controller == leader:
            leader = others(leader)[0]
            await cluster.admin().transfer_leader("t", 0, leader)
            await until(lambda: copy_on(cluster, leader).replicated_end == 10)
        # The controller hears of it, and counts on it.
        (silent,) = {*NODES} - {leader, controller}
        link = (cluster.processes[silent].name, cluster.processes[leader].peer_address)
        cluster.network.partition(lambda *ends: ends == link)
        with pytest.raises(OutcomeUnknownError, match="not every replica in sync") as refused:
            await trim(cluster, 4)
        assert refused.value.hint == "trim it again"
        cluster.heal()
        assert await trim(cluster, 4) == {0: 4}
        assert starts(cluster) == [4, 4, 4]

    run(scenario, nodes=3)


def test_below_min_insync_replicas_it_is_done_and_not_promised() -> None:
    async def scenario(cluster: MemoryCluster) -> None:
        await cluster.create_topic("t", partitions=6, config={"min.insync.replicas": "3"})
        async with cluster.producer() as producer:
            for partition in range(6):
                await producer.send_and_wait("t", b"v", partition=partition)
        node = cluster.processes[1].node
        led = [each for each in node._partitions.all() if each.is_led_here]
        await cluster.crash(3)
        await until(lambda: all(len(each.state.isr) == 2 for each in led))
        began = asyncio.get_running_loop().time()
        answers = await node.broker.logs.trim("t", {each.id.partition: 1 for each in led})
        assert len(answers) > 1
        assert asyncio.get_running_loop().time() - began < 11, "they wait together"
        for answer in answers.values():
            assert isinstance(answer, OutcomeUnknownError)
            assert "2 replicas in sync, 3 (min.insync.replicas) have to be" in answer.message
        assert {each.view.start_offset for each in led} == {1}

    run(scenario, nodes=3)


def test_who_waits_hears_that_the_leadership_ended() -> None:
    async def scenario(cluster: MemoryCluster) -> None:
        leader = await filled(cluster)
        cluster.isolate(leader)
        broker = cluster.processes[leader].node.broker
        waiting = asyncio.ensure_future(broker.logs.trim("t", {0: 4}))
        await until(lambda: leading(cluster) != leader)
        cluster.heal()
        answer = (await waiting)[0]
        assert isinstance(answer, NotLeaderError)
        assert "does not lead it any more" in answer.message
        assert await trim(cluster, 4) == {0: 4}
        assert starts(cluster) == [4, 4, 4]

    run(scenario, nodes=3)


def test_a_trim_goes_to_the_next_leader_when_its_own_has_just_died() -> None:
    async def scenario(cluster: MemoryCluster) -> None:
        leader = await filled(cluster)
        admin = cluster.admin(node=others(leader)[0])
        await cluster.crash(leader)
        # The end is that of now, also where it is asked for again later.
        assert await admin.delete_records("t", {0: -1}) == {0: 10}
        assert leading(cluster) not in (leader, NO_NODE)
        assert copy_on(cluster, leading(cluster)).view.start_offset == 10

    run(scenario, nodes=3)

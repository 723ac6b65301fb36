"""Share groups through failovers, losses and restores."""

from __future__ import annotations

import asyncio

import pytest

from logd.kafka.errors import Code
from logd.metadata import TransferLeader
from logd.testing import run
from tests.integration.backup.rig import Backups
from tests.integration.runtime import test_recovered_groups as losses
from tests.integration.shares.rig import EARLIEST, begin, coordinator_of, leader_of, position, write
from tests.support.cluster_metadata import broker, formed
from tests.support.loops import until
from tests.support.shares import (
    ACCEPT,
    GROUP,
    RELEASE,
    Member,
    answers_in,
    configure,
    records_in,
)


async def lead(cluster, node, topic="t", number=0):
    topic_id = broker(cluster, node).image.topic_ids[topic]
    if leader_of(cluster, topic, number) != node:
        await broker(cluster, node).submit(TransferLeader(topic_id, number, node))
    await asyncio.sleep(1)


async def apart(cluster, *, coordinator=2, **settings):
    """A member at node 1, which leads `t` and is not the controller."""
    await formed(cluster, 1, 2, 3)
    await begin(cluster, **settings)
    await asyncio.sleep(1)
    await lead(cluster, 1)
    state = await broker(cluster, 1).groups.find(GROUP)
    await lead(cluster, coordinator, "__consumer_offsets", state.partition)
    return await Member(cluster).join()


def test_a_new_leader_delivers_all_but_the_accepted_records():
    async def scenario(cluster):
        a = await apart(cluster)
        held = await a.fetch(5)
        assert not await a.say(RELEASE, held[0])
        assert not await a.say(ACCEPT, held[1], held[3])
        await cluster.crash(1)
        await until(lambda: leader_of(cluster) in (2, 3))
        await asyncio.sleep(1)
        b = await Member(cluster, "b", node=leader_of(cluster)).join()
        assert [it[1:3] for it in await b.fetch(4)] == [(0, 2), (2, 1), (4, 1), (5, 1)]

    run(scenario, nodes=3)


def test_an_acknowledgement_waits_for_the_next_coordinator_and_members_keep_their_locks():
    async def scenario(cluster):
        a = await apart(cluster)
        first, *others = await a.fetch()
        epoch = a.member_epoch
        await cluster.crash(2)
        assert not await a.say(ACCEPT, first)
        assert await coordinator_of(cluster) != 2
        assert await position(cluster) == (1, 9)
        assert not await a.say(ACCEPT, *others)
        assert (await a.heartbeat())["member_epoch"] == epoch

    run(scenario, nodes=3)


@pytest.mark.parametrize("coordinator", [1, 2])
def test_a_leader_that_is_cut_off_answers_no_acknowledgement_and_delivers_nothing(coordinator):
    async def scenario(cluster):
        a = await apart(cluster, coordinator=coordinator)
        b = await Member(cluster, "b").join()
        await b.fetch(1)
        held = await a.fetch(2)
        cluster.isolate(1)
        answers = answers_in(await b.fetch_response())
        assert not any(map(records_in, answers))
        assert await a.say(ACCEPT, *held)

    run(scenario, nodes=3)


def test_a_node_that_stops_counts_no_delivery_against_the_records():
    async def scenario(cluster):
        a = await begin(cluster, 1, share_delivery_count_limit=2)
        await a.say(RELEASE, *await a.fetch())
        [last] = await a.fetch()
        cluster.process.node.broker.begin_stop()
        a.connection.close()
        await asyncio.sleep(1)
        await cluster.restart()
        assert await (await Member(cluster).join()).fetch() == [last]

    run(scenario)


@pytest.mark.parametrize("is_emptied", [False, True])
def test_a_group_skips_nothing_after_an_accepted_loss(is_emptied):
    async def scenario(cluster):
        await formed(cluster, 1, 2, 3)
        await configure(cluster, **EARLIEST)
        await Member(cluster).join()
        watched = await losses.Watched.begin(cluster, min_insync_replicas="1")
        await losses.write(cluster, range(5))
        await losses.only_on_node_4(watched, is_emptied)
        await losses.write(cluster, range(5, 10))
        a = await Member(cluster, node=4).join()
        while held := await a.fetch():
            assert not await a.say(ACCEPT, *held)
        assert await position(cluster) == (10, 0)
        await losses.lose_node_4(watched, is_emptied)
        await losses.write(cluster, range(100, 110))
        await asyncio.sleep(5)
        assert await position(cluster) == (0 if is_emptied else 5, 10)
        b, values = await Member(cluster, node=leader_of(cluster)).join(), []
        while held := await b.fetch():
            values += (int(it.value) for it in held)
        assert values == list(range(100, 110))

    run(scenario, nodes=3)


@pytest.mark.parametrize("is_whole", [True, False])
def test_a_restore_brings_back_the_start_offsets(tmp_path, is_whole):
    async def check(cluster):
        [group] = await cluster.admin().list_groups()
        assert (group.group_id, group.type) == (GROUP, "share")
        b = await Member(cluster, "b").join()
        assert await b.offsets() == [2, 3, 4]
        assert (await b.heartbeat())["error_code"] == Code.NONE

    async def scenario(cluster):
        backups = Backups(tmp_path / "backups")
        a = await begin(cluster, 5)
        held = await a.fetch()
        await a.say(ACCEPT, held[0], held[1], held[3])
        await backups.create(cluster)
        await write(cluster, 5)
        await a.say(ACCEPT, held[2], held[4], *await a.fetch())
        if is_whole:
            async with backups.restored() as new:
                await check(new)
        else:
            await cluster.admin().delete_topic("t")
            await backups.restore_topic(cluster, "t")
            await check(cluster)

    run(scenario)

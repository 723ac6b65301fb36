"""Groups that have read lost records skip none of those that take their place."""

from __future__ import annotations

import asyncio

import pytest
from logd_client import TopicPartition

from logd.groups import Decision
from logd.groups.rewinds import Rewinds
from logd.model.ids import NO_NODE
from logd.runtime.groups.driver import GroupDriver
from logd.testing import run
from tests.integration.runtime.test_cut_short import Watched
from tests.integration.runtime.test_recovery import crash, image, read, recover, write
from tests.support.replicated_topic import NODES, until

T0 = TopicPartition("t", 0)


async def on_one_node(cluster):
    """Write ten records to a topic with one replica. Returns its node, and another."""
    await until(lambda: len(image(cluster).voters) == 3)
    await cluster.create_topic("t", partitions=1, replication_factor=1)
    await write(cluster, range(10))
    [holder] = image(cluster).topic_named("t").partitions[0].replicas
    return holder, holder % 3 + 1


async def lose_all_but(cluster, survivor):
    await asyncio.sleep(1)
    await crash(cluster, *NODES)
    recover(cluster, survivor)
    await cluster.restart(survivor)


@pytest.mark.parametrize("is_kept", [False, True])
def test_a_group_that_starts_after_the_log_has_grown_skips_nothing(is_kept):
    async def scenario(cluster):
        holder, other = await on_one_node(cluster)
        survivor = holder if is_kept else other
        assert await read(cluster, group_id="g") == list(range(10))
        await lose_all_but(cluster, survivor)
        for new in (range(100, 130), range(130, 135)):
            await write(cluster, new, survivor)
            await cluster.stop(survivor)
            await cluster.restart(survivor)
            assert await read(cluster, survivor, group_id="g") == list(new)

    run(scenario, nodes=3, limit_s=300)


def test_a_running_member_whose_session_outlasts_the_recovery_skips_nothing():
    async def scenario(cluster):
        _, survivor = await on_one_node(cluster)
        options = {"auto_offset_reset": "earliest", "session_timeout_ms": 60_000}
        async with cluster.consumer("t", group_id="g", **options) as member:
            for _ in range(10):
                await member.getone()
            await member.commit()
            member.pause(T0)
            await lose_all_but(cluster, survivor)
            await write(cluster, range(100, 130), survivor)
            await asyncio.sleep(10)
            member.resume(T0)
            assert [int((await member.getone()).value) for _ in range(30)] == [*range(100, 130)]

    run(scenario, nodes=3, limit_s=300)


def test_a_decision_that_a_crash_has_cut_short_is_completed(monkeypatch):
    whole, cut = Rewinds.recovered, []

    def first_batch(*arguments):
        cut.append(Decision(whole(*arguments).records[:1], []))
        return cut[-1]

    async def scenario(cluster):
        _, survivor = await on_one_node(cluster)
        await read(cluster, group_id="g")
        with monkeypatch.context() as patch:
            patch.setattr(Rewinds, "recovered", first_batch)
            patch.setattr(GroupDriver, "_tell_topics", lambda *_: None)
            await lose_all_but(cluster, survivor)
            await until(lambda: cut)
            await write(cluster, range(100, 130), survivor)
            await cluster.crash(survivor)
        await cluster.restart(survivor)
        assert await read(cluster, survivor, group_id="g") == list(range(100, 130))
        assert [each.group_id for each in await cluster.admin(node=survivor).list_groups()] == ["g"]

    run(scenario, nodes=3, limit_s=300)


async def only_on_node_4(watched, is_emptied):
    if is_emptied:
        await watched.cluster.admin().reassign_partitions({("t", 0): (4,)})
    else:
        await crash(watched.cluster, 5, 6)
    await until(lambda: watched.state.isr == (4,))


async def lose_node_4(watched, is_emptied):
    cluster = watched.cluster
    await cluster.crash(4)
    await until(lambda: watched.state.leader_id == NO_NODE)
    await cluster.admin().replace_node(4, b"", accept_data_loss=True)
    await (cluster.add(4, peers=NODES) if is_emptied else cluster.restart(5))
    await until(lambda: watched.state.leader_id != NO_NODE)


@pytest.mark.parametrize("is_emptied", [False, True])
def test_groups_skip_nothing_after_an_accepted_loss(is_emptied):
    async def scenario(cluster):
        # The groups' topic gets its replicas before the nodes that fail join.
        await until(lambda: len(image(cluster).voters) == 3)
        await cluster.create_topic("other")
        await read(cluster, topic="other", group_id="idle")
        watched = await Watched.begin(cluster, min_insync_replicas="1")
        await write(cluster, range(5))
        await only_on_node_4(watched, is_emptied)
        await write(cluster, range(5, 10))
        assert await read(cluster, group_id="idle") == list(range(10))
        new = list(range(100, 130))
        async with cluster.consumer("t", group_id="g", auto_offset_reset="earliest") as member:
            for _ in range(10):
                await member.getone()
            await member.commit()
            member.pause(T0)
            await lose_node_4(watched, is_emptied)
            await write(cluster, new)
            await asyncio.sleep(10)
            member.resume(T0)
            assert [int((await member.getone()).value) for _ in new] == new
        assert await read(cluster, group_id="idle") == new
        for node in NODES:
            await cluster.stop(node)
            await cluster.restart(node)
        assert await read(cluster, group_id="idle") == [], "later coordinators move nothing"

    run(scenario, nodes=3, limit_s=300)


@pytest.mark.parametrize("is_emptied", [False, True])
def test_job_ids_skip_after_an_accepted_loss(is_emptied):
    async def scenario(cluster):
        watched = await Watched.begin(cluster, min_insync_replicas="1", queue="true")
        await only_on_node_4(watched, is_emptied)
        lost = await cluster.app().queue("t").add("task", {})
        await lose_node_4(watched, is_emptied)
        later = await cluster.app().queue("t").add("task", {})
        assert later.offset > lost.offset + 10**8

    run(scenario, nodes=3, limit_s=300)

"""Seeded classic members call the handlers of three real nodes, on the virtual loop."""

from __future__ import annotations

import asyncio
import contextlib
import random

import pytest

from logd.groups.classic.consumers import assigned, encode_assignment
from logd.kafka.apis import APIS
from logd.kafka.edge import KafkaCall, KafkaEdge, KafkaSession
from logd.kafka.errors import Code
from logd.kafka.framing import decode_request
from logd.node.logins.origin import Origin
from logd.testing import run
from tests.integration.kafka.test_groups import JOIN, ME, column, committing
from tests.support.cluster_metadata import formed
from tests.support.kafka import frame
from tests.support.loops import until
from tests.support.samples import sampled

NODES = (1, 2, 3)
PARTITIONS = range(6)
REJOIN = {
    Code.UNKNOWN_MEMBER_ID,
    Code.ILLEGAL_GENERATION,
    Code.REBALANCE_IN_PROGRESS,
    Code.MEMBER_ID_REQUIRED,
}


async def call_at(cluster, node_id, api, version, **fields):
    """The response; None if the node is down, or goes down meanwhile."""
    if not cluster.processes[node_id].up:
        return None
    node = cluster.processes[node_id].node
    edge = KafkaEdge(node.services, cluster.clock, dict.fromkeys(NODES, "node:1"))
    _, request = decode_request(frame(api, version, **fields))

    async def handle():
        response = await APIS[api].handler(
            KafkaCall(edge, ME, KafkaSession(edge, Origin(ME.peer)), version, "test"), request
        )
        return {"error_code": 0} | (response if isinstance(response, dict) else await response)

    task = asyncio.ensure_future(handle())
    asyncio.get_running_loop().adopt(task, node)
    await asyncio.wait([task])
    return None if task.cancelled() else task.result()


async def coordinator(cluster, dice):
    while True:
        found = await call_at(cluster, dice.choice(NODES), "FindCoordinator", 3, key="g")
        if found and found["error_code"] != Code.COORDINATOR_NOT_AVAILABLE:
            assert not found["error_code"]
            return found["node_id"]
        await asyncio.sleep(0.2)


class RejoinError(Exception):
    pass


class World:
    def __init__(self, cluster, seed):
        self.cluster, self.dice = cluster, random.Random(seed)
        #: Members by generation and partition.
        self.owners = {}
        self.newest = 0
        self.acknowledged = dict.fromkeys(PARTITIONS, -1)

    async def fail_over(self):
        cluster = self.cluster
        node, fault = await coordinator(cluster, self.dice), self.dice.randrange(3)
        if fault:
            await (cluster.crash if fault == 1 else cluster.stop)(node)
        else:
            cluster.isolate(node)
        await asyncio.sleep(self.dice.uniform(0.5, 6))
        cluster.heal()
        if fault:
            await cluster.restart(node)
        await asyncio.sleep(2)

    async def progress(self):
        before = dict(self.acknowledged)
        await until(lambda: all(self.acknowledged[each] > before[each] + 2 for each in before), 60)


class Member:
    """Counts the offsets of its partitions up, one commit at a time."""

    def __init__(self, world):
        self.world, self.node, self.leaving = world, 1, False
        self.me = {"group_id": "g", "member_id": ""}

    async def ask(self, api, version, **fields):
        cluster, dice = self.world.cluster, self.world.dice
        while True:
            await asyncio.sleep(dice.uniform(0, 0.1))
            newest = self.world.newest
            response = await call_at(cluster, self.node, api, version, **fields)
            if response and dice.random() > 0.03:
                code = column(response)[0] if api == "OffsetCommit" else response["error_code"]
                if code != Code.NOT_COORDINATOR:
                    break
            self.node = await coordinator(cluster, dice)
        if code in REJOIN:
            kept = response.get("member_id", self.me["member_id"])
            self.me["member_id"] = "" if code == Code.UNKNOWN_MEMBER_ID else kept
            raise RejoinError
        assert code == 0
        assert fields.get("generation_id_or_member_epoch", newest) >= newest, "an old owner commits"
        return response

    async def run(self):
        while self.me["member_id"] or not self.leaving:
            with contextlib.suppress(RejoinError):
                if self.leaving:
                    await self.ask("LeaveGroup", 1, **self.me)
                else:
                    await self.work(*await self.join())

    async def join(self):
        joined = await self.ask("JoinGroup", 5, **JOIN | self.me | {"session_timeout_ms": 8_000})
        generation, members = joined["generation_id"], joined["members"]
        order = self.world.dice.sample(PARTITIONS, len(PARTITIONS))
        shares = [
            {
                "member_id": each["member_id"],
                "assignment": encode_assignment({"t": order[n :: len(members)]}),
            }
            for n, each in enumerate(members)
        ]
        synced = await self.ask(
            "SyncGroup", 3, **self.me, generation_id=generation, assignments=shares
        )
        self.world.newest = max(self.world.newest, generation)
        return generation, assigned("consumer", synced["assignment"])["t"]

    async def work(self, generation, held):
        world, me = self.world, self.me | {"generation_id": generation}
        for each in held:
            assert world.owners.setdefault((generation, each), self) is self, "two owners"
        while not self.leaving:
            await asyncio.sleep(0.3)
            for each in held:
                await self.ask("Heartbeat", 3, **me)
                least, topics = (
                    world.acknowledged[each],
                    [{"name": "t", "partition_indexes": [each]}],
                )
                fetched = await self.ask("OffsetFetch", 7, group_id="g", topics=topics)
                (offset,) = column(fetched, "committed_offset")
                assert offset >= least, "a commit is lost"
                await self.ask("OffsetCommit", 7, **committing(offset + 1, **me, to=[("t", each)]))
                world.acknowledged[each] = max(world.acknowledged[each], offset + 1)


@pytest.mark.parametrize("seed", sampled(range(20), 1))
def test_failovers_keep_owners_commits_and_the_generation(seed):
    async def scenario(cluster):
        await formed(cluster, *NODES)
        await cluster.create_topic("t", partitions=len(PARTITIONS))
        world, running = World(cluster, seed), []
        async with asyncio.TaskGroup() as tasks:

            def start():
                member = Member(world)
                running.append((member, tasks.create_task(member.run())))

            for _ in range(3):
                start()
            await world.progress()
            await asyncio.sleep(3)
            generation = world.newest
            for _ in range(2):
                await world.fail_over()
                await world.progress()
            assert world.newest == generation
            for _ in range(3):
                member, task = running.pop(world.dice.randrange(3))
                member.leaving = True
                if world.dice.random() < 0.3:
                    task.cancel()
                start()
                await asyncio.sleep(world.dice.uniform(0, 1.5))
                await world.fail_over()
            await world.progress()
            assert world.newest > generation
            for member, _ in running:
                member.leaving = True

    run(scenario, nodes=3, seed=seed)


def test_no_assignment_is_given_before_it_is_committed():
    async def scenario(cluster):
        await formed(cluster, *NODES)
        node = await coordinator(cluster, random.Random(0))
        await asyncio.sleep(1)

        def ask(api, **fields):
            return call_at(cluster, node, api, 3, **{"group_id": "g", **fields})

        both = await asyncio.gather(ask("JoinGroup", **JOIN), ask("JoinGroup", **JOIN))
        cluster.isolate(node)
        leader_last = sorted(both, key=lambda each: len(each["members"]))
        syncs = [
            ask("SyncGroup", generation_id=1, member_id=each["member_id"]) for each in leader_last
        ]
        answers = await asyncio.gather(*syncs, ask("JoinGroup", **JOIN))
        assert [each["error_code"] for each in answers] == [Code.NOT_COORDINATOR] * 3

    run(scenario, nodes=3)


def test_commits_renew_a_session():
    async def scenario(cluster):
        await cluster.create_topic("t")
        await call_at(cluster, 1, "FindCoordinator", 3, key="g")
        joined = await call_at(cluster, 1, "JoinGroup", 3, **JOIN | {"session_timeout_ms": 3_000})
        me = {"group_id": "g", "member_id": joined["member_id"], "generation_id": 1}
        await call_at(cluster, 1, "SyncGroup", 3, **me)
        for pause_s, code in ((2, 0), (2, 0), (4, Code.UNKNOWN_MEMBER_ID)):
            await asyncio.sleep(pause_s)
            assert column(await call_at(cluster, 1, "OffsetCommit", 7, **committing(1, **me))) == [
                code
            ]

    run(scenario)

"""An idle partition of a fetch session follows its leadership, on the virtual loop."""

from __future__ import annotations

import asyncio

from logd.kafka.edge import KafkaEdge, KafkaSession
from logd.kafka.errors import Code
from logd.metadata import TransferLeader
from logd.node.logins.origin import Origin
from logd.testing import run
from tests.integration.kafka.test_groups import ME
from tests.support.cluster_metadata import broker, formed
from tests.support.kafka import call_in, fetching
from tests.support.loops import until


def test_a_session_is_told_of_each_change_of_leadership():
    async def scenario(cluster):
        await formed(cluster, 1, 2, 3)
        await cluster.create_topic("t", partitions=1)
        topic = broker(cluster, 1).image.topic_named("t")
        own, other, _ = topic.partitions[0].replicas
        node, last = cluster.processes[own].node, {"session_id": 0, "session_epoch": 0}
        edge = KafkaEdge(node.services, cluster.clock, dict.fromkeys((1, 2, 3), "node:1"))
        session = KafkaSession(edge, Origin(ME.peer))

        async def told(**fields):
            fields = {"min_bytes": 1, "max_wait_ms": 60_000} | last | fields
            response = await call_in(session, "Fetch", 17, **fields)
            last.update(session_id=response["session_id"], session_epoch=last["session_epoch"] + 1)
            return [each for topic in response["responses"] for each in topic["partitions"]]

        async def lead(node_id):
            state = await node.broker.submit(TransferLeader(topic.topic_id, 0, node_id))
            await asyncio.sleep(1)
            return state.leader_epoch

        await asyncio.sleep(1)
        assert (await told(**fetching(topic.topic_id, 0, epoch=0)))[0]["error_code"] == 0
        assert await told(max_wait_ms=2_000) == []
        waiting = asyncio.create_task(told())
        epoch = await lead(other)
        await until(waiting.done, 1)
        [answer] = waiting.result()
        assert answer["error_code"] == Code.NOT_LEADER_OR_FOLLOWER
        assert answer["current_leader"] == {"leader_id": other, "leader_epoch": epoch}
        epoch = await lead(own)
        assert (await told())[0]["error_code"] == Code.FENCED_LEADER_EPOCH
        assert (await told(**fetching(topic.topic_id, 0, epoch=epoch)))[0]["error_code"] == 0
        assert await told(max_wait_ms=2_000) == []
        waiting = asyncio.create_task(told())
        cluster.isolate(own)
        await until(waiting.done, 10)
        assert waiting.result()[0]["error_code"] == Code.NOT_LEADER_OR_FOLLOWER

    run(scenario, nodes=3)

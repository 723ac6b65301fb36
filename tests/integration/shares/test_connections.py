"""A lock ends with its connection, so the node must not close that one as idle."""

from __future__ import annotations

from logd.kafka.connection import ConnectionPhase
from logd.kafka.server import PHASE_TIMEOUTS_MS
from tests.support.kafka import batch, kafka_node, producing
from tests.support.rights import ROOT
from tests.support.shares import answers_in, records_in


async def test_a_silent_connection_stays_open_while_it_has_locks(tmp_path):
    async with kafka_node(tmp_path) as kafka:
        broker, earliest = kafka.node.broker, {"share.auto.offset.reset": "earliest"}
        await broker.topics.create_topic("t", partitions=1)
        await kafka.node.services.groups.configure(ROOT, "g", earliest, ())
        await broker.groups.find("g")
        busy, idle = await kafka.connect(), await kafka.connect()
        await busy.call("Produce", 9, **producing("t", batch(b"long job")))
        who = {"group_id": "g", "member_id": "busy"}
        await busy.call("ShareGroupHeartbeat", 1, **who, subscribed_topic_names=["t"])
        topics = [{"topic_id": broker.image.topic_ids["t"], "partitions": [{"partition_index": 0}]}]
        terms = {"topics": topics, "max_records": 1, "min_bytes": 1, "group_id": "g"}
        got = await busy.call("ShareFetch", 2, **terms | who, max_wait_ms=60_000)
        assert [len(records_in(each)) for each in answers_in(got)] == [1]
        await idle.call("ShareFetch", 2, **terms, member_id="idle", max_wait_ms=0)

        for each in kafka.server._listener.connections.values():
            each.phase_since_ms -= PHASE_TIMEOUTS_MS[ConnectionPhase.IDLE] + 1
        kafka.server.sweep(kafka.node.ports.clock.monotonic_ms())
        assert await idle.is_closed()
        assert not (await busy.call("ApiVersions", 3))["error_code"]

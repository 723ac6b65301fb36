"""Metadata is encoded once for each change, and each caller gets only the parts that it may see."""

from __future__ import annotations

import asyncio
from dataclasses import replace

import pytest
from logd_proto.v1 import log_pb2

from logd.kafka.edge import KafkaEdge, KafkaSession
from logd.metadata import TopicImage
from logd.node.logins.origin import Origin
from logd.node.services.encoded_topics import SLICE_PARTITIONS, EncodedTopics
from logd.rpc.edge import Edge
from logd.rpc.handshake import HandshakeHandlers
from logd.runtime.pacing import Pacer
from logd.testing import run
from tests.support.kafka import call_in
from tests.support.rights import ANN, BOB, ROOT, rule, secure, services_of


class Letters:
    """A format whose partitions are bytes, and a clock. It notes what it encodes, and pauses."""

    def __init__(self):
        self.log, self.deleted = [], set()
        self.cache = EncodedTopics(self, lambda topic_id: "" if topic_id in self.deleted else "t")

    def partitions(self, states):
        self.log.append(len(states))
        return bytes(states)

    def topic(self, topic, partitions):
        return partitions

    async def sleep_ms(self, _):
        self.log.append("pause")
        await asyncio.sleep(0)

    def encode(self, topic):
        return self.cache.topic(topic, Pacer(self, SLICE_PARTITIONS))


LARGE = TopicImage(b"id", "t", (1,) * (2 * SLICE_PARTITIONS + 7), ())


async def test_a_topic_is_encoded_in_slices_and_again_only_where_it_changes():
    letters = Letters()
    for _ in range(2):
        assert await letters.encode(LARGE) == bytes(LARGE.partitions)
    assert letters.log == [SLICE_PARTITIONS, "pause", SLICE_PARTITIONS, "pause", 7]
    letters.log.clear()
    changed = replace(LARGE, partitions=(2, *LARGE.partitions[1:], 3))
    assert await letters.encode(changed) == bytes(changed.partitions)
    assert letters.log == [SLICE_PARTITIONS, "pause", 8]


async def test_callers_share_a_cold_encoding_and_finish_it_for_one_who_leaves():
    letters = Letters()
    first, *others = (asyncio.ensure_future(letters.encode(LARGE)) for _ in range(9))
    asyncio.get_running_loop().call_soon(first.cancel)
    assert set(await asyncio.gather(*others)) == {bytes(LARGE.partitions)}
    assert sum(each for each in letters.log if each != "pause") == len(LARGE.partitions)


async def test_a_change_during_an_encoding_mixes_no_states():
    letters, topics = Letters(), [LARGE, replace(LARGE, partitions=(*LARGE.partitions[1:], 2))] * 2
    found = await asyncio.gather(*map(letters.encode, topics))
    assert found == [bytes(each.partitions) for each in topics]


async def test_deleted_topics_are_dropped():
    letters = Letters()
    await letters.encode(LARGE)
    for number in range(100):
        await letters.encode(TopicImage(number, str(number), (1,), ()))
        letters.deleted.add(number)
    assert "t" in letters.cache._by_name and len(letters.cache._by_name) <= 3


class Ports:
    """Both edges of node 1, which keep their caches between calls."""

    def __init__(self, cluster):
        services = services_of(cluster)
        self._kafka = KafkaEdge(services, cluster.clock, dict.fromkeys((1, 2, 3), "k:1"))
        self._grpc = HandshakeHandlers(Edge(services, cluster.clock, None))

    async def kafka(self, caller, version=12, topics=None, **fields):
        session = KafkaSession(self._kafka, Origin("test"))
        session.caller = caller
        return (await call_in(session, "Metadata", version, topics=topics, **fields))["topics"]

    async def grpc(self, caller, names=()):
        request = log_pb2.GetMetadataRequest(topics=names, all_topics=not names)
        response = await self._grpc.get_metadata(request, caller)
        return response.message_type.FromString(response.SerializeToString()).topics

    async def seen(self, caller, *names):
        topics = await self.kafka(caller, topics=[{"name": name} for name in names] or None)
        seen = {each["name"]: len(each["partitions"]) for each in topics}
        assert seen == {each.name: len(each.partitions) for each in await self.grpc(caller, names)}
        return seen


def test_rights_choose_the_parts_of_a_warm_cache():
    async def scenario(cluster):
        ports = Ports(cluster)
        await cluster.create_topic("a", partitions=1)
        await cluster.create_topic("b", partitions=2)
        assert await ports.seen(ANN) == {"a": 1, "b": 2}
        await secure(cluster, "READ topic a", rule("READ topic b", "bob"))
        for _ in range(2):
            assert await ports.seen(ROOT) == {"a": 1, "b": 2}
            assert await ports.seen(ANN) == {"a": 1}
            assert await ports.seen(BOB) == {"b": 2}
            assert await ports.seen(ANN, "a", "b") == {"a": 1, "b": 0}
        await secure(cluster)
        assert await ports.seen(BOB) == {}

    run(scenario)


@pytest.mark.parametrize("version", range(8, 14))
def test_authorized_operations_are_the_callers_own(version):
    async def scenario(cluster):
        ports = Ports(cluster)
        await cluster.create_topic("a", partitions=1)
        await secure(cluster, "READ topic a", rule("WRITE topic a", "bob"))
        for caller, bits in ((ANN, 0x108), (BOB, 0x110), (ANN, -(2**31))):
            [a] = await ports.kafka(caller, version, include_topic_authorized_operations=bits > 0)
            assert a["topic_authorized_operations"] == bits

    run(scenario)


def test_answers_follow_each_change_of_a_topic():
    async def scenario(cluster):
        ports, topics = Ports(cluster), services_of(cluster).topics
        await cluster.create_topic("a", partitions=1)
        assert await ports.seen(ANN) == {"a": 1}
        await topics.alter(ROOT, "a", set_config={"max.message.bytes": "9000"}, delete_config=())
        assert (await ports.grpc(ANN))[0].batch_bytes_max == 9000
        await topics.grow(ROOT, "a", 2, validate_only=False)
        assert await ports.seen(ANN) == await ports.seen(ANN, "a") == {"a": 2}
        old_id = await topics.delete(ROOT, "a")
        await cluster.create_topic("a", partitions=2)
        [by_kafka], [by_grpc] = await ports.kafka(ANN), await ports.grpc(ANN)
        assert by_kafka["topic_id"] == by_grpc.topic_id != old_id

    run(scenario)


def test_an_unchanged_topic_shows_that_its_node_is_no_longer_listed():
    async def scenario(cluster):
        ports = Ports(cluster)
        await cluster.create_topic("a", partitions=1)
        assert (await ports.kafka(ANN))[0]["partitions"][0]["offline_replicas"] == []
        ports._kafka.addresses = {1: ""}
        assert (await ports.kafka(ANN))[0]["partitions"][0]["offline_replicas"] == [1]

    run(scenario)

"""Offsets of what a consumer reads no more: it closes, is assigned others, or the topic is gone."""

from __future__ import annotations

from typing import Any

import pytest
from google.protobuf.message import Message
from logd_client._core.consumer.partition_reader import Reset
from logd_client._transport import methods
from logd_client.values import TopicPartition
from logd_proto.v1 import group_pb2
from logd_wire.errors import UnknownTopicError

from tests.support.loops import until
from tests.unit.client.facades import Facades, comes_true, member
from tests.unit.client.fake_cluster import FakeCluster
from tests.unit.client.harness import World, read, run
from tests.unit.client.memory_group import MemoryGroup
from tests.unit.client.test_group_engine import (
    append,
    engine_of,
    join,
    member_world,
)

T0 = TopicPartition("t", 0)
T1 = TopicPartition("t", 1)
U0 = TopicPartition("u", 0)


@pytest.mark.parametrize("assigned", [False, True])
def test_commits_under_way_are_made_before_a_consumer_is_closed(
    logd: Facades, group: MemoryGroup, assigned: bool
) -> None:
    outcomes: list[Any] = []
    with member(logd, enable_auto_commit=False) as consumer:
        if assigned:
            consumer.assign([T0])
        else:
            consumer.subscribe(["t"])
        for _ in range(5):
            record = consumer.getone(T0, timeout=5)
            consumer.commit_async(record, lambda error, _: outcomes.append(error))
    assert group.committed == {("t", 0): 5}
    assert outcomes == [None] * 5


def test_what_is_finished_is_committed_when_other_partitions_are_assigned(
    logd: Facades, group: MemoryGroup
) -> None:
    with member(logd) as consumer:
        for _ in range(2):
            for tp in (T0, T1):
                consumer.assign([tp])
                for _ in range(4):
                    assert consumer.getone(timeout=5).topic_partition == tp
                assert consumer.getone(T0, T1, timeout=0) is not None
        assert comes_true(lambda: group.committed.get(("t", 0)) == 8)
    assert group.committed == {("t", 0): 8, ("t", 1): 8}


def assigned_world(reset: Reset, *partitions: TopicPartition) -> tuple[World, MemoryGroup, Any]:
    """A consumer with a group reads these by hand; each has ten records."""
    world = World(FakeCluster())
    for tp in partitions:
        append(world.cluster.create(tp.topic)[0], 10)
    group = MemoryGroup(world.cluster)
    engine = engine_of(world, reset=reset)
    engine.fetcher.assign(partitions)
    assert engine.group is not None
    engine.group.keep_committing()
    return world, group, engine


def test_a_deleted_topic_keeps_no_other_from_being_committed() -> None:
    async def main() -> None:
        world, group, engine = assigned_world(Reset.EARLIEST, T0, U0)
        await read(engine, 20)
        world.cluster.delete("u")
        append(world.cluster.topics["t"][0], 10)
        world.cluster.push_all()
        await world.clock.sleep_ms(2_000)
        assert len(engine.fetcher.take(10)[T0]) == 10
        with pytest.raises(UnknownTopicError, match="'u' does not exist"):
            engine.fetcher.take(10)
        await until(lambda: group.committed[("t", 0)] == 20)
        with pytest.raises(UnknownTopicError, match="'u' does not exist"):
            await engine.commit({U0: 1, T0: 13})
        assert group.committed[("t", 0)] == 13
        await engine.close()
        assert group.committed[("t", 0)] == 20

    run(main)


@pytest.mark.parametrize("reset", [Reset.ERROR, Reset.EARLIEST])
def test_offsets_in_a_deleted_topic_are_not_committed_in_the_next_of_its_name(reset: Reset) -> None:
    """The group would skip what lies before them."""

    async def main() -> None:
        world, group, engine = assigned_world(reset, T0)
        engine.fetcher.seek(T0, 0)
        await read(engine, 10)
        assert engine.fetcher.take(1) == {}
        world.cluster.delete("t")
        append(world.cluster.create("t")[0], 30)
        world.cluster.push_all()
        await world.clock.sleep_ms(2_000)
        assert group.committed.get(("t", 0), 0) == 0
        await engine.close()
        assert group.committed.get(("t", 0), 0) == 0

    run(main)


def test_where_the_group_is_in_a_topic_is_not_guessed_while_nobody_knows_the_topic() -> None:
    """It would be read from its reset: that may skip much."""

    async def main() -> None:
        world, group, engine = assigned_world(Reset.LATEST, T0)
        world.cluster.freeze(1)
        append(world.cluster.create("u")[0], 10)
        group.committed = {("t", 0): 8, ("u", 0): 7}

        def fetch(address: str, request: group_pb2.FetchOffsetsRequest) -> Message:
            # The node has caught up.
            world.cluster.frozen.clear()
            return group._fetch(address, request)

        world.cluster.services[methods.FETCH_OFFSETS] = fetch
        engine.fetcher.assign([T0, U0])
        found = [(record.topic, record.offset) for record in await read(engine, 5)]
        assert sorted(found) == [("t", 8), ("t", 9), ("u", 7), ("u", 8), ("u", 9)]
        await engine.close()

    run(main)


def test_a_topic_that_was_not_there_is_found_once_it_is() -> None:
    async def main() -> None:
        world, group, engine = assigned_world(Reset.EARLIEST)
        assert engine.group is not None
        for _ in range(2):
            with pytest.raises(UnknownTopicError):
                await engine.group.offsets.fetch([T0])
        world.cluster.create("t")
        group.committed[T0] = 7
        assert await engine.group.offsets.fetch([T0]) == {T0: 7}
        await engine.close()

    run(main)


def test_what_is_finished_is_committed_as_soon_as_a_partition_has_to_go() -> None:
    """A handler that takes longer than it may loses all: that need not come again."""

    async def main() -> None:
        world, group = member_world()
        engine = engine_of(world, auto_commit_interval_ms=60_000)
        await join(engine)
        await read(engine, 15)
        assert sum(map(len, engine.fetcher.take(1).values())) == 1
        group.want({"m1": {("t", 0)}})
        await until(lambda: sum(group.committed.values()) == 15, 3)
        assert len(group.holds("m1")) == 2, "the application has not come back"
        await engine.close()

    run(main)

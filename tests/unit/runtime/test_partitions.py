"""What a node with many partitions must not do for each of them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest

from logd.metadata import ClusterImage, MetadataSettings, PartitionImage, TopicImage
from logd.model.ids import LeaderEpoch, NodeId, TopicId, TopicPartitionId
from logd.runtime.partitions.partitions import Partitions
from logd.storage.memory_files import MemoryFiles
from tests.unit.metadata.samples import create, machine_with_nodes


class Counted(tuple[PartitionImage, ...]):
    """Knows how often somebody went through it."""

    passes = 0

    def __iter__(self) -> Iterator[PartitionImage]:
        self.passes += 1
        return super().__iter__()


class Looking(Partitions):
    """Only notes that it looks for logs."""

    looks = 0

    async def _forget_left(self, topics: Iterable[TopicImage]) -> None:
        self.looks += 1

    async def _open_missing(self, topics: Iterable[TopicImage]) -> None:
        self.looks += 1


def partitions(**defaults: str) -> Looking:
    files = SimpleNamespace(files=MemoryFiles())
    rest: Any = None
    return Looking(
        config=SimpleNamespace(  # type: ignore[arg-type]
            topic_defaults=defaults,
            node=SimpleNamespace(id=NodeId(1)),
            log=SimpleNamespace(producer_ids_cached=1, free_bytes_min=0),
            replication=SimpleNamespace(lag_ms_max=1),
        ),
        directory=files,  # type: ignore[arg-type]
        ledger=rest,
        driver=SimpleNamespace(producers=SimpleNamespace(), tails=None),
        disk=rest,
        clock=rest,
        steady=rest,
        spawn=rest,
        traffic=rest,
        find_needed=rest,
    )


def topic(number: int) -> tuple[TopicImage, Counted]:
    node = NodeId(1)
    states = Counted(
        PartitionImage(each, node, LeaderEpoch(1), (node,), (node,), 0) for each in range(5)
    )
    return TopicImage(TopicId(bytes([number]) * 16), f"t{number}", states, ()), states


def test_the_configuration_of_a_topic_is_worked_out_once_for_all_its_partitions() -> None:
    owner = partitions()
    first, of_first = topic(1)
    second, of_second = topic(2)
    found = [owner.topic_config(first) for _ in range(5)]
    assert all(each is found[0] for each in found)
    assert of_first.passes == 1
    assert owner.topic_config(second).min_insync_replicas == 1
    assert of_second.passes == 1
    # The same topic in a newer image is another object.
    newer = TopicImage(first.topic_id, first.name, of_first, (("retention.ms", "5000"),))
    assert owner.topic_config(newer).retention_ms == 5_000
    assert owner.topic_config(first).retention_ms != 5_000


@pytest.mark.parametrize("of_controller", [None, "1", "2", "3"])
@pytest.mark.parametrize("of_leader", [None, "1", "2", "3"])
def test_who_leads_and_who_elects_go_by_the_same_min_insync_replicas(
    of_controller: str | None, of_leader: str | None
) -> None:
    """Else a leader would acknowledge alone what the controller believes that others have: with a
    smaller value than the controller's, they stay eligible while they miss it."""
    name = "min.insync.replicas"
    controller = {} if of_controller is None else {name: of_controller}
    machine = machine_with_nodes(1, 2, 3, topic_defaults=controller)
    made = create(machine, "t", replication_factor=3)
    leader = partitions(**({} if of_leader is None else {name: of_leader}))
    least = MetadataSettings(topic_defaults=controller).min_insync_replicas(made)
    assert leader.topic_config(made).min_insync_replicas == least == int(of_controller or 2)


@pytest.mark.parametrize("replicas", [1, 3])
@pytest.mark.parametrize("of_controller", [None, "batch", "none", "interval:10ms"])
def test_leaders_and_followers_sync_alike(of_controller: str | None, replicas: int) -> None:
    """Else a leader would take for durable what a follower has only written."""
    controller = {} if of_controller is None else {"flush": of_controller}
    machine = machine_with_nodes(1, 2, 3, topic_defaults=controller)
    made = create(machine, "t", replication_factor=replicas)
    for own in ({}, {"flush": "batch"}, {"flush": "none"}):
        assert str(partitions(**own).topic_config(made).flush) == (of_controller or "batch")


class Following:
    """A partition that only counts what it is told."""

    def __init__(self, key: TopicPartitionId) -> None:
        self.id = key
        self.told: list[int | None] = []

    def follow(self, state: PartitionImage, nodes: Any, min_isr: int | None) -> None:
        self.state = state
        self.min_isr = min_isr or self.min_isr
        self.told.append(min_isr)


def test_a_change_of_one_partition_is_no_work_for_the_others() -> None:
    """A node that comes back is taken into the in-sync set of each partition, one by one."""
    owner = partitions()
    machine = machine_with_nodes(1, 2, 3)
    made = create(machine, "t", partitions=100, replication_factor=3)
    other = create(machine, "u", partitions=100, replication_factor=3)
    keys = [
        TopicPartitionId(topic.topic_id, state.partition)
        for topic in (made, other)
        for state in topic.partitions
    ]
    following = {key: Following(key) for key in keys}
    owner._partitions = following  # type: ignore[assignment]
    image = machine.image
    owner.follow_leaders(ClusterImage(), image)
    assert {len(each.told) for each in following.values()} == {1}

    def told_after(change: TopicImage) -> list[TopicPartitionId]:
        nonlocal image
        for each in following.values():
            each.told.clear()
        before, image = image, replace(image, topics={**image.topics, change.topic_id: change})
        owner.follow_leaders(before, image)
        return [key for key, each in following.items() if each.told]

    seventh = replace(made.partitions[7], isr=made.partitions[7].isr[:2])
    states = (*made.partitions[:7], seventh, *made.partitions[8:])
    smaller = replace(made, partitions=states)
    assert told_after(smaller) == [TopicPartitionId(made.topic_id, 7)]
    assert following[TopicPartitionId(made.topic_id, 7)].told == [None]
    configured = replace(smaller, overrides=(("min.insync.replicas", "3"),))
    assert len(told_after(configured)) == 100
    assert following[TopicPartitionId(made.topic_id, 0)].told == [3]


async def test_logs_are_looked_for_only_where_replicas_were_placed() -> None:
    machine = machine_with_nodes(1, 2, 3)
    made = create(machine, "t", partitions=3, replication_factor=2)

    async def looks_after(**changes: Any) -> int:
        owner = partitions()
        states = (*made.partitions[:2], replace(made.partitions[2], **changes))
        topics = {made.topic_id: replace(made, partitions=states)}
        await owner.follow(machine.image, replace(machine.image, topics=topics))
        return owner.looks

    state = made.partitions[2]
    assert await looks_after(isr=state.isr[:1], partition_epoch=state.partition_epoch + 1) == 0
    other = next(node for node in (NodeId(1), NodeId(2), NodeId(3)) if node not in state.replicas)
    assert await looks_after(replicas=(state.replicas[0], other)) == 2

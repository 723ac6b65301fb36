"""What the metrics know of groups, and what it may cost a node that has very many."""

from __future__ import annotations

from collections.abc import Iterable
from itertools import pairwise
from types import SimpleNamespace
from typing import Any

from logd.model.ids import TopicId, TopicPartitionId
from logd.runtime.groups.watch import GroupWatch
from logd.runtime.pacing import ITEMS_AT_ONCE
from logd.runtime.peers import Bounds, BoundsQuery

PARTITION = TopicPartitionId(TopicId(b"t" * 16), 0)
TOPIC = SimpleNamespace(name="orders")


class ManyGroups:
    """Each has one partition; notes whose offsets are asked for."""

    def __init__(self, count: int) -> None:
        self.count = count
        self.looked_at: list[str] = []
        self.pauses: list[int] = []
        self.shares = SimpleNamespace(groups={})

    def listing(self) -> list[Any]:
        return [SimpleNamespace(group_id=f"g{number}", members=0) for number in range(self.count)]

    def stored_offsets(self, group_id: str) -> list[Any]:
        self.looked_at.append(group_id)
        return []

    def has_had_members(self, _group_id: str) -> bool:
        return False

    def offsets_version(self, _group_id: str) -> None:
        return None

    def owners(self, _group_id: str) -> list[tuple[TopicPartitionId, str]]:
        return [(PARTITION, "member")]


def watch_of(groups: ManyGroups, topics: dict[TopicId, Any]) -> GroupWatch:
    """A watch with room for three series, in a cluster of these topics."""

    async def bounds_of(asked: Iterable[BoundsQuery]) -> list[Bounds]:
        return [Bounds(0, 1, -1) for _ in asked]

    async def sleep_ms(_ms: int) -> None:
        groups.pauses.append(len(groups.looked_at))

    rest: Any = SimpleNamespace(
        of=bounds_of,
        wall_ms=lambda: 0,
        sleep_ms=sleep_ms,
        counted=lambda _group, lag: lag,
        groups_that_passed=set,
    )
    drivers: Any = {0: SimpleNamespace(machine=groups)}
    metrics: Any = SimpleNamespace(partitions_max=3, per_partition=True)
    image: Any = SimpleNamespace(topics=topics)
    return GroupWatch(
        drivers,
        losses=rest,
        metrics=metrics,
        bounds=rest,
        image=lambda: image,
        clock=rest,
        steady=rest,
    )


async def test_all_groups_are_looked_at_with_pauses_and_few_series() -> None:
    """Else the loop would stand still for a second every ten, with some ten thousand groups."""
    groups = ManyGroups(5_000)
    watch = watch_of(groups, {PARTITION.topic_id: TOPIC})
    await watch.look()
    assert len(groups.looked_at) == 5_000
    assert max(b - a for a, b in pairwise([0, *groups.pauses, 5_000])) <= ITEMS_AT_ONCE
    assert len(watch._lags) == 3 + 3 + 1


async def test_a_topic_that_was_deleted_meanwhile_has_no_series() -> None:
    """Two of them would have the same labels, and no scrape may show a series twice."""
    gone, there = watch_of(ManyGroups(1), {}), watch_of(ManyGroups(1), {PARTITION.topic_id: TOPIC})
    await gone.look()
    await there.look()
    assert (gone._lags, [each.topic for each in there._lags]) == ((), ["orders"])

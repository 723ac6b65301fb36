"""Calls of an admin client about groups."""

from __future__ import annotations

from typing import Any

import pytest
from logd_client.values import Offset
from logd_wire.errors import ConfigError

from tests.unit.client.fake_cluster import FakeCluster
from tests.unit.client.harness import TP, World, run
from tests.unit.client.memory_group import MemoryGroup
from tests.unit.client.test_many_nodes import send


def test_a_group_is_moved_nowhere_where_it_is_not_clear_to_which_place() -> None:
    async def main() -> None:
        world = World(FakeCluster())
        world.cluster.create("t")
        group = MemoryGroup(world.cluster)
        group.committed["t", 0] = 0
        producer, admin = world.producer(), world.admin()
        await send(producer, "t", b"x", 0)
        wrong: list[tuple[Any, Any, Any]] = [
            *((each, None, ()) for each in (0, "beginning", 1_797_815_281_427, {TP: "0"}, {0: 0})),
            (None, 0.5, ()),
            (None, None, ["t"]),
            (Offset.END, None, "t"),
        ]
        for to, shift, topics in wrong:
            with pytest.raises(ConfigError):
                await admin.groups.alter_offsets("g", to, shift=shift, topics=topics, dry_run=False)
        assert group.committed == {("t", 0): 0}
        await producer.close()
        await admin.close()

    run(main)

"""The positions of a large group are found with pauses, and are as of one moment."""

from __future__ import annotations

from logd.groups import Commit, OffsetToCommit
from logd.runtime.groups.lag import positions
from logd.runtime.pacing import SMALL_ITEMS_AT_ONCE, unpaced
from tests.unit.groups.rig import GROUP, Coordinator, topic_id, topics

COUNT = 2 * SMALL_ITEMS_AT_ONCE


def commit(there, offset):
    offsets = tuple(
        OffsetToCommit(topic_id("orders"), number, offset, -1, "")
        for number in reversed(range(COUNT))
    )
    there.take(there.groups.commit(Commit(GROUP, "", -1, offsets), there.wall_ms))


def large_group():
    there = Coordinator(topics(orders=COUNT))
    commit(there, 5)
    there.join("a")
    return there


def test_offsets_owners_and_positions_each_have_their_pauses():
    assert len(list(positions(large_group().groups, GROUP))) == 3 * 2


def test_later_decisions_do_not_change_the_positions():
    there = large_group()
    work = positions(there.groups, GROUP)
    there.heartbeat("a", -1)
    commit(there, 9)
    found = [(each.partition.partition, each.member_id, each.offset) for each in unpaced(work)]
    assert found == [(number, "a", 5) for number in range(COUNT)]

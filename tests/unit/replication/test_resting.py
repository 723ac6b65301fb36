"""A machine that has rested equals one that has not, on both sides of each condition for a rest."""

from copy import copy
from dataclasses import replace
from itertools import product

import pytest

from logd.replication import (
    Appended,
    Assigned,
    Begin,
    Connected,
    Disconnected,
    FollowerGone,
    OwnEnd,
    OwnStart,
    PartitionFollower,
    ProposalAnswered,
    Tick,
    Trimmed,
)
from tests.unit.replication.resting import RESTING_LAG_MS, RestingFollower, RestingLeader
from tests.unit.replication.rig import (
    LAG_MS,
    assigned,
    assignment,
    at,
    chunk,
    epochs,
    leading,
    proposal,
)

#: What has happened to a leader since its log ended at 10, and those of its followers at 5 and 8;
#: and whether it may rest then.
HISTORIES = {
    "nothing": ([], True),
    "followers are level": ([at(2, 10), at(3, 10)], True),
    "followers are ahead": ([at(2, 12), at(3, 14)], True),
    "a trim is under way": ([OwnStart(3), at(3, 8, start=3)], True),
    "one outside the set is gone": ([at(3, 10), FollowerGone(2, 0), assigned((1, 3), 1)], True),
    "one outside the set copies": ([at(3, 10), at(2, 4), assigned((1, 3), 1)], False),
    "one is proposed": ([assigned((1, 3), 1), at(2, 10), at(3, 14)], False),
    "a proposal was refused": ([at(2, 4), ProposalAnswered(0, True, 0), at(2, 10)], False),
    "too few are in sync": ([assigned((1, 2, 3), 1, min_isr=4)], False),
    "a stream has ended": ([FollowerGone(2, 0)], False),
    "one lags": ([Tick(RESTING_LAG_MS + 1)], False),
    "one has restarted": ([Assigned(assignment(node_epochs={1: 11, 2: 22, 3: 13}), 0)], False),
}
PLAIN_CHUNK = chunk(size_bytes=70, high_watermark=8)
FOLLOWER_EVENTS = [
    PLAIN_CHUNK,
    chunk(high_watermark=8),
    replace(PLAIN_CHUNK, leader_epoch=3),
    *(replace(PLAIN_CHUNK, log_start_offset=each) for each in (2, 3)),
    *(replace(PLAIN_CHUNK, forgotten_end=each) for each in (10, 11)),
    Appended(12, 4),
    Trimmed(3, 0),
    Disconnected(),
]


def after(resting, events):
    for event in events:
        resting.handle(event)
    return resting


def leader_after(history):
    return after(RestingLeader(leading()), (at(2, 5), at(3, 8), *history))


def asking(start_offset=2, last_epoch=4):
    follower = PartitionFollower(
        4,
        end_offset=10,
        last_epoch=last_epoch,
        high_watermark=5,
        start_offset=start_offset,
        end_offset_for=epochs({last_epoch: 0}, 10),
    )
    return after(RestingFollower(follower), (Begin(0), Connected()))


@pytest.mark.parametrize(("history", "rests"), HISTORIES.values(), ids=HISTORIES)
def test_a_leader_rests_only_where_appends_move_nothing_but_the_high_watermark(history, rests):
    assert (leader_after(history).twin is not None) is rests
    now_ms = RESTING_LAG_MS + 1 if history[-1:] == [Tick(RESTING_LAG_MS + 1)] else 1
    for own, second, third in product((10, 13), (4, 7, 13), (10, 13)):
        appends = OwnEnd(own, now_ms), at(2, second, now_ms), at(3, third, now_ms)
        after(leader_after(history), (*appends, Tick(LAG_MS), OwnStart(3)))


def test_a_leader_does_not_rest_before_it_knows_what_earlier_ones_committed():
    leader = after(RestingLeader(leading(start_offset=10)), (at(2, 5), at(3, 10)))
    assert leader.twin is None
    assert after(leader, [at(2, 10)]).twin is not None


def test_a_follower_that_stops_during_a_rest_leaves_after_the_usual_time():
    leader = leader_after([at(2, 10), at(3, 10), Tick(500), OwnEnd(12, 500), at(3, 12, 500)])
    assert leader.machine.end_offset == 10
    assert leader.handle(Tick(500 + LAG_MS - 1)) == []
    assert leader.handle(Tick(500 + LAG_MS)) == [proposal(1, 3)]


@pytest.mark.parametrize(
    ("start_offset", "last_epoch", "rests"), [(2, 4, True), (2, 3, False), (10, 4, False)]
)
def test_a_follower_rests_only_where_a_chunk_continues_its_epoch(start_offset, last_epoch, rests):
    assert (asking(start_offset, last_epoch).twin is not None) is rests
    for events in product(FOLLOWER_EVENTS, repeat=3):
        after(asking(start_offset, last_epoch), (*events, Disconnected()))


def test_a_plain_append_needs_neither_machine():
    leader, follower = leader_after([at(2, 10), at(3, 10)]), asking()
    machines = copy(leader.machine), copy(follower.machine)
    after(follower, (chunk(size_bytes=70, high_watermark=10), Appended(12, 4)))
    after(leader, (OwnEnd(12, 1), at(2, 12, 1), at(3, 12, 1)))
    assert leader.machine.high_watermark == machines[0].high_watermark < 12
    assert follower.machine.high_watermark == machines[1].high_watermark < 10
    leader.wake()
    follower.wake()
    assert (leader.machine.high_watermark, follower.machine.high_watermark) == (12, 10)

"""A connection that breaks: a hint that a leader is gone, which it may refute by speaking."""

from __future__ import annotations

import pytest

from logd.consensus.log_types import Role
from logd.consensus.messages import HeartbeatRequest, VoteRequest, VoteResponse
from logd.model.ids import LogIndex, NodeId, Term
from tests.unit.consensus.rig import TIMING, Disk, Node, point, seated, voters

LEADER = NodeId(3)
WORD = HeartbeatRequest(Term(1), LogIndex(0), 1)
PRE_VOTE = VoteRequest(Term(2), point(1, 2), True, False)
GRANTED = VoteResponse(Term(2), True, True)


def follower(node_id: int = 1) -> Node:
    """One of three, that has just heard of the leader."""
    node = Node(Disk.of(node_id, seated(voters(1, 2, 3))))
    node.receive(LEADER, WORD)
    return node


@pytest.mark.parametrize(("node_id", "heartbeats"), [(1, 2), (2, 3)])
def test_without_a_connection_to_the_leader_the_voters_try_soon_one_after_the_other(
    node_id: int, heartbeats: int
) -> None:
    node = follower(node_id)
    node.core.lose_connection(LEADER, node.now_ms)
    node.tick(heartbeats * TIMING.heartbeat_ms - 1)
    assert node.role() is Role.FOLLOWER
    node.tick(1)
    assert node.role() is Role.PRE_CANDIDATE


def test_a_leader_that_speaks_after_the_connection_broke_stays() -> None:
    node = follower()
    node.core.lose_connection(LEADER, node.now_ms)
    node.now_ms += TIMING.heartbeat_ms
    node.receive(LEADER, WORD)
    assert node.receive(2, PRE_VOTE) == []
    node.tick(TIMING.election_timeout_ms_min - 1)
    assert node.role() is Role.FOLLOWER


def test_a_leader_whose_connection_broke_protects_nobody_from_a_vote() -> None:
    node = follower()
    assert node.receive(2, PRE_VOTE) == []
    node.core.lose_connection(LEADER, node.now_ms)
    assert node.receive(2, PRE_VOTE) == [GRANTED]


def test_a_connection_to_another_member_matters_to_nobody() -> None:
    node = follower()
    deadline = node.core.next_deadline_ms()
    node.core.lose_connection(NodeId(2), node.now_ms)
    assert node.core.next_deadline_ms() == deadline
    assert node.receive(2, PRE_VOTE) == []


def test_connections_that_break_again_and_again_do_not_put_an_election_off() -> None:
    node = follower()
    for _ in range(2 * TIMING.heartbeat_ms // 10):
        node.core.lose_connection(LEADER, node.now_ms)
        node.tick(10)
    assert node.role() is Role.PRE_CANDIDATE

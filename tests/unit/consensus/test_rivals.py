"""Two voters that miss a hanging leader at the same moment: one gives way, so no vote is split."""

from __future__ import annotations

import pytest

from logd.consensus.log_types import Role
from logd.consensus.messages import VoteRequest, VoteResponse
from logd.model.ids import Term
from tests.unit.consensus.rig import Cluster, Disk, Node, entry, point, seated, voters

LOG = seated(voters(1, 2, 3))


def pre_candidate(node_id: int) -> Node:
    node = Node(Disk.of(node_id, LOG))
    node.tick(node.core.next_deadline_ms())
    assert node.role() is Role.PRE_CANDIDATE
    return node


@pytest.mark.parametrize("rounds_apart", range(3))
@pytest.mark.parametrize(("first", "second"), [(1, 2), (2, 1)])
@pytest.mark.parametrize("fresher", [None, 1, 2])
def test_two_that_campaign_together_have_a_leader_without_another_timeout(
    first: int, second: int, rounds_apart: int, fresher: int | None
) -> None:
    cluster = Cluster(1, 2, 3)
    cluster.isolate(3)
    for node_id in (1, 2):
        cluster.nodes[node_id] = Node(Disk.of(node_id, LOG + [entry(2, 1)] * (node_id == fresher)))
    cluster.now_ms = cluster.core(first).next_deadline_ms()
    cluster.core(first).tick(cluster.now_ms)
    for _ in range(rounds_apart):
        cluster.step()
    cluster.core(second).tick(cluster.now_ms)
    cluster.deliver()
    assert len(cluster.leaders()) == 1
    assert {cluster.core(node_id).term for node_id in (1, 2)} == {2}


@pytest.mark.parametrize(
    ("rival", "end_index", "role"),
    [
        (1, 2, Role.FOLLOWER),
        (3, 3, Role.FOLLOWER),
        (3, 2, Role.PRE_CANDIDATE),
        (1, 1, Role.PRE_CANDIDATE),
    ],
)
def test_the_fresher_log_goes_first_and_then_the_lower_id(
    rival: int, end_index: int, role: Role
) -> None:
    node = pre_candidate(2)
    node.receive(rival, VoteRequest(Term(2), point(1, end_index), True, False))
    assert node.role() is role


def test_a_rival_that_never_wins_does_not_put_the_next_attempt_off() -> None:
    node = pre_candidate(2)
    deadline = node.core.next_deadline_ms()
    node.now_ms = deadline - 1
    answers = node.receive(1, VoteRequest(Term(2), point(1, 2), True, False))
    assert answers == [VoteResponse(Term(2), True, True)]
    assert node.core.next_deadline_ms() == deadline

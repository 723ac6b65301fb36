"""Logs that may have lost their end: the longest leads, where nobody has everything."""

from __future__ import annotations

import pytest
from logd_wire.errors import StaleEpochError

from logd.metadata import (
    LogEnd,
    MetadataMachine,
    PartitionEnd,
    PartitionImage,
    ReplaceNode,
    ReportEnds,
)
from logd.model.ids import NO_NODE, NodeId, TopicPartitionId
from tests.unit.metadata.samples import (
    create,
    fence,
    id_of,
    machine_with_nodes,
    refused,
    registration,
    run,
    topic_id,
    unfence,
)
from tests.unit.metadata.test_damage import damage, in_sync, state_of


def ends(node_id: int, last_epoch: int, end_offset: int, incarnation: str = "1") -> ReportEnds:
    end = PartitionEnd(TopicPartitionId(topic_id("t"), 0), last_epoch, end_offset)
    return ReportEnds(NodeId(node_id), id_of(f"inc-{incarnation}"), (end,))


def come_back(machine: MetadataMachine, node_id: int, last_epoch: int, end: int) -> PartitionImage:
    """A node starts again after an unclean stop, and tells where its log ends."""
    run(machine, registration(node_id, incarnation=f"{node_id}b"))
    run(machine, ends(node_id, last_epoch, end, f"{node_id}b"))
    unfence(machine, node_id)
    return state_of(machine)


@pytest.fixture
def machine() -> MetadataMachine:
    """One partition, led by node 1, everybody in sync."""
    machine = machine_with_nodes(1, 2, 3)
    create(machine, "t", config={"min.insync.replicas": "2"})
    return machine


def test_who_may_lack_records_does_not_lead_while_another_holds_all(
    machine: MetadataMachine,
) -> None:
    in_sync(machine, 1, 2)
    fence(machine, 2)
    fence(machine, 1)
    assert {*state_of(machine).eligible} == {1, 2}
    state = come_back(machine, 2, 0, 5)
    assert (state.leader_id, state.eligible, state.cut_short) == (
        NO_NODE,
        (1,),
        (LogEnd(NodeId(2), 0, 5),),
    )
    unfence(machine, 1)
    state = state_of(machine)
    assert (state.leader_id, state.isr, state.cut_short, state.loss_epoch) == (1, (1,), (), 0)


@pytest.mark.parametrize("order", [(1, 2, 3), (3, 2, 1), (2, 3, 1)])
@pytest.mark.parametrize(
    ("known", "longest"),
    [
        ({1: (0, 5), 2: (0, 7), 3: (0, 6)}, 2),
        ({1: (0, 50), 2: (0, 7), 3: (1, 6)}, 3),
        ({1: (0, 5), 2: (-1, 0), 3: (0, 4)}, 1),
    ],
)
def test_when_all_may_lack_records_the_longest_leads(
    order: tuple[int, ...], known: dict[int, tuple[int, int]], longest: int
) -> None:
    machine = machine_with_nodes(1, 2, 3)
    create(machine, "t", config={"min.insync.replicas": "3"})
    fence(machine, 1, 2, 3)
    for node_id in order[:2]:
        assert come_back(machine, node_id, *known[node_id]).leader_id == NO_NODE
    state = come_back(machine, order[2], *known[order[2]])
    assert (state.leader_id, state.isr, state.cut_short) == (longest, (longest,), ())
    assert state.loss_epoch == state.leader_epoch


def test_beside_a_leader_nothing_is_kept_of_it(machine: MetadataMachine) -> None:
    state = come_back(machine, 3, 0, 5)
    assert (state.isr, state.eligible, state.cut_short) == ((1, 2), (), ())


def test_a_late_copy_takes_nobody_out_of_sync(machine: MetadataMachine) -> None:
    come_back(machine, 3, 0, 5)
    in_sync(machine, 1, 2, 3)
    run(machine, ends(3, 0, 5, "3b"))
    assert state_of(machine).isr == (1, 2, 3)
    assert isinstance(refused(machine, ends(3, 0, 5)), StaleEpochError)


def test_the_longest_of_those_that_are_left_leads(machine: MetadataMachine) -> None:
    in_sync(machine, 1, 2)
    run(machine, damage(2))
    fence(machine, 1)
    assert (state_of(machine).leader_id, state_of(machine).eligible) == (NO_NODE, (1,))
    command = ReplaceNode(NodeId(1), accept_data_loss=True)
    while not getattr(run(machine, command), "done", False):
        pass
    state = state_of(machine)
    assert (state.leader_id, state.cut_short) == (NO_NODE, (LogEnd(NodeId(2)), LogEnd(NodeId(3))))
    run(machine, ends(2, 0, 5))
    assert state_of(machine).leader_id == NO_NODE
    run(machine, ends(3, 0, 10))
    state = state_of(machine)
    assert (state.leader_id, state.isr, state.loss_epoch) == (3, (3,), state.leader_epoch)


@pytest.mark.parametrize(
    ("told", "leader"), [((0, 8), 3), ((0, 7), 1), ((0, 6), 1), ((1, 9), 1), ((-1, 9), 1)]
)
def test_a_replica_outside_the_sets_leads_only_if_it_continues_the_longest_log(
    machine: MetadataMachine, told: tuple[int, int], leader: int
) -> None:
    in_sync(machine, 1, 2)
    fence(machine, 2, 1)
    come_back(machine, 2, 0, 5)
    assert come_back(machine, 1, 0, 7).leader_id == NO_NODE, "node 3 is in service, and is asked"
    run(machine, ends(3, *told))
    assert state_of(machine).leader_id == leader


def test_a_replica_outside_the_sets_is_not_waited_for_while_it_is_down(
    machine: MetadataMachine,
) -> None:
    in_sync(machine, 1, 2)
    fence(machine, 3, 2, 1)
    come_back(machine, 2, 0, 5)
    assert come_back(machine, 1, 0, 7).leader_id == 1

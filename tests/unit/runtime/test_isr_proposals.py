"""How proposals of in-sync sets reach the controller, and what their leaders are told."""

from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest
from logd_wire.errors import ErrorCode, error_for

from logd.replication import ProposeIsr
from logd.runtime.replication.isr_proposals import IN_FLIGHT_MAX, IsrProposals


def propose_for(count, submit):
    """The partitions that have proposed, and the tasks that wait to be run."""
    work = []
    propose = IsrProposals(
        own_id=1,
        node_epoch=lambda: 1,
        metadata=SimpleNamespace(submit=submit),
        clock=SimpleNamespace(sleep_ms=AsyncMock()),
        spawn=lambda coroutine, name: work.append(coroutine),
    )
    partitions = [
        Mock(leader_epoch=4, state=SimpleNamespace(leader_epoch=4, partition_epoch=7))
        for _ in range(count)
    ]
    for partition in partitions:
        propose(partition, ProposeIsr(partition_epoch=7, isr=((1, 1), (2, 2))))
    return partitions, work


@pytest.mark.parametrize(
    ("code", "refused"),
    [
        (ErrorCode.INELIGIBLE_REPLICA, True),
        # An earlier copy may have been taken, so its members must still acknowledge each record.
        (ErrorCode.STALE_EPOCH, False),
        (ErrorCode.FENCED_LEADER_EPOCH, False),
        (ErrorCode.OUTCOME_UNKNOWN, False),
    ],
)
async def test_a_proposal_is_refused_only_if_no_copy_can_be_taken(code, refused):
    [partition], work = propose_for(1, AsyncMock(side_effect=error_for(code, "no")))
    await work.pop()
    partition.proposal_answered.assert_called_once_with(7, refused=refused)


@pytest.mark.parametrize("error", [None, error_for(ErrorCode.NOT_CONTROLLER, "no")])
async def test_many_proposals_go_a_few_at_a_time_and_an_outdated_one_is_dropped(error):
    submit = AsyncMock(side_effect=error, return_value=SimpleNamespace(isr=(1, 2)))
    partitions, work = propose_for(3 * IN_FLIGHT_MAX, submit)
    partitions.pop().state.partition_epoch = 8
    while work:
        assert len(work) <= IN_FLIGHT_MAX
        await work.pop()
    assert submit.await_count == len(partitions)
    assert all(each.proposal_answered.call_count == 1 for each in partitions)

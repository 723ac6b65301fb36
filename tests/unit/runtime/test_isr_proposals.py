"""What a leader is told about a proposal of an in-sync set that the controller has not taken."""

from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest
from logd_wire.errors import ErrorCode, error_for

from logd.replication import ProposeIsr
from logd.runtime.replicas.isr_proposals import IsrProposals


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
    work = []
    propose = IsrProposals(
        own_id=1,
        node_epoch=lambda: 1,
        metadata=SimpleNamespace(submit=AsyncMock(side_effect=error_for(code, "no"))),
        clock=SimpleNamespace(sleep_ms=AsyncMock()),
        spawn=lambda coroutine, name: work.append(coroutine),
    )
    partition = Mock(leader_epoch=4, state=SimpleNamespace(leader_epoch=4))
    propose(partition, ProposeIsr(partition_epoch=7, isr=((1, 1), (2, 2))))
    await work.pop()
    partition.proposal_answered.assert_called_once_with(7, refused=refused)

"""Sends the in-sync sets that leaders on this node propose to the controller."""

from __future__ import annotations

import logging
from collections import deque
from collections.abc import Callable
from typing import Final

from logd_wire.errors import ErrorCode, LogdError

from logd.metadata import ChangePartition, Member
from logd.model.ids import NodeId
from logd.replication import ProposeIsr
from logd.runtime.ports import Clock, Spawn
from logd.runtime.quorum.metadata_driver import MetadataDriver
from logd.runtime.replicas.replica import Replica

_logger = logging.getLogger("logd.replication")

#: How long one proposal may take before it is made again.
PROPOSE_TIMEOUT_MS: Final = 5_000
#: How long to wait before repeating a proposal whose outcome is unknown.
RETRY_MS: Final = 250
#: The controller decides on all that arrive together in one step, and thousands can be due at once.
IN_FLIGHT_MAX: Final = 32
#: Answers after which the proposal may still be carried out.
_NOT_KNOWN: Final = frozenset(
    {
        ErrorCode.OUTCOME_UNKNOWN,
        ErrorCode.NOT_CONTROLLER,
        ErrorCode.NETWORK,
        ErrorCode.TIMEOUT,
        ErrorCode.REQUEST_TIMED_OUT,
        ErrorCode.SHUTTING_DOWN,
        ErrorCode.OVERLOADED,
        ErrorCode.UNKNOWN_SERVER_ERROR,
    }
)
#: The partition has changed, perhaps by an earlier copy of the same proposal.
_OVERTAKEN: Final = frozenset({ErrorCode.FENCED_LEADER_EPOCH, ErrorCode.STALE_EPOCH})


def is_refusal(error: LogdError) -> bool:
    """Whether no copy of the proposal is taken, so that the leader may stop counting its members.

    Otherwise one of them may be in sync, or lead, before this node's metadata says so.
    """
    return error.code not in _NOT_KNOWN and error.code not in _OVERTAKEN


class IsrProposals:
    """Takes the proposals of leaders to the controller."""

    def __init__(
        self,
        *,
        own_id: NodeId,
        node_epoch: Callable[[], int],
        metadata: MetadataDriver,
        clock: Clock,
        spawn: Spawn,
    ) -> None:
        """`node_epoch`: of this process's registration."""
        self._own_id = own_id
        self._node_epoch = node_epoch
        self._metadata = metadata
        self._clock = clock
        self._spawn = spawn
        self._waiting: deque[tuple[Replica, ChangePartition]] = deque()
        self._in_flight = 0

    def __call__(self, partition: Replica, proposal: ProposeIsr) -> None:
        command = ChangePartition(
            topic_id=partition.id.topic_id,
            partition=partition.id.partition,
            leader=Member(self._own_id, self._node_epoch()),
            leader_epoch=partition.state.leader_epoch,
            partition_epoch=proposal.partition_epoch,
            isr=tuple(Member(node, epoch) for node, epoch in proposal.isr),
        )
        self._waiting.append((partition, command))
        self._submit_next()

    def _submit_next(self) -> None:
        while self._waiting and self._in_flight < IN_FLIGHT_MAX:
            partition, command = self._waiting.popleft()
            # A leader drops its proposal when the partition changes.
            if partition.state.partition_epoch <= command.partition_epoch:
                self._in_flight += 1
                self._spawn(self._submit(partition, command), f"in-sync set of {partition.name}")

    async def _submit(self, partition: Replica, command: ChangePartition) -> None:
        failure = None
        try:
            reply = await self._metadata.submit(
                command, follow=False, timeout_ms=PROPOSE_TIMEOUT_MS
            )
            _logger.info("%s: in sync are %s", partition.name, list(reply.isr))
        except LogdError as error:
            members = [member.node_id for member in command.isr]
            _logger.info("%s: in-sync set %s not changed: %s", partition.name, members, error)
            failure = error
        self._in_flight -= 1
        self._submit_next()
        refused = failure is not None and is_refusal(failure)
        if failure is not None:
            await self._clock.sleep_ms(RETRY_MS)
        if partition.leader_epoch == command.leader_epoch:
            partition.proposal_answered(command.partition_epoch, refused=refused)

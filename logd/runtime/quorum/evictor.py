"""Carries out the verdicts of `logd.metadata.triage`, while this node leads the metadata log."""

from __future__ import annotations

import logging
from collections.abc import Callable
from typing import Final

from logd_wire.errors import LogdError

from logd.consensus.log_types import Role
from logd.metadata.commands import EvictNode
from logd.metadata.triage import Triage, Verdict
from logd.model.ids import NodeId, Term
from logd.model.vitals import Vitals, sickness_in_words
from logd.runtime.peers import NodeHeartbeat
from logd.runtime.ports import Clock, Spawn
from logd.runtime.quorum.consensus_driver import ConsensusDriver
from logd.runtime.quorum.metadata_driver import MetadataDriver

_logger = logging.getLogger("logd.controller")

#: The least time between two verdicts, each of which compares all nodes.
JUDGE_MS: Final = 200
#: The same between two attempts to hand over. The log takes no entries during one.
HAND_OVER_MS: Final = 3_000


class Evictor:
    """The part of the controller that routes around sick nodes, its own node included.

    Arriving heartbeats drive it, and not the controller's loop, which may wait for a sick disk.
    """

    def __init__(
        self,
        *,
        node_id: NodeId,
        incarnation_id: bytes,
        slow_ms: int,
        own_vitals: Callable[[], Vitals | None],
        consensus: ConsensusDriver,
        metadata: MetadataDriver,
        clock: Clock,
        spawn: Spawn,
    ) -> None:
        self._node_id = node_id
        self._incarnation_id = incarnation_id
        self._slow_ms = slow_ms
        self._own_vitals = own_vitals
        self._consensus = consensus
        self._metadata = metadata
        self._clock = clock
        self._spawn = spawn
        self._term = Term(-1)
        self._triage = Triage(slow_ms)
        self._judge_ms = self._hand_over_ms = clock.monotonic_ms()
        self._is_deciding = False
        self.verdict = Verdict()

    def hear(self, call: NodeHeartbeat) -> None:
        """Take in the vitals of a heartbeat, and begin what is due."""
        consensus, now_ms = self._consensus, self._clock.monotonic_ms()
        if consensus.role is not Role.LEADER:
            return
        if self._term != consensus.term:
            self._term, self._triage = consensus.term, Triage(self._slow_ms)
            self.verdict = Verdict()
        if call.vitals is not None:
            self._triage.hear(call.node_id, call.incarnation_id, call.vitals, now_ms)
        if now_ms >= self._judge_ms:
            self._judge_ms = now_ms + JUDGE_MS
            self._judge(now_ms)

    def too_many_replicas(self, node_id: NodeId) -> int:
        is_current = self._term == self._consensus.term
        return self._triage.too_many_replicas(node_id) if is_current else 0

    def _judge(self, now_ms: int) -> None:
        image = self._metadata.image
        if (vitals := self._own_vitals()) is not None:
            self._triage.hear(self._node_id, self._incarnation_id, vitals, now_ms)
        self.verdict = self._triage.judge(image, now_ms)
        causes = {node_id: node.evicted_for for node_id, node in image.nodes.items()}
        causes |= {each.node_id: each.cause for each in self.verdict.due}
        if (cause := causes.get(self._node_id)) and self._hand_over(cause, now_ms):
            return
        if self.verdict.due and not self._is_deciding:
            self._is_deciding = True
            self._spawn(self._decide(self.verdict.due[0]), "eviction")

    def _hand_over(self, cause: str, now_ms: int) -> bool:
        """Let a healthy voter lead, which then evicts this node. False: there is none."""
        voters = [
            each
            for each in self._consensus.status().progress
            if each.is_voter and each.active and each.node_id in self.verdict.healthy
        ]
        if voters and now_ms >= self._hand_over_ms:
            self._hand_over_ms = now_ms + HAND_OVER_MS
            successor = max(voters, key=lambda each: each.match_index).node_id
            _logger.warning(
                "node %d hands the controller role to node %d: %s",
                self._node_id,
                successor,
                sickness_in_words(cause),
            )
            self._consensus.transfer(successor)
        return bool(voters)

    async def _decide(self, command: EvictNode) -> None:
        stays = command.node_id in self._metadata.image.evicted_nodes
        try:
            await self._metadata.decide(command)
        except LogdError as error:
            _logger.info("the eviction of node %d is not decided yet: %s", command.node_id, error)
            return
        finally:
            self._is_deciding = False
        if command.cause:
            verb, why = "stays" if stays else "is", sickness_in_words(command.cause)
            _logger.warning("node %d %s evicted: %s", command.node_id, verb, why)
        else:
            _logger.info("node %d is readmitted: it has proved healthy", command.node_id)

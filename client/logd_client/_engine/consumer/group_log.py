"""What a member of a group logs: its rebalances, lost partitions, and a stalled application."""

from __future__ import annotations

import logging
from collections.abc import Iterable

from logd_wire.deferred import dataclass

from logd_client._core.consumer.group_reading import GroupReading
from logd_client._core.consumer.stall_watch import StallWatch
from logd_client._engine.consumer.group_config import GroupConfig
from logd_client._engine.ports import Clock
from logd_client.values import TopicPartition

logger = logging.getLogger("logd.client.group")


@dataclass(slots=True)
class _Rebalance:
    """A rebalance that is going on, for its line in the log."""

    began_ms: float
    why: str
    before: set[TopicPartition]


class GroupLog:
    """The log messages of one member. A rebalance gets one line, when it has settled.

    `held` are the partitions that the member has at the time of a call.
    """

    def __init__(self, config: GroupConfig, clock: Clock, reading: GroupReading) -> None:
        self._config = config
        self._clock = clock
        self._reading = reading
        # Whoever takes longer loses everything when a partition has to go.
        self._stalls = StallWatch(config.rebalance_timeout_ms)
        self._rebalance: _Rebalance | None = None
        #: Whether there was one before.
        self._rebalanced = False

    def gaining(self, held: Iterable[TopicPartition]) -> None:
        self._begin("the assignment changed" if self._rebalanced else "joined", held)

    def giving_up(self, held: Iterable[TopicPartition]) -> None:
        self._begin("the assignment changed", held)

    def lost(self, partitions: Iterable[TopicPartition], why: str) -> None:
        """The member has lost all its partitions, and joins again."""
        self._rebalance = None
        logger.warning("group %s: lost %s: %s", self._config.group_id, _in_words(partitions), why)
        self._begin("joined again", ())

    def _begin(self, why: str, held: Iterable[TopicPartition]) -> None:
        if self._rebalance is None:
            self._rebalance = _Rebalance(self._clock.monotonic_ms(), why, set(held))

    def settled(self, epoch: int, held: Iterable[TopicPartition]) -> None:
        """Log the rebalance that has ended with this, if there was one."""
        rebalance = self._rebalance
        if rebalance is None:
            return
        self._rebalance, self._rebalanced = None, True
        now = set(held)
        logger.info(
            "group %s: rebalanced in epoch %d: %s; gained %s, gave up %s, has %s now; %.0f ms",
            self._config.group_id,
            epoch,
            rebalance.why,
            _in_words(now - rebalance.before),
            _in_words(rebalance.before - now),
            _in_words(now),
            self._clock.monotonic_ms() - rebalance.began_ms,
            extra={"group": self._config.group_id, "epoch": epoch},
        )

    def look_for_stall(self, now_ms: float) -> None:
        at_hand = self._reading.at_hand()
        stalled_ms = self._stalls.look(now_ms, at_hand)
        if stalled_ms is not None:
            logger.warning(
                "group %s: the application has not come back for %.0f s; it is at %s. If a "
                "rebalance revokes a partition, the consumer loses all its partitions after %g s "
                "(rebalance_timeout_ms)",
                self._config.group_id,
                stalled_ms / 1000,
                " ".join(f"{tp.topic}[{tp.partition}]@{position}" for tp, position, _ in at_hand),
                self._config.rebalance_timeout_ms / 1000,
            )


def _in_words(partitions: Iterable[TopicPartition]) -> str:
    """`orders[0] orders[3]`; `nothing`."""
    return " ".join(f"{topic}[{number}]" for topic, number in sorted(partitions)) or "nothing"

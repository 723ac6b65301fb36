"""Where the logs ended at a recovery, as their leader epochs tell however far they have grown."""

from __future__ import annotations

import logging
from collections.abc import Callable
from typing import Final

from logd.groups import Ends
from logd.metadata import ClusterImage
from logd.metadata.recovery import LEADER_EPOCHS_SKIPPED
from logd.model.ids import NodeId, TopicPartitionId
from logd.runtime.pacing import Pacer
from logd.runtime.ports import Clock
from logd.runtime.readers.log_bounds import LogBounds
from logd.runtime.replicas.partition import Partition

_logger = logging.getLogger("logd.groups")

#: How long groups wait for the next log to be opened. One that cannot be must not stop them all.
_OPENING_MS: Final = 30_000
_POLL_MS: Final = 50
#: An election that accepts a loss skips no epochs, which tells it from a recovery.
_RECOVERY_EPOCHS_MIN: Final = LEADER_EPOCHS_SKIPPED // 2


def predates_recovery(group_log: Partition) -> bool:
    """Whether a recovery came after the log's last record."""
    last_epoch = group_log.view.epoch_at(group_log.high_watermark - 1)
    return last_epoch >= 0 and group_log.state.loss_epoch - last_epoch >= _RECOVERY_EPOCHS_MIN


async def recovered_ends(
    node_id: NodeId, image: Callable[[], ClusterImage], bounds: LogBounds, clock: Clock
) -> Ends:
    """The ends of this node's logs at a recovery.

    The survivor is the first coordinator after a recovery, and has a replica of every partition.
    """
    ends: dict[TopicPartitionId, int] = {}
    deadline_ms = clock.monotonic_ms() + _OPENING_MS
    while True:
        unopened = []
        states = ((topic, each) for topic in image().topics.values() for each in topic.partitions)
        async for topic, state in Pacer(clock).each(states):
            key = TopicPartitionId(topic.topic_id, state.partition)
            if key in ends or not state.loss_epoch or node_id not in state.isr + state.eligible:
                continue
            if (end := bounds.own_end_before(key, state.loss_epoch)) < 0:
                unopened.append(f"{topic.name}[{state.partition}]")
            else:
                ends[key], deadline_ms = end, clock.monotonic_ms() + _OPENING_MS
        if not unopened or clock.monotonic_ms() >= deadline_ms:
            break
        await clock.sleep_ms(_POLL_MS)
    for name in unopened:
        _logger.warning("%s is not open after the recovery: check its groups' offsets", name)
    return ends

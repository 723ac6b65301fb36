"""The counts and rates of a queue, as monitoring tools read them."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple


class QueueStats(NamedTuple):
    """The counts of a queue or of one of its partitions, with its totals and rates a second."""

    ready: int = 0
    unacknowledged: int = 0
    consumers: int = 0
    published: int = 0
    delivered: int = 0
    acknowledged: int = 0
    publish_rate: float = 0.0
    deliver_rate: float = 0.0
    acknowledge_rate: float = 0.0
    #: For at least so long, none of the totals has changed.
    idle_ms: int = 0
    #: Parts of `delivered`. The last three leave those to consumers that acknowledge.
    redelivered: int = 0
    delivered_no_ack: int = 0
    got: int = 0
    got_no_ack: int = 0
    redeliver_rate: float = 0.0
    deliver_no_ack_rate: float = 0.0
    get_rate: float = 0.0
    get_no_ack_rate: float = 0.0
    #: A node of 0.6.0 shows those parts only if another tells it this.
    has_parts: bool = True


def summed(parts: Sequence[QueueStats]) -> QueueStats:
    if not parts:
        return QueueStats()
    total = QueueStats._make(map(sum, zip(*parts, strict=True)))
    idle_ms = min(each.idle_ms for each in parts)
    return total._replace(idle_ms=idle_ms, has_parts=True)


def of_partitions(parts: Sequence[QueueStats]) -> QueueStats:
    """The stats of one queue. A worker attaches to every partition, and counts once."""
    if len(parts) == 1:
        return parts[0]
    return summed(parts)._replace(consumers=max(each.consumers for each in parts))

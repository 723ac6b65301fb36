"""How many partitions lack a leader or replicas, by the metadata alone."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from typing import Final

from logd.metadata import MetadataSettings, TopicImage
from logd.model.ids import NO_NODE
from logd.runtime.pacing import Pausing, slices

_COUNTED_AT_ONCE: Final = 1_000


def count_partitions(topics: Iterable[TopicImage]) -> Pausing[Counter[str]]:
    """The `total`, and those that are `leaderless`, `under_replicated` or `under_min_isr`."""
    counts: Counter[str] = Counter()
    min_isr = MetadataSettings().min_insync_replicas
    states = ((topic, state) for topic in topics for state in topic.partitions)
    for some in slices(states, _COUNTED_AT_ONCE):
        counts["total"] += len(some)
        for topic, state in some:
            is_led = state.leader_id != NO_NODE
            counts["leaderless"] += not is_led
            # After a recovery, a partition has one replica until all of its target are in sync.
            is_recovered = state.loss_epoch and state.factor == 1 < len(state.target)
            if len(state.isr) < state.factor or is_recovered:
                counts["under_replicated"] += 1
                counts["under_min_isr"] += is_led and len(state.isr) < min_isr(topic)
        yield
    return counts

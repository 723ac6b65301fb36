"""One partition as its node sees it, for whoever asks."""

from __future__ import annotations

from collections.abc import Container
from dataclasses import dataclass
from functools import partial

from logd.model.ids import NodeId
from logd.runtime.ports import Disk
from logd.runtime.replicas.partition import Partition
from logd.runtime.replicas.tier_reads import TierStats
from logd.runtime.replication.replica_progress import ReplicaProgress, replica_progress
from logd.runtime.retention.housekeeping import retention_in_words, tier_in_words
from logd.storage import Moment


@dataclass(frozen=True, slots=True)
class PartitionStats:
    """One partition as its node sees it.

    In words: `damage`, what cannot be read; `retention` and `compaction`, what goes next and what
    that waits for.
    """

    start_offset: int
    end_offset: int
    size_bytes: int
    segments: int
    damage: tuple[str, ...]
    retention: str
    compaction: str = ""
    #: Of replicas that do not have everything; only the leader knows.
    progress: tuple[ReplicaProgress, ...] = ()
    #: None: the topic is not tiered.
    tier: TierStats | None = None


async def stats_of(
    partition: Partition, nodes: Container[NodeId], moment: Moment, disk: Disk
) -> PartitionStats:
    """What there is to tell of a partition that is on this node."""
    view, tier = partition.view, partition.tier
    return PartitionStats(
        start_offset=partition.start_offset,
        # A log may be about to begin anew at the end of its tier.
        end_offset=max(partition.high_watermark, tier.pointer.end_offset if tier else 0),
        size_bytes=view.size_bytes,
        segments=view.segment_count,
        damage=tuple(str(damage) for damage in view.damage),
        retention=await _retention_of(partition, moment, disk),
        progress=tuple(replica_progress(partition, nodes)),
        tier=None if tier is None else tier.stats(),
    )


async def _retention_of(partition: Partition, moment: Moment, disk: Disk) -> str:
    if partition.tier is not None:
        return tier_in_words(partition.config, partition.tier.stats(), partition.tier.removable_end)
    look = partial(partition.log.retention.status, moment, partition.removal_limit)
    try:
        status = look() if partition.log.retention.is_summarized else await disk.read(look)
    except OSError as error:
        return f"cannot be told: {error}"
    return retention_in_words(partition.config, status, moment)

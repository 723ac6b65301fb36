"""Lets retention and compaction free a quota that runs short, as far as their settings allow.

    half of a quota is used -> active segments are closed -> retention -> the cleaner

Both pass over an active segment, and a topic whose writes are refused would never fill its own.
Each replica does this for itself, so that a new leader is no larger than the last.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from typing import Final

from logd_wire.errors import LogdError
from logd_wire.limits import MIB

from logd.runtime.compaction.cleaner import Cleaner
from logd.runtime.pacing import Pacer
from logd.runtime.partitions.partitions import Partitions
from logd.runtime.ports import Clock
from logd.runtime.replicas.partition import Partition

#: From this share of a quota on. Retention needs the other half to take the first closed segment.
_SHORT_SHARE: Final = 0.5
#: Retention gets segments of this share of their log, so a log that only grows gets few.
_SEGMENT_SHARE: Final = 1 / 8
#: Retention reads a queue's checkpoint, so a queue skips one look for so many bytes of its log.
_QUEUE_BYTES_PER_LOOK: Final = 16 * MIB
_LOOKS_APART_MAX: Final = 30


class QuotaCleaning:
    """The part of a node that closes and cleans the segments under quotas on stored bytes."""

    def __init__(self, partitions: Partitions, cleaner: Cleaner, clock: Clock) -> None:
        self._partitions = partitions
        self._cleaner = cleaner
        self._clock = clock
        self._looks = 0

    async def clean(self, share_of: Callable[[Partition], float]) -> None:
        """One look at each replica. `share_of` says how much of its fullest quota is used."""
        self._looks += 1
        async for partition in Pacer(self._clock).each(self._partitions.all()):
            share = share_of(partition)
            if share >= _SHORT_SHARE and not partition.config.refuses_writes:
                # A full disk, or a log that is closed meanwhile: the next look tries again.
                with contextlib.suppress(LogdError):
                    await self._clean(partition, share)

    async def _clean(self, partition: Partition, share: float) -> None:
        config, view, log = partition.config, partition.view, partition.log
        size, active = view.size_bytes, log.retention.active_bytes
        is_queue = config.queue is not None
        if is_queue and self._looks % min(1 + size // _QUEUE_BYTES_PER_LOOK, _LOOKS_APART_MAX):
            return
        # A pass rewrites the whole log, so the fuller the quota, the fewer new bytes justify one.
        dirty_min = max(size * (1 - share), 1)
        is_dirty = config.compacts and view.size_from(log.cleaning.mapped_end) >= dirty_min
        # The acknowledged messages of an AMQP queue do not count.
        expires = config.deletes and not config.expires_early
        closed_min = size * _SEGMENT_SHARE
        if is_dirty and not (config.min_compaction_lag_ms or self._cleaner.is_asked(partition)):
            closed_min = min(closed_min, dirty_min / 2)
        if (expires or is_dirty) and active and active >= closed_min:
            await self._partitions.reclaimer.roll(partition)
        if expires:
            await self._partitions.reclaimer.retain_now(partition)
        if is_dirty or (expires and is_queue and share >= 1):
            self._cleaner.ask(partition)

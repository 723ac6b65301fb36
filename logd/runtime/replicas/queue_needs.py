"""Tells the log of a queue which offsets it must keep, by the last checkpoint in that log."""

from __future__ import annotations

import logging
from collections.abc import Callable
from functools import partial

from logd_wire.errors import LogdError

from logd.runtime.ports import Disk
from logd.runtime.records.disk_driver import DiskDriver
from logd.runtime.records.partition import Partition
from logd.storage import LogView, Moment, PinnedOffsets

_logger = logging.getLogger("logd.partitions")

#: Reads a queue's log below an offset, on a reader thread. Raises LogdError.
FindNeeded = Callable[[LogView, int], PinnedOffsets]


class QueueNeeds:
    """Serves leaders and followers alike: each replica goes by its own log."""

    def __init__(self, find: FindNeeded, driver: DiskDriver, disk: Disk) -> None:
        self._find = find
        self._driver = driver
        self._disk = disk

    async def update(self, partition: Partition) -> None:
        """Read the checkpoint of a queue. Raises LogdError; the log then keeps what it kept."""
        if partition.config.queue is None:
            return
        if partition.view.durable_end_offset < partition.high_watermark:
            await self._driver.call(lambda: None, partition, sync=True)
        log = partition.log
        view = log.view
        # A checkpoint above this end may still be cut off or lost.
        end_offset = min(partition.high_watermark, view.durable_end_offset)
        if end_offset > log.cleaning.needed.as_of:
            needed = await self._disk.read(partial(self._find, view, end_offset))
            if needed.as_of > log.cleaning.needed.as_of:
                log.cleaning.needed = needed

    async def update_if_expired(self, partition: Partition, moment: Moment) -> None:
        """As `update`, but only if retention has something to remove, and without raising."""
        if partition.config.queue is None or not partition.log.retention.may_expire(
            moment, partition.high_watermark
        ):
            return
        try:
            await self.update(partition)
        except LogdError as error:
            # A follower that is still copying a cleaned log lacks a checkpoint for a while.
            level = logging.WARNING if partition.is_led_here else logging.INFO
            _logger.log(level, "%s: retention waits for a checkpoint: %s", partition.name, error)

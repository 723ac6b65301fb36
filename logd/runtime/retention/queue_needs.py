"""Tells the log of a queue which offsets it must keep, by the last checkpoint in that log."""

from __future__ import annotations

import logging
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Final

from logd_wire.errors import LogdError, StorageFullError

from logd.runtime.ports import Clock, Disk
from logd.runtime.replicas.partition import Partition
from logd.runtime.writer.disk_driver import DiskDriver
from logd.storage import LogView, Moment, PinnedOffsets

_logger = logging.getLogger("logd.partitions")

#: How long a trim waits for a checkpoint, and how often it looks.
_RELEASE_MS_MAX: Final = 5_000
_RELEASE_POLL_MS: Final = 200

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

    async def release(self, partition: Partition, offset: int, clock: Clock) -> None:
        """Before a trim, move the checkpoint of a queue beyond `offset`, unless a job lies below.

        Raises LogdError. The trim itself judges whether that has been enough.
        """
        decider, cleaning = partition.decider, partition.log.cleaning
        if decider is None or offset > partition.removal_limit or not decider.may_release(offset):
            return
        await self.update(partition)
        if cleaning.needed.first >= offset:
            return
        partition.check_led_here()
        # The checkpoint would keep the segment of the trimmed jobs on disk.
        with suppress(StorageFullError):
            await self._driver.call(partition.log.roll, partition)
        deadline_ms = clock.monotonic_ms() + _RELEASE_MS_MAX
        # A checkpoint needs the turn before it, so it can take two to pass the end of the log.
        while cleaning.needed.edges[-1] < offset and clock.monotonic_ms() < deadline_ms:
            decider.release_records(has_rolled=True)
            await clock.sleep_ms(_RELEASE_POLL_MS)
            partition.check_led_here()
            await self.update(partition)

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

"""High watermarks on disk, so that a node that restarts can serve what was committed before it has
heard from its peers."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial
from typing import Final

from logd_wire.errors import StorageFullError

from logd.runtime.ports import Clock
from logd.runtime.replicas.partition import Partition
from logd.runtime.writer.disk_driver import DiskDriver
from logd.storage import Files, LogKey, load_high_watermarks, store_high_watermarks

STORE_MS: Final = 5_000


class HighWatermarkCheckpoint:
    """The stored high watermarks of the partitions with several replicas.

    All that an only replica has is committed.
    """

    def __init__(self, files: Files, driver: DiskDriver, clock: Clock) -> None:
        self._files = files
        self._driver = driver
        self._clock = clock
        self._stored: dict[LogKey, int] = {}

    async def load(self) -> None:
        """Read the file; call this first."""
        self._stored = await self._driver.call(partial(load_high_watermarks, self._files))

    def of(self, key: LogKey) -> int:
        """Return the stored high watermark of a partition; 0 if there is none."""
        return self._stored.get(key, 0)

    async def run(self, partitions: Callable[[], Iterable[Partition]]) -> None:
        """Store the high watermarks every `STORE_MS`."""
        while True:
            await self._clock.sleep_ms(STORE_MS)
            await self.store(partitions())

    async def store(self, partitions: Iterable[Partition]) -> None:
        """Store the high watermarks now, if one has changed."""
        current = {
            each.key: each.high_watermark for each in partitions if len(each.state.replicas) > 1
        }
        if current == self._stored:
            return
        try:
            await self._driver.call(partial(store_high_watermarks, self._files, current))
        except StorageFullError:
            # The older ones on disk are lower, which is safe.
            return
        self._stored = current

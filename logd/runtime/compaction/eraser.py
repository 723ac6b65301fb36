"""Removes from the disk the records that a trim has left in a log's first segment.

    a check of retention -> roll, if it is active -> a pass rewrites it -> seal the journal

A follower hears only where the log starts, so every replica does this for any start that lies
inside a segment. The cleaner's task runs it, because two passes must not work on one log.
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from functools import partial
from typing import Final
from weakref import WeakKeyDictionary

from logd_wire.errors import LogdError

from logd.runtime.compaction.cleaning_pass import OpenPass, PassContext
from logd.runtime.pacing import Pacer
from logd.runtime.partitions.partitions import Partitions
from logd.runtime.ports import Rng
from logd.runtime.replicas.partition import Partition
from logd.runtime.steady_clock import SteadyClock
from logd.storage import CleaningError, CleaningPlan, PartitionLog

_logger = logging.getLogger("logd.cleaner")

#: A rolled segment is in the ledger and committed a moment later.
_SETTLED_POLL_MS: Final = 20
_SETTLED_MS_MAX: Final = 2_000


class Eraser:
    """`limit_of` gives the offset below which a partition's segments may be replaced."""

    def __init__(
        self,
        partitions: Partitions,
        context: PassContext,
        steady: SteadyClock,
        rng: Rng,
        limit_of: Callable[[Partition], int],
    ) -> None:
        self._partitions = partitions
        self._context = context
        self._steady = steady
        self._rng = rng
        self._limit_of = limit_of
        self._pending: dict[Partition, None] = {}
        self._rolled_ms = 0
        #: The `_front` of each log when it last had no trimmed record.
        self._erased: WeakKeyDictionary[PartitionLog, tuple[int, int]] = WeakKeyDictionary()

    @property
    def has_work(self) -> bool:
        return bool(self._pending)

    async def look(self) -> None:
        """Note the logs whose first segment begins below their start, and close that segment."""
        context = self._context
        async for partition in Pacer(context.clock).each(list(self._partitions.all())):
            log = partition.log
            if log.failed or partition.config.is_restoring:
                continue
            first, start = log.view.segments[0], log.start_offset
            if first.size and first.base_offset < start and self._erased.get(log) != _front(log):
                try:
                    if first is log.active_segment:
                        await context.driver.call(partial(_roll, log), partition, sync=True)
                        self._rolled_ms = context.clock.monotonic_ms()
                    self._pending[partition] = None
                except LogdError as error:
                    _report(partition, error)

    async def work(self, is_busy: Callable[[Partition], object], io_bytes: int, ms: int) -> bool:
        """Erase one log, and more for `ms`. Returns whether it has left one for want of time."""
        clock = self._context.clock
        deadline_ms = clock.monotonic_ms() + ms
        for partition in [each for each in self._pending if not is_busy(each)]:
            if clock.monotonic_ms() >= deadline_ms:
                return True
            try:
                if await self._erase(partition, io_bytes):
                    self._pending.pop(partition, None)
            except (CleaningError, LogdError, OSError) as error:
                self._pending.pop(partition, None)
                _report(partition, error)
        return False

    async def _erase(self, partition: Partition, io_bytes: int) -> bool:
        """False: its first segment is not committed yet."""
        context, log = self._context, partition.log
        start, moment = log.start_offset, self._steady.moment()
        if log.failed or self._partitions.get(partition.id) is not partition:
            return True
        if await context.disk.read(partial(log.cleaning.holds_trimmed, moment)):
            if not await self._settled(partition):
                return False
            make_plan = partial(self._plan, partition, log)
            if (plan := await context.driver.call(make_plan, partition)) is None:
                return True
            await self._run(partition, log, plan, io_bytes)
            _logger.info("%s: the records below offset %d are erased", partition.name, start)
        self._erased[log] = start, _front(log)[1]
        return True

    async def _settled(self, partition: Partition) -> bool:
        clock, end = self._context.clock, partition.view.segments[0].next_offset
        while self._limit_of(partition) < end:
            if clock.monotonic_ms() >= self._rolled_ms + _SETTLED_MS_MAX:
                return False
            await clock.sleep_ms(_SETTLED_POLL_MS)
        return True

    def _plan(self, partition: Partition, log: PartitionLog) -> CleaningPlan | None:
        """On the writer, where any exception but a LogdError stops the node."""
        if log.failed:
            return None
        tag, limit = self._rng.randbytes(6).hex(), self._limit_of(partition)
        try:
            return log.cleaning.plan_erasure(self._steady.moment(), limit, tag=tag)
        except OSError as error:
            raise LogdError(f"a segment cannot be looked at: {error}") from error

    async def _run(
        self, partition: Partition, log: PartitionLog, plan: CleaningPlan, io_bytes: int
    ) -> None:
        context = self._context.fitted_to(plan)
        running = OpenPass(partition, log, plan, context)
        try:
            while await running.take_turn(io_bytes) is None:
                pass
        except (CleaningError, LogdError):
            await running.close()
            await running.discard()
            raise
        except BaseException:
            await running.close()
            raise
        await running.close()
        if (journal := context.driver.journal) is not None:
            await context.driver.call(journal.seal)


def _front(log: PartitionLog) -> tuple[int, int]:
    """The start, and the size of the first segment, into which a repair may copy old records."""
    return log.start_offset, log.view.segments[0].size


def _roll(log: PartitionLog) -> None:
    """On the writer."""
    if not log.failed:
        log.roll()


def _report(partition: Partition, error: Exception) -> None:
    _logger.warning("%s: trimmed records stay until the next check: %s", partition.name, error)

"""The node's side of one pass: it asks for each step, and has the writer put it in place."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, replace
from functools import partial
from typing import Final, NamedTuple

from logd_wire.limits import MIB

from logd.observe.meters import CleanerMeters
from logd.runtime.compaction.cleaning_room import CleaningRoom
from logd.runtime.ports import Cleaning, CleaningWorker, Clock, Disk
from logd.runtime.replicas.partition import Partition
from logd.runtime.writer.disk_driver import DiskDriver
from logd.storage import CleaningError, CleaningPlan, CleaningResult, Files, PartitionLog
from logd.storage.cleaner import CleaningPass, CleaningStep, NoRoomError
from logd.storage.cleaner.swap import discard_pass

#: Tiny segments cost syncs rather than bytes.
_TURN_STEPS_MAX: Final = 64
_INLINE_BYTES_MAX: Final = MIB


class PassInterruptedError(CleaningError):
    """The plan of a pass no longer fits its log. A new pass can continue its work."""


class PassOutdatedError(CleaningError):
    """A pass would forget deletes that a replica has come to lack. A new one keeps them."""


class InlineCleaning:
    """Implements `Cleaning` on the node's own threads: for tests, and where nobody is disturbed."""

    def __init__(self, files: Files, disk: Disk) -> None:
        self._files = files
        self._disk = disk

    def begin(self, plan: CleaningPlan) -> CleaningWorker:
        return InlineWorker(CleaningPass(self._files, plan), self._disk)


class InlineWorker:
    """Implements `CleaningWorker` on the threads of a disk."""

    def __init__(self, cleaning: CleaningPass, disk: Disk) -> None:
        self._cleaning = cleaning
        self._disk = disk
        self._is_resting = True

    async def step(self, step: CleaningStep) -> CleaningResult:
        self._is_resting = False
        result = await self._disk.read(partial(self._cleaning.step, step))
        self._is_resting = True
        return result

    async def close(self) -> None:
        # A step that has failed has closed its files, and a cancelled one may still use them.
        if self._is_resting:
            self._cleaning.close()


class Totals(NamedTuple):
    """What some segments held before they were cleaned, and afterwards."""

    bytes_before: int
    bytes_after: int
    records_before: int
    records_after: int


def totals_of(groups: Iterable[CleaningResult]) -> Totals:
    """Add up groups in the order of their swaps. What several passes have read counts once."""
    left: dict[int, CleaningResult] = {}
    bytes_removed = records_removed = 0
    for group in groups:
        for base_offset in group.sources:
            left.pop(base_offset, None)
        left[group.sources[0]] = group
        bytes_removed += group.bytes_before - group.bytes_after
        records_removed += group.records_before - group.records_after
    size = sum(group.bytes_after for group in left.values())
    records = sum(group.records_after for group in left.values())
    return Totals(size + bytes_removed, size, records + records_removed, records)


@dataclass(frozen=True, slots=True)
class PassContext:
    """What all passes of a node share."""

    cleaning: Cleaning
    files: Files
    disk: Disk
    clock: Clock
    driver: DiskDriver
    room: CleaningRoom
    meters: CleanerMeters

    def fitted_to(self, plan: CleaningPlan) -> PassContext:
        """For a pass without a key map: a small one costs less than the start of a process."""
        if sum(source.size for source in plan.sources) > _INLINE_BYTES_MAX:
            return self
        return replace(self, cleaning=InlineCleaning(self.files, self.disk))


class OpenPass:
    """A pass that has begun. `close` ends it."""

    def __init__(
        self, partition: Partition, log: PartitionLog, plan: CleaningPlan, context: PassContext
    ) -> None:
        self.partition = partition
        self._log = log
        self._rules = _rules_of(log)
        self._plan = plan
        self._context = context
        self._worker = context.cleaning.begin(plan)
        #: The segments below it are done, and in place.
        self.rewritten_end = plan.rewritten_end
        self._uses_reserve = False
        self._is_long = False
        self._is_outdated = False
        self._begun_ms = context.clock.monotonic_ms()
        #: The steps that have finished a group and are in place.
        self.groups: list[CleaningResult] = []

    async def take_turn(self, io_bytes: int) -> CleaningResult | None:
        """Read and write about `io_bytes`; return the last step if that ends the pass.

        Raises CleaningError and LogdError.
        """
        context = self._context
        for _ in range(_TURN_STEPS_MAX):
            result = await self._step_with_room(io_bytes)
            context.meters.io_bytes += result.io_bytes
            self._check_current()
            if await context.driver.call(partial(self._install, result), self.partition):
                self._note(result)
                if result.is_last:
                    return result
            elif self._is_trimmed(result):
                await self.discard()
            else:
                self._check_current()
                if self._is_outdated:
                    raise PassOutdatedError("a new or restarted replica may lack some deletes")
                raise PassInterruptedError("there is no room to put a cleaned segment in place")
            io_bytes -= result.io_bytes
            if io_bytes <= 0:
                break
        self._is_long = True
        return None

    async def close(self) -> None:
        await self._worker.close()

    async def discard(self) -> None:
        """Remove what was written and is not in place."""
        context, plan = self._context, self._plan
        await context.disk.sync(partial(discard_pass, context.files, plan.directory, plan.tag))

    async def _step_with_room(self, io_bytes: int) -> CleaningResult:
        room = self._context.room
        await room.give_back_if_short()
        try:
            return await self._step(io_bytes)
        except NoRoomError:
            # The log may hold files that were replaced before a restart.
            room.took(self.partition, 0)
            if not await room.give_back():
                raise
        return await self._step(io_bytes)

    async def _step(self, io_bytes: int) -> CleaningResult:
        room = await self._context.room.measure(uses_reserve=self._uses_reserve)
        self._uses_reserve = room.uses_reserve
        self._check_current()
        from_offset = max(self.rewritten_end, self._log.start_offset)
        elapsed_ms = self._context.clock.monotonic_ms() - self._begun_ms
        step = CleaningStep(from_offset, io_bytes, room.free_bytes_min, elapsed_ms)
        try:
            return await self._worker.step(step)
        except CleaningError:
            # To the worker, a log that is cut under it looks damaged.
            self._check_current()
            raise

    def _check_current(self) -> None:
        log = self._log
        is_same = self.partition.log is log and not log.closed
        if not is_same or log.cleaning_inputs().generation != self._plan.generation:
            raise PassInterruptedError("the log was truncated, repaired or replaced")
        if _rules_of(log) != self._rules:
            raise PassInterruptedError("the topic's settings have changed")

    def _install(self, result: CleaningResult) -> bool:
        """On the writer. A replica that lost its log, or is new, must find the deletes it lacks."""
        partition, log = self.partition, self._log
        if partition.log is not log or log.closed:
            return False
        if self._is_long and result.forgotten_end:
            # A backup starts over each time that the forgotten end passes it, so it moves at once.
            bound = min(self._plan.first_dirty, partition.replicated_end)
            result = replace(result, forgotten_end=max(result.forgotten_end, bound))
        self._is_outdated = result.forgotten_end > partition.replicated_end
        return not self._is_outdated and log.cleaning.install(result, cleans=not self._plan.erases)

    def _is_trimmed(self, result: CleaningResult) -> bool:
        """Whether retention or a trim has removed a segment of the step's group."""
        first_end = (*result.sources[1:], result.rewritten_end)[0]
        return bool(result.sources) and first_end <= self._log.start_offset

    def _note(self, result: CleaningResult) -> None:
        self.rewritten_end = result.rewritten_end
        if result.sources:
            self.groups.append(replace(result, file=None))
        if result.file is not None:
            self._context.room.took(self.partition, result.file.size)
            self._context.meters.removed_bytes += max(result.bytes_before - result.bytes_after, 0)


def _rules_of(log: PartitionLog) -> tuple[int, ...]:
    """The settings that decide what a pass may remove."""
    config = log.config
    if config.is_queue:
        return config.retention_ms, config.retention_bytes, config.retention_records
    return config.compacts, config.min_compaction_lag_ms, config.delete_retention_ms

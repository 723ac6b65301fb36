"""The cleaner of one node: picks the log that needs it most, has it cleaned, puts it in place.

    look at every compacted log -> the one that is due and dirtiest -> plan (on the writer)
      -> one pass, elsewhere -> swap file by file (on the writer) -> look again
    nothing due: wait for the backoff, or for somebody who asks

One pass at a time. A log that cannot be cleaned is left alone for a while, longer each time, and
says why; the others are not kept waiting. A pass during which the log was cut, trimmed or deleted
is dropped.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import NamedTuple

from logd_wire.errors import InvalidRequestError, LogdError, ShuttingDownError
from logd_wire.shield import shield

from logd.model.ids import TopicPartitionId
from logd.model.node_config import CleanerSection
from logd.model.units import rough_duration, rough_size
from logd.runtime.ports import Cleaning, Clock, Disk, Rng, Spawn, Task
from logd.runtime.records.disk_driver import DiskDriver
from logd.runtime.records.housekeeping import compaction_in_words
from logd.runtime.records.partition import Partition
from logd.runtime.replicas.partitions import Partitions
from logd.runtime.steady_clock import SteadyClock
from logd.storage import (
    CleaningError,
    CleaningPlan,
    CleaningResult,
    CleaningStatus,
    Files,
    Ledger,
    Moment,
    PartitionLog,
    clean,
)

_logger = logging.getLogger("logd.cleaner")

#: A log that could not be cleaned is tried again after so long, then after twice that, and so on.
RETRY_MS = 60_000
RETRY_MS_MAX = 3_600_000
#: What was just closed is in the ledger and committed, and a follower has heard of it, a moment
#: later; a caller looks so often, and waits no longer than this.
_SETTLED_POLL_MS = 20
_SETTLED_MS_MAX = 2_000
#: Who waited and was told that it goes on asks again at once, unless it has left.
_OUTCOME_MS = 30_000
_PASS_DROPPED = "it was changed meanwhile, or a replica fell behind, or there is no room"


class InlineCleaning:
    """Implements `Cleaning` on the node's own threads: for tests, and where nobody is disturbed."""

    def __init__(self, files: Files, disk: Disk) -> None:
        self._files = files
        self._disk = disk

    async def clean(self, plan: CleaningPlan) -> CleaningResult:
        return await self._disk.read(partial(clean, self._files, plan))


class CompactionOutcome(NamedTuple):
    """What came of asking for a compaction; `words` say it, sizes are those of what was read.

    Not `done`: it goes on.
    """

    done: bool
    bytes_before: int
    bytes_after: int
    records_before: int
    records_after: int
    words: str


@dataclass(slots=True)
class _Trouble:
    """Why a log cannot be cleaned, how often that was found, and when it is tried again."""

    words: str
    attempts: int
    retry_at_ms: int
    is_error: bool


@dataclass(slots=True)
class _Request:
    """Somebody wants a log cleaned; `results` are the passes since then.

    `awaited`: somebody waited for a while and will ask again for what came of it. `seen`: the look
    at the logs that is under way, or was the last, began after it was asked for.
    """

    done: asyncio.Future[CompactionOutcome]
    awaited: bool = False
    seen: bool = False
    results: list[CleaningResult] = field(default_factory=list)


class _Candidate(NamedTuple):
    partition: Partition
    status: CleaningStatus


class Cleaner:
    """See the module's text."""

    def __init__(
        self,
        *,
        config: CleanerSection,
        partitions: Partitions,
        driver: DiskDriver,
        ledger: Ledger,
        disk: Disk,
        clock: Clock,
        steady: SteadyClock,
        rng: Rng,
        cleaning: Cleaning,
    ) -> None:
        self._config = config
        self._partitions = partitions
        self._driver = driver
        self._ledger = ledger
        self._disk = disk
        self._clock = clock
        self._steady = steady
        self._rng = rng
        self._cleaning = cleaning
        self._wake = asyncio.Event()
        self._requests: dict[TopicPartitionId, _Request] = {}
        #: What came of requests that somebody will ask for again, and until when it may.
        self._outcomes: dict[TopicPartitionId, tuple[CompactionOutcome, int]] = {}
        self._troubles: dict[TopicPartitionId, _Trouble] = {}
        self._running: TopicPartitionId | None = None
        self._task: Task | None = None
        #: Since the start: passes that were put in place, and bytes they read and left.
        self.passes = 0
        self.bytes_before = 0
        self.bytes_after = 0

    def start(self, spawn: Spawn) -> None:
        self._partitions.reclaimer.on_short = self._wake.set
        self._task = spawn(self._run(), "cleaner")

    async def stop(self) -> None:
        """Stop a pass under way; what it wrote is removed by the next start."""
        if self._task is not None:
            self._task.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await self._task
        for request in self._requests.values():
            request.done.set_exception(ShuttingDownError("the node is stopping"))
            # Perhaps nobody waits for it any more.
            request.done.exception()
        self._requests.clear()

    @property
    def busy(self) -> bool:
        """Whether a pass is under way, or somebody waits for one."""
        return self._running is not None or bool(self._requests)

    # -- what others ask ---------------------------------------------------------------------

    async def in_words(self, partition: Partition) -> str:
        """What would be cleaned, when, and why not now."""
        if not partition.config.is_cleaned:
            return "not compacted: cleanup.policy has no compact"
        moment = self._steady.check()
        try:
            status = await self._disk.read(partial(self._look, partition, moment))
        except OSError as error:
            return f"cannot be told: {error}"
        trouble = self._troubles.get(partition.id)
        words = compaction_in_words(partition.config, status, moment)
        if partition.id == self._running:
            return f"being compacted now; {words}"
        if trouble is not None:
            wait_ms = max(trouble.retry_at_ms - self._clock.monotonic_ms(), 0)
            again = f"tried again in {rough_duration(wait_ms)}"
            return f"cannot be compacted: {trouble.words} ({again}); {words}"
        if status.verdict.is_due and not self._config.enable:
            return f"due, but log.cleaner.enable is false here; {words}"
        return words

    async def compact(self, partition: Partition, *, now: bool, wait_ms: int) -> CompactionOutcome:
        """Clean a log whatever its dirty share; with `now` all that is in it at this moment.

        Returns when there is nothing left to do, or why it cannot be done, or after `wait_ms`:
        then it goes on, and another call without `now` waits for the same end. Raises
        InvalidRequestError for a topic that is not compacted.
        """
        if not partition.config.is_cleaned:
            raise InvalidRequestError(
                f"topic {partition.topic} is not compacted: its cleanup.policy is "
                f"{partition.config.cleanup_policy or 'empty'}",
                hint=f"`logd topic alter {partition.topic} -c cleanup.policy=compact` has it "
                "compacted from now on",
            )
        if now:
            await self._close_active(partition)
        elif partition.id not in self._requests and (kept := self._kept_outcome(partition.id)):
            return kept
        if partition.id not in self._requests:
            await self._partitions.needs.update(partition)
        request = self._requests.get(partition.id)
        if request is None:
            request = _Request(asyncio.get_running_loop().create_future())
            self._requests[partition.id] = request
        request.seen = False
        self._outcomes.pop(partition.id, None)
        self._troubles.pop(partition.id, None)
        self._wake.set()
        if wait_ms > 0:
            request.awaited = True
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(wait_ms / 1000):
                    outcome = await shield(request.done)
                    self._outcomes.pop(partition.id, None)
                    return outcome
        words = "being compacted" if partition.id == self._running else "waits for its turn"
        return _outcome(words, request.results)._replace(done=False)

    def _kept_outcome(self, key: TopicPartitionId) -> CompactionOutcome | None:
        outcome, until_ms = self._outcomes.pop(key, (None, 0))
        return outcome if self._clock.monotonic_ms() < until_ms else None

    async def _close_active(self, partition: Partition) -> None:
        """Close the segment that is written to and wait until it may be cleaned; not for ever: a
        replica that is behind may keep it from being committed."""
        await self._driver.call(partial(_roll, partition), partition, sync=True)
        end_offset = partition.view.durable_end_offset
        deadline_ms = self._clock.monotonic_ms() + _SETTLED_MS_MAX
        while self._limit(partition) < end_offset and self._clock.monotonic_ms() < deadline_ms:
            await self._clock.sleep_ms(_SETTLED_POLL_MS)

    # -- the loop ----------------------------------------------------------------------------

    async def _run(self) -> None:
        while True:
            self._wake.clear()
            target = await self._choose()
            if target is not None:
                await self._clean(target)
                continue
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self._wake.wait(), self._config.backoff_ms / 1000)

    async def _choose(self) -> Partition | None:
        """The log to clean next; answers those who asked for one that needs nothing."""
        moment = self._steady.check()
        for request in self._requests.values():
            request.seen = True
        looked_at = [
            partition for partition in self._partitions.all() if self._is_eligible(partition)
        ]
        candidates = await self._disk.read(partial(self._look_at_all, looked_at, moment))
        due: list[_Candidate] = []
        for candidate in candidates:
            if candidate.status.verdict.is_due:
                due.append(candidate)
                continue
            asked = self._requests.get(candidate.partition.id)
            if asked is not None and asked.seen:
                words = compaction_in_words(candidate.partition.config, candidate.status, moment)
                self._answer(candidate.partition.id, words)
        for key in [key for key in self._requests if self._partitions.get(key) is None]:
            self._answer(key, "the partition is gone")
        if not due:
            return None
        best = max(due, key=lambda one: (one.partition.id in self._requests, _urgency(one)))
        return best.partition

    def _is_eligible(self, partition: Partition) -> bool:
        if not partition.config.is_cleaned:
            self._troubles.pop(partition.id, None)
            self._answer(partition.id, "not compacted any more")
            return False
        trouble = self._troubles.get(partition.id)
        if trouble is not None and self._clock.monotonic_ms() < trouble.retry_at_ms:
            self._answer(partition.id, f"cannot be compacted: {trouble.words}")
            return False
        return self._config.enable or partition.id in self._requests

    def _look_at_all(self, looked_at: Sequence[Partition], moment: Moment) -> list[_Candidate]:
        """On a thread of the disk. What cannot be looked at is no candidate."""
        candidates = []
        for partition in looked_at:
            with contextlib.suppress(OSError):
                candidates.append(_Candidate(partition, self._look(partition, moment)))
        return candidates

    def _look(self, partition: Partition, moment: Moment) -> CleaningStatus:
        asked = partition.id in self._requests
        return partition.log.cleaning.status(moment, self._limit(partition), asked=asked)

    def _limit(self, partition: Partition) -> int:
        """What is cleaned is committed, durable, and below the end in the ledger.

        The log lowers this to its stable end.
        """
        return min(partition.high_watermark, self._ledger.ends.get(partition.key, 0))

    async def _clean(self, partition: Partition) -> None:
        self._running = partition.id
        log, start_offset, trouble = partition.log, partition.view.start_offset, ""
        try:
            plan = await self._driver.call(partial(self._plan, partition, log), partition)
            if plan is None:
                return
            result = await self._cleaning.clean(plan)
            if await self._install(partition, log, result):
                self._troubles.pop(partition.id, None)
                self._note(partition, result)
            else:
                trouble = _PASS_DROPPED
        except (CleaningError, LogdError) as error:
            trouble = str(error)
        finally:
            self._running = None
        is_trimmed = partition.view.start_offset > start_offset
        # On a short disk, retention often deletes the segments of a pass. That is no fault.
        if trouble and not (is_trimmed and partition.config.expires_early):
            self._note_trouble(partition, trouble, is_trimmed or trouble == _PASS_DROPPED)

    def _plan(self, partition: Partition, log: PartitionLog) -> CleaningPlan | None:
        """On the writer, where any exception but a LogdError stops the node."""
        if (damage := log.view.damage) and not log.transactions.is_unused:
            # It may hide an abort marker, and aborted values would replace committed ones.
            raise LogdError(f"it is damaged: {damage[0]}")
        try:
            return log.cleaning.plan(
                self._steady.moment(),
                self._limit(partition),
                tag=self._rng.randbytes(6).hex(),
                map_bytes=self._config.map_bytes,
                asked=partition.id in self._requests,
                replicated_end=partition.replicated_end,
            )
        except OSError as error:
            raise LogdError(f"a segment cannot be looked at: {error}") from error

    async def _install(
        self, partition: Partition, log: PartitionLog, result: CleaningResult
    ) -> bool:
        """Swap one file after the other; False: the log has changed meanwhile."""
        call = self._driver.call
        for number in range(len(result.files)):
            if self._partitions.get(partition.id) is not partition:
                return False
            if not await call(partial(_swap, partition, log, result, number), partition):
                await call(partial(log.cleaning.discard, result), partition)
                return False
        return await call(lambda: partition.log is log and log.cleaning.finish(result), partition)

    def _note(self, partition: Partition, result: CleaningResult) -> None:
        self.passes += 1
        self.bytes_before += result.bytes_before
        self.bytes_after += result.bytes_after
        request = self._requests.get(partition.id)
        if request is not None:
            request.results.append(result)
        _logger.info(
            "%s: compacted below offset %d; %s became %s, %d records became %d, %d keys",
            partition.name,
            result.mapped_end,
            rough_size(result.bytes_before),
            rough_size(result.bytes_after),
            result.records_before,
            result.records_after,
            result.keys,
        )

    def _note_trouble(self, partition: Partition, words: str, is_interrupted: bool) -> None:
        """Retention or a failover may interrupt any pass, so only a repeat of that is an error."""
        if self._partitions.get(partition.id) is not partition:
            return
        before = self._troubles.get(partition.id)
        attempts = 1 if before is None else before.attempts + 1
        wait_ms = min(RETRY_MS << min(attempts - 1, 10), RETRY_MS_MAX)
        retry_at_ms = self._clock.monotonic_ms() + wait_ms
        is_error = before is not None or not is_interrupted
        self._troubles[partition.id] = _Trouble(words, attempts, retry_at_ms, is_error)
        if not is_error:
            _logger.info("%s: compaction is interrupted and will retry: %s", partition.name, words)
        elif before is None or not before.is_error or before.words != words:
            _logger.error("%s cannot be compacted: %s", partition.name, words)

    def _answer(self, key: TopicPartitionId, words: str) -> None:
        request = self._requests.pop(key, None)
        if request is None:
            return
        outcome = _outcome(words, request.results)
        if request.awaited:
            self._outcomes[key] = outcome, self._clock.monotonic_ms() + _OUTCOME_MS
        request.done.set_result(outcome)


def _roll(partition: Partition) -> None:
    """On the writer: the log that there is by then, which a follower may have made anew."""
    partition.log.roll()


def _swap(partition: Partition, log: PartitionLog, result: CleaningResult, number: int) -> bool:
    """On the writer. A log that was made anew is another one. A replica that lost what it had, or
    came new, is to find the deletes that it lacks."""
    if partition.log is not log:
        return False
    if result.forgotten_end > partition.replicated_end:
        return False
    return log.cleaning.swap(result, number)


def _outcome(words: str, results: Sequence[CleaningResult]) -> CompactionOutcome:
    # Each pass by key reads the log from its start; those of a queue share the log among them.
    of_queue = any(result.needed for result in results)
    first, last = (results, results) if of_queue else (results[:1], results[-1:])
    return CompactionOutcome(
        done=True,
        bytes_before=sum(result.bytes_before for result in first),
        bytes_after=sum(result.bytes_after for result in last),
        records_before=sum(result.records_before for result in first),
        records_after=sum(result.records_after for result in last),
        words=words,
    )


def _urgency(candidate: _Candidate) -> tuple[float, bytes, int]:
    """The dirtiest first; ids decide between equals, so that a run can be repeated."""
    return candidate.status.dirty_ratio, candidate.partition.key[0], candidate.partition.key[1]

"""What both kinds of `run` share: taking batches, what of them is done, and what failed."""

from __future__ import annotations

import logging
import math
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import field
from itertools import chain
from typing import TYPE_CHECKING, Any, Final, Generic, TypeVar

from logd_wire.deferred import dataclass
from logd_wire.errors import ConfigError, InvalidTopicNameError, LogdError, UnknownTopicError

from logd_client._consumer.state import idle_waits
from logd_client._core.consumer.deserializing import deserialized
from logd_client._core.consumer.partition_reader import Hold, PartitionReader
from logd_client._engine.consumer.dead_letters import send_dead_letter
from logd_client._engine.consumer.engine import ConsumerEngine
from logd_client._runtime import Lifecycle
from logd_client.on_error import Action, Always, DeadLetter, OnError, Retries, Retry, Skip, Stop
from logd_client.values import Record, TopicPartition

if TYPE_CHECKING:
    from logd_client._engine.producer.engine import ProducerEngine

logger = logging.getLogger("logd.client.consumer")

#: In a transaction the clock is read after so many records at most.
_PART_RECORDS_MAX: Final = 16

K = TypeVar("K")
V = TypeVar("V")


class BatchView(Generic[K, V]):
    """Records of one partition, and how far the handler is with them.

    Whoever returns from the handler is done with all of them, unless it has called `resolve`, or
    was told to stop by `is_running` or `is_stale`: then with those that are resolved.
    """

    def __init__(
        self,
        life: Lifecycle[ConsumerEngine],
        reader: PartitionReader,
        records: Sequence[Record[K, V]],
    ) -> None:
        self._life = life
        self._engine = life.use()
        self._reader = reader
        self.records = records
        self.topic = reader.tp.topic
        self.partition = reader.tp.partition
        #: The end of the partition, as far as it can be read.
        self.high_watermark = reader.high_watermark
        #: Everything below is done with; None: nothing was resolved.
        self.resolved_offset: int | None = None
        self._sought = reader.sought
        self.told_to_stop = False
        #: Whether its transaction takes more records; None: there is none.
        self._has_time: Callable[[], bool] | None = None

    @property
    def topic_partition(self) -> TopicPartition:
        """The partition that its records come from."""
        return self._reader.tp

    def __len__(self) -> int:
        return len(self.records)

    def __iter__(self) -> Iterator[Record[K, V]]:
        return iter(self.records)

    def resolve(self, record: Record[Any, Any] | int) -> None:
        """Done with this record (or offset) and those before it: it may be committed."""
        offset = record.offset if isinstance(record, Record) else record
        # Those before it are done with too: an older one says nothing new.
        self.resolved_offset = max(offset + 1, self.resolved_offset or 0)
        self._engine.reading.resolve(self._reader, self.resolved_offset)

    def _one_by_one(self) -> Iterator[Record[K, V]]:
        """The records for a handler of single ones, while the run goes on and the batch is not
        stale. Asking for the next resolves the one before.

        The lock is taken only when there is a sign of a change: a seek, a pause and the loss of
        the partition all begin a new generation.
        """
        reader, state = self._reader, self._engine.fetcher.state
        generation = -1
        records: Iterable[Record[K, V]] = self.records
        if self._has_time is not None:
            records = chain.from_iterable(self._parts(self._has_time))
        for record in records:
            lease = state.lease
            changed = reader.generation != generation or reader.hold or state.woken or state.closed
            if changed or (lease is not None and lease.over()):
                generation = reader.generation
                if not self.is_running() or self.is_stale():
                    return
            reader.handed_until = behind = record.offset + 1
            yield record
            reader.finished = self.resolved_offset = behind

    def _parts(self, has_time: Callable[[], bool]) -> Iterator[Sequence[Record[K, V]]]:
        begin, size = 0, 1
        while begin < len(self.records) and (begin == 0 or has_time()):
            yield self.records[begin : begin + size]
            begin, size = begin + size, min(size * 2, _PART_RECORDS_MAX)

    def is_running(self) -> bool:
        """False once the run is to end: after `wakeup` and `close`."""
        state = self._engine.fetcher.state
        if state.closed or state.woken:
            self.told_to_stop = True
        return not (state.closed or state.woken)

    def is_stale(self) -> bool:
        """True once the partition goes, or has gone, to another member, was sought elsewhere, or
        paused: what is left of the batch is not to be handled, or not now."""
        stale = not self._engine.reading.is_current(self._reader, self._sought)
        self.told_to_stop = self.told_to_stop or stale
        return stale

    def _to_commit(self) -> dict[TopicPartition, int]:
        """What is resolved; nothing when the partition has gone, or a transaction commits it."""
        if self._has_time is not None:
            return {}
        if self.resolved_offset is None or not self._engine.reading.is_held(self._reader):
            return {}
        return {self._reader.tp: self.resolved_offset}

    def _commit_is_due(self) -> bool:
        group = self._engine.group
        if group is None:
            return False
        if not group.config.auto_commit:
            # Nobody else commits what is resolved, neither later nor when the partition goes.
            return True
        age_ms = self._engine.clock.monotonic_ms() - group.offsets.committed_at_ms
        return age_ms >= group.config.auto_commit_interval_ms


@dataclass(slots=True)
class Work:
    """One call of a handler. `raw`: the records as they came; `error`: no handler is called."""

    reader: PartitionReader
    raw: Sequence[Record[Any, Any]]
    records: list[Record[Any, Any]]
    error: Exception | None = None
    #: How often somebody had sought when they had been taken.
    sought: int = field(init=False)

    def __post_init__(self) -> None:
        self.sought = self.reader.sought


@dataclass(frozen=True, slots=True)
class Failure:
    """What to do about a record that failed."""

    action: Action
    record: Record[Any, Any]
    failures: int


class Run:
    """The state of one `Consumer.run`: its failures, retries and idle waits.

    It is for one caller; `clock_s` is monotonic, in seconds.
    """

    def __init__(
        self,
        engine: ConsumerEngine,
        on_error: OnError,
        max_records: int,
        clock_s: Callable[[], float],
    ) -> None:
        self._engine = engine
        self._fetcher = engine.fetcher
        self._on_error = on_error
        self._max_records = max_records
        self._clock_s = clock_s
        self._wakeups = engine.fetcher.state.wakeups
        #: Partitions that wait for another attempt, until when.
        self._resting: dict[TopicPartition, float] = {}
        #: The record that failed last, and how often in a row.
        self._failed: dict[TopicPartition, tuple[int, int]] = {}
        #: How long it may wait for a record, and until when it does now; None: for ever.
        self._idle_s: float | None = None
        self._idle_until_s: float | None = None
        self._idle_waits: Iterator[float | None] = iter(())
        self.dead_letter_topic = _dead_letter_topic(on_error)
        engine.reading.come_back()

    async def check_dead_letter_topic(self, topic: str) -> None:
        """Warn if it is missing; on the I/O thread. It may yet be created, or never be needed."""
        try:
            await self._engine.partitions_for(topic)
        except (UnknownTopicError, InvalidTopicNameError) as error:
            logger.warning(
                "the first dead letter will end run(), unless the node creates its topic: %s", error
            )
        except LogdError as error:
            logger.info("the dead letter topic %r could not be checked: %s", topic, error)

    def take(self, most: float = math.inf) -> Work | None:
        """What to handle next, if something is there. Raises what stops a partition for good."""
        self.wake_rested()
        return self._take(most)

    def _take(self, most: float) -> Work | None:
        found = self._fetcher.take_batch(int(min(self._max_records, most)))
        if found is None:
            return None
        reader, raw, error = found
        if error is not None:
            raise error
        records, problem = deserialized(raw.copy(), self._fetcher.deserialize)
        return Work(reader, raw, records, None if records else problem)

    def begin_wait(self, idle_s: float | None) -> None:
        """That is all once nothing has come for so long from now on; None: never."""
        self._idle_s = idle_s
        self._idle_waits = idle_waits(self._engine, idle_s)
        self._wait_on()

    def _wait_on(self) -> bool:
        """Begin the next idle wait; False: there is none."""
        for seconds in self._idle_waits:
            self._idle_until_s = None if seconds is None else self._clock_s() + seconds
            return True
        return False

    def wait_until_s(self) -> float | None:
        """When to look again without news: a partition is tried again, or that was all. What waits
        for another attempt has come already, so it is not all before that."""
        return min(self._resting.values(), default=self._idle_until_s)

    def is_over(self) -> bool:
        """Whether a wait without news was the last one: it was ended by `wakeup`, or there was
        nothing for too long."""
        woken = self._fetcher.state.wakeups != self._wakeups
        return woken or not (self._resting or self._wait_on())

    def wake_rested(self) -> None:
        now_s = self._clock_s()
        for tp in [tp for tp, until_s in self._resting.items() if until_s <= now_s]:
            del self._resting[tp]
            self._engine.reading.release([tp], Hold.RESTING)
            self.begin_wait(self._idle_s)

    def end(self) -> None:
        """Nothing waits for this run any more."""
        self._engine.reading.release(list(self._resting), Hold.RESTING)
        self._resting.clear()

    # ---- what became of it ---------------------------------------------------------------------

    def done(self, work: Work, batch: BatchView[Any, Any]) -> None:
        """The handler returned."""
        self._failed.pop(work.reader.tp, None)
        partly = batch.resolved_offset is not None or batch.told_to_stop
        if partly and batch.resolved_offset != work.records[-1].offset + 1:
            self.put_back(work, batch)
        elif len(work.records) < len(work.raw):
            self._settle(work, work.raw[len(work.records)].offset)
        else:
            self._settle(work, None)

    def put_back(self, work: Work, batch: BatchView[Any, Any] | None) -> None:
        """Whatever is not resolved comes again."""
        resolved = None if batch is None else batch.resolved_offset
        self._settle(work, work.raw[0].offset if resolved is None else resolved)

    def failed(self, work: Work, batch: BatchView[Any, Any] | None, error: Exception) -> Failure:
        """The handler raised; the first record that is not resolved is the one that failed.

        For a dead letter, the partition stays held until `sent_away` or `put_back`.
        """
        record = self._failing(work, batch)
        tp = work.reader.tp
        before = self._failed.get(tp)
        failures = before[1] + 1 if before is not None and before[0] == record.offset else 1
        self._failed[tp] = (record.offset, failures)
        try:
            action = self._on_error.decide(failures)
            if not isinstance(action, Action):
                raise ConfigError(
                    f"on_error decided {action!r}", hint="logd_client.on_error.Skip()"
                )
        except BaseException:
            self._settle(work, record.offset)
            raise
        where = f"{tp.topic}[{tp.partition}] at offset {record.offset}"
        match action:
            case Retry(seconds):
                logger.warning("handler failed on %s, again in %.3g s: %r", where, seconds, error)
                self._settle(work, record.offset)
                self._engine.reading.hold([tp], Hold.RESTING)
                self._resting[tp] = self._clock_s() + seconds
            case Stop():
                self._settle(work, record.offset)
            case Skip():
                logger.warning("skipped %s: the handler failed", where, exc_info=error)
                self._settle(work, record.offset + 1)
            case DeadLetter(topic):
                logger.warning("%s goes to %s: %r", where, topic, error)
        return Failure(action, record, failures)

    async def send_away(
        self, failure: Failure, error: Exception, producer: ProducerEngine | None = None
    ) -> None:
        """Send the record to the topic of dead letters; on the I/O thread."""
        assert isinstance(failure.action, DeadLetter)
        letter = failure.action.topic, failure.record, error, failure.failures
        if producer is None:
            await self._engine.dead_letters.send(*letter)
        else:
            await send_dead_letter(producer, *letter)

    def sent_away(self, work: Work, failure: Failure) -> None:
        """The record is in the topic of dead letters."""
        self._settle(work, failure.record.offset + 1)

    def is_stale(self, work: Work) -> bool:
        """Whether the partition has gone meanwhile; what failed with it is no failure of ours."""
        return not self._engine.reading.is_held(work.reader)

    def _failing(self, work: Work, batch: BatchView[Any, Any] | None) -> Record[Any, Any]:
        resolved = -1 if batch is None or batch.resolved_offset is None else batch.resolved_offset
        # Somebody who resolved more than there was: the last one it is.
        return next((each for each in work.raw if each.offset >= resolved), work.raw[-1])

    def _settle(self, work: Work, next_offset: int | None) -> None:
        self._engine.reading.settle(work.reader, next_offset, unless_sought_since=work.sought)


def _dead_letter_topic(on_error: OnError) -> str | None:
    """An application's own policy is not asked: its `decide` may have effects."""
    match on_error:
        case Retries(then=then):
            return _dead_letter_topic(then)
        case Always(DeadLetter(topic)):
            return topic
        case _:
            return None


def check_handlers(
    each_record: Callable[[Any], object] | None,
    each_batch: Callable[[Any], object] | None,
    on_error: OnError | None,
) -> None:
    """Raises ConfigError unless exactly one handler is given, and what can decide about errors."""
    if (each_record is None) == (each_batch is None):
        raise ConfigError("run takes one handler", hint="each_record=... or each_batch=...")
    if on_error is not None and not callable(getattr(on_error, "decide", None)):
        raise ConfigError(
            f"on_error is {on_error!r}", hint="on_error.retry(3), on_error.skip(), with parentheses"
        )

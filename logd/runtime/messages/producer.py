"""The messages of all of a node's clients on their way to one queue.

One batch is in flight, and the next gathers meanwhile. It is repeated with its sequence number
until it is committed, so a failover doubles nothing. After a batch is given up, a new producer
epoch keeps the next one from being taken for it.

A batch that a quota refuses is divided into its follow-ups, which are sent again for the reserve,
and the rest. Nothing is spent on that difference before a refusal.

Messages come in parcels. All queues of a fanout hold the same parcel, so a queue's work is for each
parcel and not for each message, and equal batches are encoded once.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Awaitable, Callable, Collection, Iterator
from dataclasses import dataclass
from itertools import islice, takewhile
from typing import Final, NamedTuple, Protocol

from logd_wire import BatchBuilder, WireRecord
from logd_wire.errors import (
    ErrorCode,
    LogdError,
    OverloadedError,
    QuotaExceededError,
    StorageFullError,
)
from logd_wire.limits import BATCH_RECORDS_MAX, KIB, MIB

from logd.model.follow_ups import is_follow_up
from logd.runtime.callbacks import CallbackQueue
from logd.runtime.messages.relay import (
    ATTEMPT_MS,
    RETRY_TIMEOUT_MS,
    MessageRelay,
    QueueGoneError,
    RelayChannel,
    backoff_ms,
    error_of,
    no_answer,
)
from logd.runtime.messages.shared_batches import SharedEncoder
from logd.runtime.queues.state_budget import is_over_budget
from logd.runtime.relay_frames import Append, Done, RelayAnswer

NewProducer = Callable[[], Awaitable[tuple[int, int]]]
#: See `QuotaKeeper.is_holder`.
IsHolder = Callable[[str, bytes, int], Awaitable[bool]]

BATCH_BYTES: Final = 256 * KIB
#: A batch with so many messages takes no further parcel, which bounds the step that makes it.
BATCH_MESSAGES: Final = 1_000
EPOCH_MAX: Final = 2**15 - 1
_MAYBE_APPENDED: Final = (ErrorCode.OUTCOME_UNKNOWN, ErrorCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND)
#: The estimated cost of each message of a batch.
_MESSAGE_US: Final = 3


class Sender(Protocol):
    """A client whose messages are in a parcel."""

    def blocked(self, queue_id: bytes, low_on: str | None, /) -> None:
        """Messages of this sender wait for room on a "disk" or in "memory"; None: no longer."""
        ...


class User(Protocol):
    """The connection on which a message was published."""

    user: str
    is_closed: bool


class Parcel(ABC):
    """Consecutive messages to the same queues, and the receiver of their results."""

    __slots__ = ("is_open", "is_taken", "records", "senders", "together")

    def __init__(
        self, senders: Collection[Sender], records: list[WireRecord], *, together: bool = False
    ) -> None:
        self.senders = senders
        self.records = records
        #: Whether a queue has taken it into a batch.
        self.is_taken = False
        #: Whether messages may join: it is not taken, and is the last parcel of all its queues.
        self.is_open = not together
        #: Its messages get a batch of their own, up to 1 MiB.
        self.together = together

    @abstractmethod
    def sent(self, queue_id: bytes, start: int, end: int, error: LogdError | None) -> None:
        """These records are committed, or given up: then they may be in the queue or not."""

    def publisher_of(self, index: int) -> User | None:
        return None

    def waits_for_memory(self, *, is_stored: bool) -> bool:
        """Whether it waits, at present, where memory is full. Otherwise it is refused.

        `is_stored`: its queue keeps messages on disk, and only their state in memory.
        """
        return False


def is_overflow(error: LogdError | None) -> bool:
    """Whether the queue is at its maximum length, and was declared to refuse messages then."""
    return isinstance(error, OverloadedError) and error.next_offset >= 0


class _Origin(NamedTuple):
    """What decides whether a message gets a quota's reserve."""

    #: The message says that it is a follow-up.
    is_marked: bool
    #: If it does not say: its user, whose deliveries decide.
    user: str


@dataclass(slots=True)
class _InFlightBatch:
    """The batch that is under way."""

    builder: BatchBuilder
    deadline_ms: int
    #: Whether it may be tried again with fewer messages.
    may_split: bool
    #: Of a batch of follow-ups.
    origin: _Origin | None = None
    failures: int = 0
    #: The channel and number of the attempt that has no answer yet, and when that is given up.
    call: tuple[RelayChannel, int] | None = None
    timeout_ms: int = 0


class QueueProducer:
    """The idempotent producer of one node for one queue.

    It has a task only while it waits to try again, or for a producer id.
    """

    def __init__(
        self,
        queue_id: bytes,
        relay: MessageRelay,
        new_producer: NewProducer,
        publishes: CallbackQueue,
        encoder: SharedEncoder,
        *,
        is_holder: IsHolder,
    ) -> None:
        self._is_holder = is_holder
        self._queue_id = queue_id
        self._relay = relay
        self._new_producer = new_producer
        self._publishes = publishes
        self._encoder = encoder
        self._waiting: deque[Parcel] = deque()
        #: How many messages of the first parcel have their result.
        self._answered = 0
        #: The last batch had no room for all that this queue had taken.
        self._is_cut = False
        self._flight: _InFlightBatch | None = None
        self._is_busy = self._has_alarm = False
        self._producer_id, self._epoch, self._sequence = -1, EPOCH_MAX + 1, 0
        self._blocked: dict[Sender, None] = {}

    def open_parcel(self) -> Parcel | None:
        waiting = self._waiting
        return waiting[-1] if waiting and waiting[-1].is_open else None

    def last_parcel(self, sender: Sender) -> Parcel | None:
        return next((each for each in reversed(self._waiting) if sender in each.senders), None)

    def add(self, parcel: Parcel) -> None:
        if self._waiting:
            self._waiting[-1].is_open = False
        self._waiting.append(parcel)
        if not self._is_busy:
            self._is_busy = True
            self._begin_soon()

    def _begin_soon(self) -> None:
        self._publishes.add(self._begin, next(iter(self._waiting[0].senders)))

    def _begin(self, at_most: int = BATCH_RECORDS_MAX, origin: _Origin | None = None) -> None:
        """Send the next batch."""
        together, records = self._waiting[0].together, self._take(at_most)
        try:
            builder = self._encoder.encode(records, MIB if together else BATCH_BYTES)
        except LogdError as error:
            self._give_up(1, error)
            return
        self._is_cut = builder.count < len(records)
        now_ms = self._relay.clock.monotonic_ms()
        self._flight = _InFlightBatch(builder, now_ms + RETRY_TIMEOUT_MS, not together, origin)
        self._attempt(self._flight, now_ms)
        self._publishes.spent_us += builder.count * _MESSAGE_US

    def _take(self, at_most: int) -> list[WireRecord]:
        """The records that the next batch may have.

        A queue that is behind another one of its fanout stops where that one has stopped. Their
        batches are then equal, and the newest parcel goes on growing.
        """
        parcels = iter(self._waiting)
        first = next(parcels)
        is_behind = first.is_taken and not self._is_cut
        first.is_taken, first.is_open = True, False
        records = first.records[self._answered : self._answered + at_most]
        for parcel in () if first.together else parcels:
            if parcel.together or len(records) >= BATCH_MESSAGES:
                break
            if is_behind and not parcel.is_taken:
                break
            parcel.is_taken, parcel.is_open = True, False
            records += parcel.records
        del records[at_most:]
        return records

    def _attempt(self, flight: _InFlightBatch, now_ms: int) -> None:
        relay = self._relay
        if relay.is_stopped:
            return
        if self._epoch > EPOCH_MAX:
            relay.spawn(self._attempt_later(flight, 0), "queue producer")
            return
        try:
            batch = flight.builder.build(
                producer_id=self._producer_id,
                producer_epoch=self._epoch,
                base_sequence=self._sequence,
            )
            channel = relay.channel_to(self._queue_id)
        except LogdError as error:
            self._failed(flight, error)
            return
        call = Append(self._queue_id, batch, is_follow_up=flight.origin is not None)
        flight.call = channel, channel.start(call, self._on_answer)
        flight.timeout_ms = now_ms + ATTEMPT_MS
        if not self._has_alarm:
            self._on_alarm(now_ms)

    async def _attempt_later(self, flight: _InFlightBatch, wait_ms: int) -> None:
        if wait_ms:
            await self._relay.clock.sleep_ms(wait_ms)
        try:
            if self._epoch > EPOCH_MAX:
                self._producer_id, self._epoch = await self._new_producer()
        except LogdError as error:
            self._failed(flight, error)
        else:
            self._attempt(flight, self._relay.clock.monotonic_ms())

    def _on_alarm(self, now_ms: int) -> None:
        """One alarm serves all attempts that begin before it is due."""
        flight, self._has_alarm = self._flight, False
        if flight is None or flight.call is None:
            return
        if now_ms < flight.timeout_ms:
            self._has_alarm = True
            self._relay.alarms.set(self._on_alarm, flight.timeout_ms)
        else:
            flight.call[0].cancel(flight.call[1])
            self._failed(flight, no_answer())

    def _on_answer(self, answer: RelayAnswer) -> None:
        flight = self._flight
        assert flight is not None
        if isinstance(answer, Done):
            self._sequence = (self._sequence + flight.builder.count) % 2**31
            self._complete(flight.builder.count, None)
        else:
            if flight.call is not None:
                flight.call[0].cancel(flight.call[1])
            self._failed(flight, error_of(answer))

    def _failed(self, flight: _InFlightBatch, error: LogdError) -> None:
        flight.call, count, now_ms = None, flight.builder.count, self._relay.clock.monotonic_ms()
        if flight.may_split and (fewer := _fitting(error, count)):
            self._begin(fewer, flight.origin)
            return
        if isinstance(error, QuotaExceededError) and flight.origin is None:
            if not self._relay.is_stopped:
                self._relay.spawn(self._divide(flight, error), "queue producer")
            return
        is_full = isinstance(error, OverloadedError)
        if self._waits_for_room(error, count) or self._waits_for_reserve(flight, error):
            queue = self._relay.image().topology.queue_by_id(self._queue_id)
            self._block("memory" if is_full or (queue and not queue.durable) else "disk")
            flight.deadline_ms = now_ms + RETRY_TIMEOUT_MS
        elif is_full or not error.retriable or now_ms > flight.deadline_ms:
            self._give_up(count, error)
            return
        flight.may_split = flight.may_split and error.code not in _MAYBE_APPENDED
        flight.failures += 1
        if not self._relay.is_stopped:
            self._relay.spawn(
                self._attempt_later(flight, backoff_ms(flight.failures)), "queue producer"
            )

    async def _divide(self, flight: _InFlightBatch, error: QuotaExceededError) -> None:
        """Send again or give up the first messages of a refused batch that have one origin."""
        count = flight.builder.count
        origins = (_origin_of(*each) for each in islice(self._unanswered(), count))
        origin = next(origins)
        if flight.may_split:
            count = 1 + len(list(takewhile(origin.__eq__, origins)))
        published_ms = self._waiting[0].records[self._answered].timestamp
        age_ms = max(self._relay.clock.wall_ms() - published_ms, 0)
        if not origin.is_marked and not (
            origin.user and await self._is_holder(origin.user, self._queue_id, age_ms)
        ):
            self._give_up(count, error)
        elif count < flight.builder.count:
            self._begin(count, origin)
        else:
            flight.origin = origin
            self._attempt(flight, self._relay.clock.monotonic_ms())

    def _unanswered(self) -> Iterator[tuple[WireRecord, User | None]]:
        start = self._answered
        for parcel in self._waiting:
            for index in range(start, len(parcel.records)):
                yield parcel.records[index], parcel.publisher_of(index)
            start = 0

    def _waits_for_reserve(self, flight: _InFlightBatch, error: LogdError) -> bool:
        """After a nack, Celery would acknowledge its task and lose the rest of the chain."""
        if not (
            isinstance(error, QuotaExceededError) and flight.origin and flight.origin.is_marked
        ):
            return False
        messages = islice(self._unanswered(), flight.builder.count)
        return any(publisher and not publisher.is_closed for _, publisher in messages)

    def _give_up(self, count: int, error: LogdError) -> None:
        if isinstance(error, QueueGoneError):
            self._complete(self._count(), None)
            return
        self._epoch, self._sequence = self._epoch + 1, 0
        is_unreachable = error.retriable and not isinstance(error, OverloadedError)
        self._complete(self._count() if is_unreachable else count, error)

    def _count(self) -> int:
        return sum(len(parcel.records) for parcel in self._waiting) - self._answered

    def _waits_for_room(self, error: LogdError, count: int) -> bool:
        if isinstance(error, OverloadedError) and not is_overflow(error):
            count += self._answered
            for parcel in self._waiting:
                if parcel.waits_for_memory(is_stored=is_over_budget(error)):
                    return True
                if (count := count - len(parcel.records)) <= 0:
                    break
        return isinstance(error, StorageFullError)

    def _block(self, low_on: str) -> None:
        for sender in dict.fromkeys(each for parcel in self._waiting for each in parcel.senders):
            if sender not in self._blocked:
                self._blocked[sender] = None
                sender.blocked(self._queue_id, low_on)

    def _complete(self, count: int, error: LogdError | None) -> None:
        while self._blocked:
            self._blocked.popitem()[0].blocked(self._queue_id, None)
        waiting, self._flight = self._waiting, None
        while count:
            parcel, start = waiting[0], self._answered
            # One that is given up may never have been in a batch.
            parcel.is_open, end = False, len(parcel.records)
            if start + count < end:
                end = self._answered = start + count
            else:
                self._answered = 0
                waiting.popleft()
            count -= end - start
            parcel.sent(self._queue_id, start, end, error)
        self._is_busy = bool(waiting)
        if waiting:
            self._begin_soon()


def _origin_of(record: WireRecord, publisher: User | None) -> _Origin:
    said = is_follow_up(record)
    return _Origin(bool(said), publisher.user if publisher and said is None else "")


def _fitting(error: LogdError, count: int) -> int:
    """How many messages of a refused batch are worth another try; 0: fewer would not help."""
    if isinstance(error, OverloadedError) and 0 < error.next_offset < count:
        return error.next_offset
    return count // 2 if error.code is ErrorCode.BATCH_TOO_LARGE else 0

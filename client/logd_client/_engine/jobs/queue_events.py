"""Reads the events of all partitions of a queue, by long polls at their leaders."""

from __future__ import annotations

import asyncio
import heapq
import logging
import math
from collections import deque
from collections.abc import Iterator
from typing import Any, Final, NamedTuple

from logd_wire.errors import (
    BootstrapError,
    LogdError,
    OffsetOutOfRangeError,
    TimeoutError,
    UnknownTopicError,
)

from logd_client._core.jobs.event_cursor import (
    NOW,
    OLDEST,
    EventPosition,
    Start,
    cursor_text,
    place_text,
    tag_of,
)
from logd_client._engine.jobs.queue_admin import QueueCalls
from logd_client._engine.ports import Clock
from logd_client.queue_values import QueueEvent

logger = logging.getLogger("logd.client")

#: A connection has room for 100 calls, and each answer may have 4 MiB.
_POLLS_MAX: Final = 16
_WAIT_MS: Final = 5_000
#: Where partitions take turns, each is asked about so often.
_ROUND_MS: Final = 1_000
_LAYOUT_AGE_MS: Final = 30_000
_RETRY_MS: Final = 1_000


class Moment:
    """The moment of its creation."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._monotonic_ms, self._wall_ms = clock.monotonic_ms(), clock.wall_ms()

    def ago_ms(self) -> float:
        """The longer of two measures: one clock stops in a suspend, and the other may go back."""
        clock = self._clock
        return max(clock.monotonic_ms() - self._monotonic_ms, clock.wall_ms() - self._wall_ms)


class _Poll(NamedTuple):
    """One call that is under way."""

    partition: int
    #: The end of the reader's patience, if the call waits until then.
    covers_ms: float | None


class EventReading:
    """One reader's places in the partitions of a queue.

    `open`, `step` and `cancel` run on the loop, and the caller takes the events in between. The
    reading has `ended` once every partition has had nothing new for `timeout_ms`.
    """

    def __init__(self, calls: QueueCalls, start: Start, timeout_ms: float | None) -> None:
        self._calls, self._start, self._timeout_ms = calls, start, timeout_ms
        self._tag = start.tag
        #: By partition: where the next call continues, and the place behind the taken events.
        self._places: list[EventPosition] = []
        self._taken: list[str] = []
        self._idle: deque[int] = deque()
        self._polls: dict[asyncio.Task[Any], _Poll] = {}
        self._quiet: list[int] = []
        self._deadline_ms: float | None = None
        self._layout_ms = -math.inf
        self._answers: dict[int, Any] = {}
        self._events: Iterator[QueueEvent] = iter(())
        self._has_asked_all = False

    # ---- the caller --------------------------------------------------------------------------

    @property
    def cursor(self) -> str:
        return cursor_text(self._tag, self._taken)

    @property
    def ended(self) -> bool:
        return self._has_asked_all and not self._answers

    def take(self) -> QueueEvent | None:
        """The next event that has arrived. `step` follows only after None."""
        event = next(self._events, None)
        if event is None and self._answers:
            answers, self._answers = self._answers, {}
            self._events = self._merged(answers)
            event = next(self._events, None)
        return event

    def _merged(self, answers: dict[int, Any]) -> Iterator[QueueEvent]:
        pages = []
        for partition, answer in answers.items():
            if answer.events:
                answer.events[-1].cursor[:] = answer.cursor
                pages.append([(partition, each) for each in answer.events])
            else:
                self._taken[partition] = place_text(answer.cursor)
        for partition, each in heapq.merge(*pages, key=lambda pair: pair[1].at_ms):
            self._taken[partition] = place_text(each.cursor)
            yield _event(self._calls.name, partition, each, self.cursor)

    # ---- on the loop -------------------------------------------------------------------------

    async def open(self, began: Moment | None) -> None:
        """Find the partitions. `began`: the earlier moment that "now" means."""
        await self._look_for_partitions()
        if self._start.rest == NOW:
            places = await self._calls.everywhere(lambda each: self._place_now(each, began))
            self._places = places[: len(self._places)]
            self._taken = list(map(place_text, self._places))
            self._start = Start(OLDEST)

    async def _place_now(self, partition: int, began: Moment | None) -> EventPosition:
        answer = await self._calls.events(partition, NOW, 0)
        if began is None:
            return tuple(answer.cursor)
        # By the leader's clock, and early by the time that its answer took.
        return (max(math.floor(answer.now_ms - began.ago_ms()), 0),)

    async def _look_for_partitions(self) -> None:
        count = await self._calls.partition_count()
        self._layout_ms = self._calls.clock.monotonic_ms()
        self._tag = self._tag or tag_of(self._calls.topic_id())
        self._check_queue(fits=len(self._start.places) <= count)
        for partition in range(len(self._places), count):
            places = self._start.places
            self._places.append(places[partition] if partition < len(places) else self._start.rest)
            self._taken.append(place_text(self._places[-1]))
            self._idle.append(partition)

    def _check_queue(self, *, fits: bool = True) -> None:
        if not fits or tag_of(self._calls.topic_id()) not in (self._tag, ""):
            raise OffsetOutOfRangeError(
                f"the cursor is not one of queue {self._calls.name}",
                hint="it belongs to another queue, or this queue was deleted and created again",
            )

    async def step(self) -> None:
        """Wait for the next answers, which may be empty."""
        if self._answers or self._has_asked_all:
            # A step whose caller gave up has finished after the caller's last `take`.
            return
        # The caller's timeout has the loop's clock and a timer of its own: a cluster in memory
        # suspends the client's clock and the polls while it skips idle time.
        now_ms = asyncio.get_running_loop().time() * 1000
        if self._deadline_ms is None:
            self._deadline_ms = math.inf if self._timeout_ms is None else now_ms + self._timeout_ms
        is_crowded = len(self._places) > _POLLS_MAX
        most_ms = _ROUND_MS * _POLLS_MAX // len(self._places) if is_crowded else _WAIT_MS
        left_ms = max(self._deadline_ms - now_ms, 0)
        while self._idle and len(self._polls) < _POLLS_MAX:
            partition = self._idle.popleft()
            asking = self._ask(partition, math.ceil(min(left_ms, most_ms)))
            poll = _Poll(partition, self._deadline_ms if left_ms <= most_ms else None)
            self._polls[asyncio.create_task(asking, name="logd-client events")] = poll
        timeout_s = math.ceil(left_ms) / 1000 if 0 < left_ms < math.inf else None
        await asyncio.wait(self._polls, timeout=timeout_s, return_when=asyncio.FIRST_COMPLETED)
        for task in [each for each in self._polls if each.done()]:
            self._note(self._polls.pop(task), task.result())
        self._has_asked_all = not (self._idle or self._polls)

    async def _ask(self, partition: int, wait_ms: int) -> Any:
        """The answer, the error that ends the reading, or None to ask again."""
        calls = self._calls
        try:
            if calls.clock.monotonic_ms() > self._layout_ms + _LAYOUT_AGE_MS:
                self._layout_ms = calls.clock.monotonic_ms()
                await self._look_for_partitions()
            answer = await calls.events(partition, self._places[partition], wait_ms)
            self._check_queue()
        except LogdError as error:
            may_pass = error.retriable or isinstance(error, TimeoutError | BootstrapError)
            if self._timeout_ms is not None or not may_pass or isinstance(error, UnknownTopicError):
                return error
            logger.warning("%s[%d]: waiting for events: %s", calls.name, partition, error)
            await calls.clock.sleep_ms(_RETRY_MS)
            return None
        return answer

    def _note(self, poll: _Poll, answer: Any) -> None:
        partition = poll.partition
        if answer is None or isinstance(answer, LogdError):
            self._idle.append(partition)
            if answer is None:
                return
            raise answer
        self._places[partition], self._answers[partition] = tuple(answer.cursor), answer
        if answer.events and self._timeout_ms != 0:
            self._deadline_ms = None
            self._idle += self._quiet
            self._quiet = []
        is_over = poll.covers_ms is not None and poll.covers_ms == self._deadline_ms
        (self._quiet if is_over and answer.at_end else self._idle).append(partition)

    def cancel(self) -> None:
        """Give up the calls that are under way."""
        for task in self._polls:
            task.cancel()


def _event(queue: str, partition: int, event: Any, cursor: str) -> QueueEvent:
    is_of_a_job = event.offset >= 0
    return QueueEvent(
        kind=event.kind,
        id=_job_id(event.id, partition, event.offset) if is_of_a_job else None,
        name=event.name.decode(errors="replace"),
        at_ms=event.at_ms,
        reason=event.reason,
        delay_ms=event.delay_ms,
        raw_data=event.data,
        queue=queue,
        partition=partition,
        offset=event.offset if is_of_a_job else None,
        cursor=cursor,
    )


def _job_id(given: bytes, partition: int, offset: int) -> str:
    """As `JobInfo.id`."""
    try:
        return given.decode() or f"{partition}-{offset}"
    except UnicodeDecodeError:
        return f"{partition}-{offset}"

"""What the steps in the log say, as events; proto/logd/v1/queue.proto explains the fields.

A step has one event for each of `offsets_of`. Readers store cursors that count the events of a
turn, so the number and order of a step's events must never change.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator, Sequence
from operator import attrgetter
from typing import Final, NamedTuple

from logd.queues import steps
from logd.queues.steps import Step, Turn

#: In place of an offset, for an event of the whole queue.
QUEUE: Final = -1
_BY_OFFSETS: Final = (
    steps.Leased,
    steps.Settled,
    steps.Returned,
    steps.Revived,
    steps.Discarded,
    steps.Moved,
    steps.Cancelled,
    steps.Rescheduled,
    steps.Held,
    steps.Released,
    steps.Admitted,
    steps.Woken,
)


class EventCursor(NamedTuple):
    """A place among the events of one partition."""

    #: The next turn lies at or behind this offset.
    offset: int
    #: The number of that turn, by which void turns are told; 0: not known yet.
    turn: int
    #: How many of its events are passed.
    passed: int = 0
    #: Events are passed over until the first that is not older.
    since_ms: int = 0

    def numbers(self) -> tuple[int, ...]:
        """As it travels."""
        return self if self.since_ms else self[:3]


class Event(NamedTuple):
    """One decision about a job or the queue."""

    at_ms: int
    kind: str
    offset: int
    data: bytes = b""
    reason: str = ""
    delay_ms: int = 0
    deduplication_id: bytes = b""
    #: With a deduplication id: the job that holds it afterwards.
    holder: int = 0
    holder_id: bytes = b""
    #: The job is added as a parent that waits for its children.
    held: bool = False


def offsets_of(step: Step) -> Sequence[int]:
    """The subject of each event of a step."""
    match step:
        case steps.Arrived():
            return range(step.first, step.first + step.size)
        case steps.Progressed() | steps.Retried() | steps.Failed():
            return [job.offset for job in step.jobs]
        case steps.Paused() | steps.Throttled() | steps.Announced():
            return (QUEUE,)
        case steps.Deduplicated() | steps.Replaced():
            return (step.offset,)
        case steps.Deferred():
            return (step.jobs[0].first,)
        case steps.Amended():
            return (step.job,)
        case _:
            return step.offsets if isinstance(step, _BY_OFFSETS) else ()


def event_of(step: Step, index: int, offset: int, turn_ms: int = 0) -> Event:
    """The event about `offsets_of(step)[index]`, which is `offset`."""
    at_ms = _time_of(step, turn_ms)
    match step:
        case steps.Progressed():
            report = step.jobs[index]
            return Event(at_ms, "log" if report.is_log else "progress", offset, report.value)
        case steps.Settled():
            return Event(at_ms, "done", offset, step.results[index] if step.results else b"")
        case steps.Retried():
            retry = step.jobs[index]
            kind = "retried" if retry.counts else "returned"
            return Event(at_ms, kind, offset, retry.error.encode(), delay_ms=retry.delay_ms)
        case steps.Failed():
            failure = step.jobs[index]
            return Event(at_ms, "failed", offset, failure.error.encode(), failure.reason)
        case steps.Returned():
            return Event(at_ms, "lost" if step.lost else "returned", offset)
        case steps.Paused() | steps.Throttled() | steps.Announced():
            return _event_of_queue(step, at_ms)
        case steps.Deduplicated() | steps.Deferred() | steps.Replaced() | steps.Admitted():
            return _of_deduplication(step, index, offset)
        case _:
            return _event_outside_runs(step, index, offset, at_ms)


def _event_outside_runs(step: Step, index: int, offset: int, at_ms: int) -> Event:
    match step:
        case steps.Arrived() | steps.Released():
            kind = "added" if isinstance(step, steps.Arrived) else "released"
            delay_ms = step.delays[index] if step.delays else 0
            return Event(at_ms, kind, offset, delay_ms=delay_ms, held=_is_held(step, offset))
        case steps.Rescheduled():
            return Event(at_ms, "rescheduled", offset, delay_ms=max(step.delay_ms, 0))
        case steps.Revived() | steps.Discarded() if step.states:
            return Event(at_ms, type(step).__name__.lower(), offset, reason=step.states[index])
        case steps.Woken():
            return Event(at_ms, "due", offset, reason="delayed" if step.was_delayed else "held")
        case _:
            return Event(at_ms, type(step).__name__.lower(), offset)


def _event_of_queue(step: steps.Paused | steps.Throttled | steps.Announced, at_ms: int) -> Event:
    match step:
        case steps.Paused():
            return Event(at_ms, "paused" if step.paused else "resumed", QUEUE)
        case steps.Throttled():
            kind, delay_ms = "paused" if step.until_ms else "resumed", max(step.until_ms - at_ms, 0)
            return Event(at_ms, kind, QUEUE, reason="throttle", delay_ms=delay_ms)
        case steps.Announced():
            return Event(at_ms, "announced", QUEUE, step.data)


def _of_deduplication(
    step: steps.Deduplicated | steps.Deferred | steps.Replaced | steps.Admitted,
    index: int,
    offset: int,
) -> Event:
    if isinstance(step, steps.Admitted):
        return Event(step.at_ms, "added", offset, reason="deferred", delay_ms=step.delays[index])
    event = Event(step.at_ms, "deduplicated", offset, deduplication_id=step.id, holder=step.holder)
    if isinstance(step, steps.Replaced):
        return event._replace(kind="discarded", reason="replaced")
    if isinstance(step, steps.Deferred):
        return event._replace(reason="deferred")
    return event._replace(reason="late") if step.is_late else event


def _is_held(step: steps.Arrived | steps.Released, offset: int) -> bool:
    if isinstance(step, steps.Released) or not step.members:
        return False
    at = bisect_left(step.members, offset, key=attrgetter("offset"))
    return any(each.offset == offset and each.policies for each in step.members[at : at + 1])


def _time_of(step: Step, turn_ms: int) -> int:
    return getattr(step, "at_ms", 0) or turn_ms


def events_in(turn: Turn, turn_ms: int, cursor: EventCursor) -> Iterator[tuple[Event, EventCursor]]:
    """The events that follow a cursor at this turn, each with the cursor behind it."""
    subjects = [offsets_of(step) for step in turn.steps]
    first, total, since_ms = 0, sum(map(len, subjects)), cursor.since_ms
    for step, offsets in zip(turn.steps, subjects, strict=True):
        if offsets and _time_of(step, turn_ms) >= since_ms:
            since_ms = 0
            for index in range(max(cursor.passed - first, 0), len(offsets)):
                behind = EventCursor(cursor.offset, turn.number, first + index + 1)
                if behind.passed == total:
                    # It stays valid when retention deletes this turn.
                    behind = EventCursor(cursor.offset + 1, turn.number + 1)
                yield event_of(step, index, offsets[index], turn_ms), behind
        first += len(offsets)

"""What workers send to a queue: their sessions begin and end, and their jobs get answers."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from functools import partial
from itertools import chain, islice
from typing import Final, TypeVar

from logd.model.queue_config import QueueConfig
from logd.model.removal import KEEP_ALL, parse_rule
from logd.model.work import (
    WORKER,
    JobFailure,
    JobRetry,
    SessionOptions,
    WorkAttach,
    WorkRequest,
    reports_to_log,
)
from logd.queues import open_flows, steps
from logd.queues.decisions import BULK_MAX, Decisions
from logd.queues.key_rate import KeyRateLimiter
from logd.queues.rate import RateLimiter
from logd.queues.sessions import Session
from logd.queues.state import State
from logd.queues.work import NO_TRIES

T = TypeVar("T")
UnsuccessfulT = TypeVar("UnsuccessfulT", JobRetry, JobFailure)

#: With this many full turns that cannot be written, reports of progress are dropped.
_BACKLOG_TURNS: Final = 8


class Answers(Decisions):
    """The part of `Queue` that takes the frames of workers, and ends their leases."""

    def __init__(self, config: QueueConfig, state: State | None = None) -> None:
        super().__init__(config, state)
        self._limiter = RateLimiter()
        self._key_limiter = KeyRateLimiter(self.state.waiting.key_starts)

    def attach(
        self,
        attach: WorkAttach,
        first: WorkRequest,
        now_ms: int,
        wall_ms: int,
        options: SessionOptions = WORKER,
    ) -> Session:
        """Begin a stream with its first frame. Raises LogdError."""
        session = self.sessions.attach(attach, now_ms, options)
        named = set(attach.held)
        self._return_missed(session, named, first.received, wall_ms)
        reply = self._reply(session)
        reply.lost = tuple(sorted(named.difference(self._held(session))))
        reply.confirmed = first.sequence
        reply.cancelled = tuple(sorted(self.state.cancelled & self._held(session).keys()))
        self.on_frame(session, first, now_ms, wall_ms)
        return session

    def _return_missed(
        self, session: Session, named: Collection[int], received: int, wall_ms: int
    ) -> None:
        """Jobs that never reached their worker wait again, uncounted."""
        held = self._held(session)
        missed = tuple(at for at, lease in held.items() if lease > received or at not in named)
        self._refund(missed, session, wall_ms)
        self._fail_cancelled(missed, session, wall_ms)
        if missed := tuple(filter(held.__contains__, missed)):
            self._do(steps.Returned(wall_ms, missed, session.id, lost=False))

    def _refund(self, unstarted: Iterable[int], session: Session, wall_ms: int) -> None:
        """Give back what these jobs have used of the rates, before their leases end."""
        held, charges = self._held(session), self.state.charges
        charged = filter(charges.__contains__, unstarted)
        while some := tuple(islice(charged, BULK_MAX)):
            for offset in some:
                self._limiter.refund(held[offset], charges[offset].until_ms)
            self._do(steps.Returned(wall_ms, (), session.id, lost=False, unstarted=some))
            self._key_limiter.drop_spent_leases()

    def on_frame(self, session: Session, frame: WorkRequest, now_ms: int, wall_ms: int) -> None:
        """Take a frame, unless its stream is replaced or its session has ended."""
        if not session.attached:
            return
        session.deadline_ms = now_ms + session.timeout_ms
        session.window = frame.window
        if frame.pull:
            session.pull += frame.pull
            self.sessions.used_ms = now_ms
        self.sessions.with_capacity[session] = None
        answers = frame.settled or frame.retried or frame.failed or frame.progress
        if answers:
            self._take_answers(session, frame, wall_ms)
        self._limiter.started(session.id, frame.received, now_ms)
        self._key_limiter.started(session.id, frame.received, now_ms)
        if answers or frame.pull:
            self._reply(session).confirmed = frame.sequence
        if frame.leave:
            self._return_missed(session, self._held(session), frame.received, wall_ms)
            session.leave_sequence = frame.sequence
            self._end(session, now_ms, wall_ms, BULK_MAX)

    def on_answers(self, session: Session, part: WorkRequest, wall_ms: int) -> None:
        """Take some answers of a large frame; `on_frame` follows with the rest, and confirms."""
        if session.attached:
            session.window = min(session.window, part.window)
            self._take_answers(session, part, wall_ms)

    def _take_answers(self, session: Session, frame: WorkRequest, wall_ms: int) -> None:
        held, received = self._held(session), frame.received
        if frame.removals:
            self._answered = {at: parse_rule(rule) or KEEP_ALL for at, rule in frame.removals}
        # An answer cannot be meant for a lease that its worker has not received.
        unknown = received + 1

        def own(answers: Iterable[UnsuccessfulT]) -> Collection[UnsuccessfulT]:
            return {
                a.offset: a for a in answers if held.get(a.offset, unknown) <= received
            }.values()

        reports = frame.progress and [
            each for each in frame.progress if held.get(each.offset, unknown) <= received
        ]
        if reports and len(self._turns) < _BACKLOG_TURNS:
            self._do(steps.Progressed(wall_ms, reports_to_log(reports)))
        notes = frame.notes and [
            it for it in frame.notes if held.get(it.offset, unknown) <= received
        ]
        frame, refused = self._heed_children(session, frame, wall_ms)
        if notes:
            self.annotate((each for each in notes if each.offset not in refused), wall_ms)
        named = dict.fromkeys(frame.settled)
        if done := tuple([offset for offset in named if held.get(offset, unknown) <= received]):
            results = _for_jobs(done, frame.settled, frame.results)
            started_ms = _for_jobs(done, frame.settled, frame.started_ms)
            # A child is kept until its report has moved.
            children = self.state.flows.children
            kept = self.config.keep_done.jobs != 0 or children.has_any(done)
            self._do(steps.Settled(wall_ms, done, session.id, results, kept, started_ms))
        if frame.retried:
            unstarted = (job.offset for job in own(frame.retried) if job.unstarted)
            self._refund(unstarted, session, wall_ms)
            self._fail_cancelled((job.offset for job in own(frame.retried)), session, wall_ms)
            counted = (job.offset for job in own(frame.retried) if job.counts)
            self._fail(self._delivered_enough(counted), wall_ms, session.id)
            if retries := own(frame.retried):
                self._do(steps.Retried(wall_ms, tuple(map(JobRetry.bounded, retries)), session.id))
        if frame.failed and (failures := own(frame.failed)):
            self._fail([job.bounded() for job in failures], wall_ms, session.id, by_worker=True)
        self._answered.clear()

    def _heed_children(
        self, session: Session, frame: WorkRequest, wall_ms: int
    ) -> tuple[WorkRequest, Collection[int]]:
        """Hold the parents that ask for it. Returns the valid answers, and the refused jobs."""
        if not (session.knows_kin and (self.state.dependencies.families or frame.retried)):
            return frame, ()
        held = self._held(session)
        named = chain(frame.settled, (job.offset for job in frame.retried))
        own = {offset for offset in named if offset in held and held[offset] <= frame.received}
        frame, holds, refusals = open_flows.without_refused(self.state, frame, own)
        if refusals:
            self._reply(session).refused += tuple(refusals)
        if holds:
            self._do(steps.Held(wall_ms, tuple(holds), session.id))
        return frame, {each.offset for each in refusals}

    def _delivered_enough(self, offsets: Iterable[int]) -> list[JobFailure]:
        limit, tries = self.config.delivery_limit, self.state.tries
        return [
            JobFailure(offset, "delivery_limit", f"it came back more than {limit} times")
            for offset in (offsets if limit >= 0 else ())
            if sum(tries.get(offset, NO_TRIES)[:2]) >= limit
        ]

    def unreadable(self, session: Session, offset: int, why: str, wall_ms: int) -> None:
        """The record of a leased job cannot be delivered."""
        if session.attached and offset in self._held(session):
            self._fail([JobFailure(offset, "unreadable", why).bounded()], wall_ms, session.id)
            self.sessions.with_capacity[session] = None

    def _end(self, session: Session, now_ms: int, wall_ms: int, at_most: int) -> int:
        """Take back the session's oldest jobs, and remove it with the last. Returns how many."""
        held = self._held(session)
        is_last = len(held) <= at_most
        if session.leave_sequence:
            reply = self._reply(session)
            reply.confirmed, reply.ended = session.leave_sequence if is_last else 0, is_last
        elif session.attached:
            self._reply(session).ended = True
        if is_last:
            self.sessions.remove(session)
        else:
            self.sessions.keep_overdue(session, now_ms)
        if not at_most:
            return 0
        some = list(held) if is_last else sorted(held)[:at_most]
        left = partial(filter, held.__contains__, some)
        self._fail_cancelled(some, session, wall_ms, lost=True)
        why = f"its worker ended without an answer (queue.losses.max={self.config.losses_max})"
        spent = [JobFailure(offset, "lost", why) for offset in left() if self._is_last_try(offset)]
        self._fail(spent, wall_ms, session.id, lost=True)
        self._fail(self._delivered_enough(left()), wall_ms, session.id, lost=True)
        if returned := tuple(sorted(left())):
            self._do(steps.Returned(wall_ms, returned, session.id, lost=True))
        return len(some)

    def _is_last_try(self, offset: int) -> bool:
        return 0 <= self.config.losses_max <= self.state.tries.get(offset, NO_TRIES).losses + 1


def _for_jobs(jobs: Sequence[int], named: Sequence[int], column: tuple[T, ...]) -> tuple[T, ...]:
    """A column of a frame, which is empty or has a value for each of `named`, for some of those."""
    if not column or len(column) == len(jobs):
        return column
    by_offset = dict(zip(named, column, strict=True))
    return tuple([by_offset[offset] for offset in jobs])

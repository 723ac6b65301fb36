"""The decisions of a queue's leader.

The leader decides ahead of its log. Every method applies its steps at once and adds them to the
open turn, so the next decision builds on them. That is safe because replies wait for the commit:

    arrive, attach, on_frame   record what producers and workers have sent
    advance                    decides what time and free capacity allow
    flush                      returns the turns to append, and the replies to give after them

`now_ms` is monotonic and times sessions and the rate; `wall_ms` times jobs.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from functools import partial
from itertools import chain, islice
from typing import Final, TypeVar

from logd.model.clocks import CONFIRM_MS, certain_ms
from logd.model.queue_config import QueueConfig
from logd.model.removal import KEEP_ALL, parse_rule
from logd.model.work import (
    LEASES_MAX,
    WORKER,
    JobFailure,
    JobNote,
    JobProgress,
    JobRetry,
    SessionOptions,
    WorkAttach,
    WorkRequest,
    reports_to_log,
)
from logd.queues import chains, open_flows, steps
from logd.queues.arrivals import Options, arrivals
from logd.queues.decisions import Decisions, cancellations
from logd.queues.deduplication import IDS_PER_STEP
from logd.queues.kept import kept_jobs, owing_nothing
from logd.queues.key_rate import KeyRateLimiter
from logd.queues.key_search import KeySearch
from logd.queues.lengths import overflow, without_room
from logd.queues.rate import RateLimiter
from logd.queues.sessions import RETURN_MS, Session
from logd.queues.shares import equal_shares
from logd.queues.state import State
from logd.queues.steps import UNCHANGED, JobState
from logd.queues.work import NO_TRIES, Reply

T = TypeVar("T")
UnsuccessfulT = TypeVar("UnsuccessfulT", JobRetry, JobFailure)

#: Jobs that one `advance` wakes, leases, takes back or drops, and that it expires: about a
#: millisecond's work. The rest follows in the next turn.
BULK_MAX: Final = 2_000
EXPIRED_MAX: Final = 128
#: The same where a client would notice a rest: beyond a queue's length, or for a pull.
_AT_ONCE_MAX: Final = 10_000
#: How long arrivals that a new leader would find by itself wait for a turn.
LAZY_MS: Final = 1_000
#: With this many full turns that cannot be written, reports of progress are dropped.
_BACKLOG_TURNS: Final = 8
#: The pauses between the searches for expired jobs behind the head, and between the steps of one.
_SWEEP_MS: Final = 1_000
_SWEEP_STEP_MS: Final = 100
#: A job may start this long after its ttl, if it has waited only for the next turn.
_TTL_SLACK_MS: Final = 1_000


class Queue(Decisions):
    """The state machine of one partition of a queue, at its leader."""

    def __init__(self, config: QueueConfig, state: State | None = None) -> None:
        super().__init__(config, state)
        self._limiter = RateLimiter()
        self._key_limiter = KeyRateLimiter(self.state.waiting.key_starts)
        self._search = KeySearch(self.state.waiting, config)
        self._has_surplus = False
        #: The last `advance` has stopped at one of its bounds.
        self.is_cut_short = False
        #: Wall time of the first arrival since `advance`: a ttl of 0 gets one chance.
        self._arrived_ms: int | None = None
        #: Jobs that were revived since `advance`, and get that one chance too.
        self._revived: list[int] = []
        #: Where and when the search for expired jobs behind a head without a ttl goes on.
        self._sweep_offset = self._sweep_ms = 0
        #: Times that may not have come yet. Deadlines among them wait for `CONFIRM_MS` more.
        self.doubted = range(0)
        #: Dead letters without a target that this leader has dropped. The log has them as moved.
        self.dropped_letters = 0

    def lead(self, now_ms: int, wall_ms: int) -> None:
        """The log is replayed: each holder gets its whole timeout to attach."""
        self._arrived_ms = None
        self.state.schedules.doubt_future_ticks(wall_ms)
        for session_id, holder in self.state.holders.items():
            timeout_ms = holder.timeout_ms
            self.sessions.add(Session(session_id, holder.attempt, timeout_ms, now_ms + timeout_ms))
        if self.config.single_active_consumer:
            self.sessions.consumers |= self.sessions.by_id
        if self.state.seen_end:
            self.sessions.complete_ms = now_ms + RETURN_MS
        if rate := self.config.rate:
            self._limiter.inherit(self.state.starts, rate.period_ms, now_ms, wall_ms)
        self._key_limiter.inherit(now_ms, wall_ms)

    def configure(self, config: QueueConfig, now_ms: int) -> None:
        before, self.config = self.config, config
        self._search = KeySearch(self.state.waiting, config)
        if config.rate != before.rate:
            self._limiter.shorten(config.rate.period_ms if config.rate else 0, now_ms)

    # --- turns -------------------------------------------------------------------------------

    @property
    def may_decide_on_arrivals(self) -> bool:
        """Whether new jobs may need a turn at once: to be leased, to expire, or to push out."""
        is_bounded = self.config.max_length >= 0 or self.config.max_length_bytes >= 0
        expiries = self.state.expiries.chunks
        return bool(self.sessions.with_capacity or self.has_decided or is_bounded or expiries)

    @property
    def may_decide_again(self) -> bool:
        """Whether the last `advance` may have left work that `wait_ms` does not know."""
        return (
            self._has_surplus or bool(self.state.dependencies.starting) or bool(self.state.waiting)
        )

    @property
    def counts_starts(self) -> bool:
        """Whether `replied` has to be called."""
        return bool(self.config.rate or self.state.waiting.key_starts.by_stamp.size)

    def replied(self, reply: Reply, now_ms: int) -> None:
        """The turns before a reply with jobs are committed. `wait_ms` may be shorter afterwards."""
        self._limiter.committed(reply.leases[-1], now_ms)
        self._key_limiter.committed(reply.leases[-1], now_ms)

    # --- the log -----------------------------------------------------------------------------

    def arrive(self, first: int, options: Options, wall_ms: int) -> None:
        """A producer's batch is written. Batches come in their order; known records are skipped."""
        state, end = self.state, first + options.size
        if (start := state.seen_end) < end:
            self._arrived_ms = self._arrived_ms or wall_ms
            for step in arrivals(state, options, first, wall_ms, self.config.ttl_ms):
                is_plain = isinstance(step, steps.Arrived) and not (
                    step.ids or step.delays or step.claims
                )
                self._do(step, urgent=not is_plain)
            state.seen_end = end
            if options.placements:
                placed = options.placements.items()
                news = (JobNote(first + at, b"", to) for at, to in placed if first + at >= start)
                self.annotate(news, wall_ms)
            if options.is_forwarded:
                refused = without_room(state, self.config, range(first, end))
                self._fail(_too_many(refused), wall_ms, forwards=False)

    # --- workers -----------------------------------------------------------------------------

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

    # --- states ------------------------------------------------------------------------------

    def count(self, which: JobState) -> int:
        state = self.state
        match which:
            case JobState.WAITING:
                return len(state.waiting)
            case JobState.LEASED:
                return state.leased
            case JobState.DELAYED:
                return len(state.timers)
            case JobState.HELD:
                return len(state.flows.held)
            case _:
                return len(state.ended(which))

    def droppable(self, which: JobState) -> int:
        """How many jobs a purge of this state removes."""
        return self.count(which) - len(chains.spared(self.state, which))

    def drop(self, which: JobState, at_most: int) -> int:
        """Remove the first jobs of a state other than leased, up to `BULK_MAX`."""
        if which is JobState.FAILED and self.state.move:
            return 0
        size = min(at_most, self.droppable(which), BULK_MAX)
        if size:
            self._do(steps.Dropped(which, size))
        return size

    # --- operators and movers; a change to jobs returns how many it applies to ----------------

    def move(self, step: steps.Moving | steps.Moved) -> None:
        """Begin or end a move. Nothing else changes its jobs in between."""
        self._do(step)
        if isinstance(step, steps.Moved):
            # The next move may begin before the next turn.
            self._drop_surplus(step.at_ms)

    def forward(self, step: steps.Ticked | steps.Forwarding | steps.Forwarded) -> None:
        """Advance schedules, or begin or end a move of what is owed."""
        self._do(step)

    def orphan(self, queue_id: bytes, wall_ms: int) -> None:
        """A queue that parents name does not exist."""
        self._do(steps.Orphaned(wall_ms, queue_id))

    def unschedule(self, name: bytes, wall_ms: int = 0) -> int:
        """The delayed job of a chain goes with it, at the time `wall_ms`."""
        offset = self.state.schedules.names.get(name)
        if offset is not None:
            if delayed := chains.delayed_job(self.state, offset):
                self._do(steps.Discarded(wall_ms, delayed, self._states_of(delayed)))
            self._do(steps.Unscheduled(offset))
        return int(offset is not None)

    def release(self, dedup_id: bytes, holders: Collection[int], wall_ms: int) -> int:
        """Free a deduplication id; if `holders` are given, only while one of them holds it."""
        holding = self.state.deduplication.holding(dedup_id, wall_ms)
        if holding is None or (holders and holding.offset not in holders):
            return 0
        self._do(steps.Freed((dedup_id,)))
        return 1

    def _not_moving(self, offsets: Iterable[int]) -> set[int]:
        return set(offsets).difference(self.state.move.offsets if self.state.move else ())

    def _states_of(self, offsets: Iterable[int]) -> tuple[str, ...]:
        return tuple([self.state.state_of(offset).value for offset in offsets])

    def _not_leased(self, offsets: set[int]) -> list[int]:
        held = chain.from_iterable(holder.jobs for holder in self.state.holders.values())
        return sorted(offsets.difference(held))

    def revive(self, offsets: Iterable[int], states: Collection[JobState], wall_ms: int) -> int:
        """Let those of the jobs wait again that are in one of the states, done or failed."""
        offsets = self._not_moving(offsets)
        found = tuple(each for each in sorted(offsets) if self.state.state_of(each) in states)
        if found:
            self._do(steps.Revived(wall_ms, found, self._states_of(found)))
        if self.config.ttl_ms == 0 and self.config.dead_letter_exchange is not None:
            # Such a queue passes on what nobody takes at once, and may never have a consumer.
            self._revived += found
        return len(found)

    def retry(self, offsets: Iterable[int], states: Collection[JobState], wall_ms: int) -> int:
        """As `revive`, but jobs take their deduplication ids again, or stay if another has them."""
        state, chosen, claims = self.state, [], dict[bytes, steps.Claim]()
        for offset in sorted(self._not_moving(offsets)):
            dedup_id = state.deduplication.id_of.get(offset)
            if dedup_id and state.state_of(offset) in states:
                holding = state.deduplication.holding(dedup_id, wall_ms)
                # A claim with a ttl limits how often jobs arrive, and lets them overlap.
                if dedup_id in claims or (holding and not holding.until_ms):
                    continue
                if not holding:
                    claims[dedup_id] = steps.Claim(offset, dedup_id, 0)
            chosen.append(offset)
        count, rest = self.revive(chosen, states, wall_ms), iter(claims.values())
        while some := tuple(islice(rest, IDS_PER_STEP)):
            # Every release that knows claims applies those of an arrival without records.
            self._do(steps.Arrived(wall_ms, state.seen_end, 0, claims=some))
        return count

    def discard(self, offsets: Iterable[int], wall_ms: int) -> int:
        unleased = self._not_leased(self._not_moving(offsets))
        found = tuple(each for each in unleased if each in self.state.alive)
        if found:
            self._do(steps.Discarded(wall_ms, found, self._states_of(found)))
        return len(found)

    def cancel(self, offsets: Iterable[int], wall_ms: int) -> int:
        """Tell the holders of leased jobs to stop, and fail the others that have not ended."""
        state = self.state
        unended = {offset for offset in offsets if not state.has_ended(offset)}
        self._fail(cancellations(self._not_leased(unended)), wall_ms, forwards=False)
        for session_id, holder in state.holders.items():
            if news := tuple(sorted((holder.jobs.keys() & unended) - state.cancelled)):
                self._do(steps.Cancelled(wall_ms, news))
                if (session := self.sessions.by_id[session_id]).attached:
                    self._reply(session).cancelled += news
        return len(unended)

    def reschedule(
        self,
        offsets: Iterable[int],
        wall_ms: int,
        delay_ms: int = UNCHANGED,
        priority: int = UNCHANGED,
    ) -> int:
        """Give waiting and delayed jobs a new due time, a new priority, or both."""
        state = self.state
        unleased = self._not_leased(set(offsets))
        found = tuple(at for at in unleased if not (state.has_ended(at) or at in state.flows.held))
        if found:
            self._do(steps.Rescheduled(wall_ms, found, delay_ms, priority))
        return len(found)

    def detach(self, offsets: Collection[int]) -> int:
        """Let children in open flows leave their parents."""
        if found := open_flows.detachable(self.state, offsets):
            self._do(steps.Detached(found))
        return len(found)

    def report(self, report: JobProgress, wall_ms: int) -> int:
        """Log progress or a line for a job, on behalf of a caller that does not hold it."""
        if report.offset not in self.state.alive:
            return 0
        self._do(steps.Progressed(wall_ms, (report,)))
        return 1

    def announce(self, data: bytes, wall_ms: int) -> None:
        self._do(steps.Announced(wall_ms, data))

    def measure(self, minutes: int) -> None:
        if minutes != self.state.minutes_kept:
            self._do(steps.Measured(minutes))

    def pause(self, *, paused: bool) -> None:
        if paused != self.state.paused:
            self._do(steps.Paused(paused))

    def throttle(self, length_ms: int, wall_ms: int) -> None:
        """Lease nothing for so long, in place of any earlier throttle. 0 ends it."""
        until_ms = length_ms and wall_ms + length_ms
        if until_ms != self.state.throttled_until_ms:
            self._do(steps.Throttled(wall_ms, until_ms))

    # --- time and capacity -------------------------------------------------------------------

    def advance(self, now_ms: int, wall_ms: int) -> None:
        """`flush` follows before the next frame, so that a reply's jobs follow what it confirms."""
        returned = 0
        for session in self.sessions.overdue(now_ms):
            returned += self._end(session, now_ms, wall_ms, BULK_MAX - returned)
        if failing := self.state.flows.failing:
            some = islice(failing.items(), BULK_MAX)
            self._fail([JobFailure(at, "child", why.decode()) for at, why in some], wall_ms)
        if starting := self.state.dependencies.starting:
            self._do(open_flows.release(self.state, wall_ms, BULK_MAX))
        timers = self.state.timers
        sure_ms = certain_ms(self.doubted, timers.next_due_ms, wall_ms) if self.doubted else wall_ms
        if due := timers.count_due(sure_ms, BULK_MAX):
            self._do(steps.Due(due), wall_ms=wall_ms)
        self.is_cut_short = BULK_MAX in (due, returned) or bool(starting)
        if 0 < self.state.throttled_until_ms <= wall_ms:
            self.throttle(0, wall_ms)
        judged_ms, self._arrived_ms = self._arrived_ms or wall_ms, None
        self._dispatch(now_ms, wall_ms, max(judged_ms, wall_ms - _TTL_SLACK_MS))
        if self.state.expiries.chunks or self._revived:
            self._expire_waiting(now_ms, wall_ms)
        if not self.state.frozen and (excess := overflow(self.state, self.config, _AT_ONCE_MAX)):
            self._fail(_too_many(excess), wall_ms)
        self._drop_surplus(wall_ms)
        if self.state.deduplication.claims.expiries.chunks:
            self._release_expired(wall_ms)
        if self._steps and not self._urgent:
            self._lazy_until_ms = self._lazy_until_ms or now_ms + LAZY_MS
            self._urgent = self._lazy_until_ms <= now_ms

    def _has_expired(self, offset: int, wall_ms: int) -> bool:
        at_ms = self.state.expiries.get(offset)
        return 0 < at_ms <= wall_ms and at_ms <= certain_ms(self.doubted, at_ms, wall_ms)

    def _release_expired(self, wall_ms: int) -> None:
        known = self.state.deduplication
        wall_ms = certain_ms(self.doubted, known.release_ms, wall_ms)
        if known.release_ms is not None and known.release_ms <= wall_ms:
            for _ in range(BULK_MAX // IDS_PER_STEP):
                if expired := known.expired(wall_ms):
                    self._do(steps.Freed(expired))

    def _drop_surplus(self, wall_ms: int) -> None:
        self._has_surplus = False
        for which, ended, keep in kept_jobs(self.state, self.config):
            sure_ms = wall_ms
            if self.doubted and ended.oldest_ms is not None:
                sure_ms = certain_ms(self.doubted, ended.oldest_ms + keep.age_ms, wall_ms)
            surplus = ended.surplus(keep, sure_ms, BULK_MAX)
            if surplus and (self.state.forwards or self.state.pending_dead_letters):
                surplus = owing_nothing(self.state, ended, min(surplus, BULK_MAX + 1))
            if surplus:
                self._has_surplus |= self.drop(which, surplus) < surplus

    def owes(self, wall_ms: int) -> bool:
        """Whether something is to be moved, or a schedule's tick has come."""
        state = self.state
        is_due = state.schedules.names and state.schedules.has_work(wall_ms)
        return (
            bool(state.pending_dead_letters.places.chunks or state.forwards or is_due)
            and not state.frozen
        )

    def _expire_waiting(self, now_ms: int, wall_ms: int) -> None:
        if 0 < self._next_expiry_ms() <= wall_ms:
            self._expire_head(wall_ms)
        if self._revived and not self.state.frozen:
            left = [each for each in dict.fromkeys(self._revived) if each in self.state.waiting]
            self._revived = []
            self._fail([JobFailure(each, "expired", "nobody took it") for each in left], wall_ms)
        if self._sweep_ms <= now_ms and self._is_head_lasting():
            offset = self.expire_from(self._sweep_offset, wall_ms)
            self._sweep_offset = offset or 0
            self._sweep_ms = now_ms + (_SWEEP_MS if offset is None else _SWEEP_STEP_MS)

    def _next_expiry_ms(self) -> int:
        state = self.state
        head = state.waiting.first(1)
        return state.expiries.get(head[0]) if head and not state.frozen else 0

    def _is_head_lasting(self) -> bool:
        """Whether jobs wait behind one without a ttl, as a revived one, in a queue that has a ttl.

        In other queues such a head holds up the expiry of those behind it, as on RabbitMQ.
        """
        if self.config.ttl_ms < 0 or self.state.frozen or len(self.state.waiting) < 2:
            return False
        return not self._next_expiry_ms()

    def _expire_head(self, wall_ms: int) -> None:
        count = 1
        while self._expire(self.state.waiting.first(count), wall_ms) == count:
            count *= 2
            if count > EXPIRED_MAX:
                self.is_cut_short = True
                return

    def expire_from(self, start: int, wall_ms: int) -> int | None:
        """Expire some jobs from this offset on, also behind a head that lives longer.

        Returns the offset at which to go on, or None if no job is left to look at.
        """
        state = self.state
        if state.timers.count_due(wall_ms, 1):
            # Delayed jobs may be past their ttl too, and `advance` has to wake them first.
            return start
        some = list(islice(state.expiries.after((start, 0)), _AT_ONCE_MAX))
        due = [offset for offset, at_ms in some if at_ms <= wall_ms and offset in state.waiting]
        if (count := self._expire(due[:BULK_MAX], wall_ms)) < len(due):
            return due[count]
        return some[-1][0] + 1 if count or len(some) == _AT_ONCE_MAX else None

    def _expire(self, offsets: Sequence[int], wall_ms: int) -> int:
        """Fail the jobs before the first one that has not expired; returns how many."""
        expired = []
        for offset in offsets:
            if not self._has_expired(offset, wall_ms):
                break
            expired.append(JobFailure(offset, "expired", "it waited longer than its ttl"))
        self._fail(expired, wall_ms)
        return len(expired)

    def wait_ms(self, now_ms: int, wall_ms: int) -> int | None:
        """How long `advance` has nothing to do, unless `may_decide_again`; None: for ever."""
        state = self.state
        monotonic = [self.sessions.deadline_ms, self._lazy_until_ms]
        if self._search.is_cut_short or state.flows.failing:
            return 0
        if state.waiting.key_starts.by_stamp.size:
            monotonic.append(self._key_limiter.next_free_ms(self.config.rate_per_key))
        if self.config.rate:
            monotonic += self._limiter.deadlines_ms()
        wall = [state.timers.next_due_ms, state.throttled_until_ms or None]
        if state.deduplication.claims.expiries.chunks:
            wall.append(state.deduplication.release_ms)
        # A tick that has come is its forwarder's, which asks for the next turn.
        if state.schedules.names and state.schedules.due_ms > wall_ms:
            wall.append(state.schedules.due_ms)
        if state.expiries.chunks:
            wall.append(self._next_expiry_ms() or None)
            monotonic.append(self._sweep_ms if self._is_head_lasting() else None)
        for _, ended, keep in kept_jobs(self.state, self.config):
            if keep.age_ms >= 0 and (oldest_ms := ended.oldest_ms) is not None:
                wall.append(oldest_ms + keep.age_ms)
        if doubted := self.doubted:
            wall = [doubted.stop + CONFIRM_MS if ms and ms in doubted else ms for ms in wall]
        clocks = (monotonic, now_ms), (wall, wall_ms)
        waits = [ms - at_ms for times, at_ms in clocks for ms in times if ms is not None]
        return max(min(waits), 0) if waits else None

    def limited_ms(self, now_ms: int) -> int:
        """How much longer the rate keeps the next job from starting."""
        rate = self.config.rate
        if not rate or self._limiter.occupied(now_ms) < rate.starts:
            return 0
        return self._limiter.next_free_ms(now_ms, rate.period_ms) - now_ms

    def _room(self, now_ms: int) -> int:
        config, state = self.config, self.state
        room = min(len(state.waiting), LEASES_MAX - state.leased, _AT_ONCE_MAX)
        if room > BULK_MAX and not any(session.pull for session in self._replies):
            room = BULK_MAX
        if config.concurrency >= 0:
            room = min(room, config.concurrency - state.leased)
        if config.rate:
            room = min(room, config.rate.starts - self._limiter.occupied(now_ms))
        return 0 if state.paused or state.throttled_until_ms else room

    def _dispatch(self, now_ms: int, wall_ms: int, judged_ms: int) -> None:
        self._search.begin_turn()
        if (waiting := self.state.waiting).key_starts.by_stamp.size:
            waiting.unblock(self._key_limiter.free(self.config.rate_per_key, now_ms, BULK_MAX))
        room = before = self._room(now_ms)
        for tier in self.sessions.tiers(self.config, self._held) if room else ():
            room = self._share(tier, room, wall_ms, judged_ms)
        self.is_cut_short |= before - room == BULK_MAX
        for session in self._replies:
            session.pull = 0

    def _share(self, tier: dict[Session, None], room: int, wall_ms: int, judged_ms: int) -> int:
        """Share jobs among the sessions in rotation; returns the room that is left."""
        sessions, passed = self.sessions, 0
        while room > 0 and passed < len(tier):
            wanted = sessions.next_in_turn(tier, room, self._held)
            shares, favoured = equal_shares(wanted, room)
            for session, share in shares.items():
                offsets = self._next_for(session, share, judged_ms)
                if offsets is None:
                    return room
                sessions.rotate(tier, session, has_capacity=len(offsets) < wanted[session])
                passed = 0 if offsets else passed + 1
                if offsets:
                    self._lease(session, offsets, wall_ms)
                    room -= len(offsets)
            for session in favoured:
                sessions.rotate(tier, session, has_capacity=session in tier)
        return room

    def _next_for(self, session: Session, count: int, wall_ms: int) -> list[int] | None:
        """None: no other session would get a job either."""
        state = self.state
        offsets = self._startable_for(session, count)
        doomed = {} if session.knows_kin else state.dependencies.doomed
        while doomed and (some := [each for each in offsets or () if each in doomed]):
            # This worker would run them.
            texts = {at: doomed[at].decode(errors="replace") for at in some}
            self._fail(
                [JobFailure(at, "child", f"child {texts[at]} failed") for at in some], wall_ms
            )
            offsets = self._startable_for(session, count)
        failed_max = state.totals.failed + (_AT_ONCE_MAX if session.pull else EXPIRED_MAX)
        while state.expiries.chunks and (
            expired := [each for each in offsets or () if self._has_expired(each, wall_ms)]
        ):
            if state.totals.failed >= failed_max:
                return None
            self._expire(expired, wall_ms)
            self._expire_head(wall_ms)
            offsets = self._startable_for(session, count)
        return offsets

    def _startable_for(self, session: Session, count: int) -> list[int] | None:
        state = self.state
        offsets = self._search.startable(count)
        if not offsets:
            return None
        if state.tries and self.config.losses_max > 1:
            # A job that kills its worker must not take the jobs with it that were held beside it.
            last = [at for at, o in enumerate(offsets) if o in state.tries and self._is_last_try(o)]
            allowed = 0 if last and any(map(self._is_last_try, self._held(session))) else 1
            if len(last) > allowed:
                del offsets[last[allowed] :]
        return offsets

    def _lease(self, session: Session, offsets: list[int], wall_ms: int) -> None:
        state = self.state
        period_ms = self.config.rate.period_ms if self.config.rate else 0
        terms = (session.id, session.attempt, session.timeout_ms, period_ms)
        for_keys = bool(self.config.rate_per_key) and any(map(state.waiting.keys.get, offsets))
        manner = (not session.options.consumes, session.options.no_ack)
        self._do(steps.Leased(wall_ms, tuple(offsets), *terms, for_keys, *manner))
        if for_keys:
            self._key_limiter.leased(state.lease, session.id)
        if period_ms:
            self._limiter.leased(state.lease, session.id, len(offsets), period_ms)
        session.pull = max(session.pull - len(offsets), 0)
        reply = self._reply(session)
        reply.leases += [state.lease] * len(offsets)
        reply.offsets += offsets
        if session.knows_kin and state.dependencies:
            reply.kin |= open_flows.kin_of(state, offsets)
        if state.tries:
            reply.tries |= {each: state.tries[each] for each in offsets if each in state.tries}


def _for_jobs(jobs: Sequence[int], named: Sequence[int], column: tuple[T, ...]) -> tuple[T, ...]:
    """A column of a frame, which is empty or has a value for each of `named`, for some of those."""
    if not column or len(column) == len(jobs):
        return column
    by_offset = dict(zip(named, column, strict=True))
    return tuple([by_offset[offset] for offset in jobs])


def _too_many(offsets: Iterable[int]) -> list[JobFailure]:
    return [JobFailure(offset, "maxlen", "the queue is full") for offset in offsets]

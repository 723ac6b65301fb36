"""The decisions of a queue's leader.

The leader decides ahead of its log. Every method applies its steps at once and adds them to the
open turn, so the next decision builds on them. That is safe because replies wait for the commit:

    arrive, attach, on_frame   record what producers and workers have sent
    advance                    decides what time and free capacity allow
    flush                      returns the turns to append, and the replies to give after them

Each of its base classes has one subject. `now_ms` is monotonic and times sessions and the rate;
`wall_ms` times jobs.
"""

from __future__ import annotations

from collections.abc import Iterable
from itertools import islice
from typing import Final

from logd.model.clocks import CONFIRM_MS, certain_ms
from logd.model.queue_config import QueueConfig
from logd.model.work import (
    JobFailure,
    JobNote,
)
from logd.queues import open_flows, steps
from logd.queues.arrivals import Options, arrivals
from logd.queues.changes import Changes
from logd.queues.decisions import AT_ONCE_MAX, BULK_MAX
from logd.queues.deduplication import IDS_PER_STEP
from logd.queues.kept import kept_jobs
from logd.queues.key_search import KeySearch
from logd.queues.leasing import Leasing
from logd.queues.lengths import overflow, without_room
from logd.queues.sessions import RETURN_MS, Session
from logd.queues.state import State

#: How long arrivals that a new leader would find by itself wait for a turn.
LAZY_MS: Final = 1_000
#: A job may start this long after its ttl, if it has waited only for the next turn.
_TTL_SLACK_MS: Final = 1_000


class Queue(Leasing, Changes):
    """The state machine of one partition of a queue, at its leader."""

    def __init__(self, config: QueueConfig, state: State | None = None) -> None:
        super().__init__(config, state)
        #: Wall time of the first arrival since `advance`: a ttl of 0 gets one chance.
        self._arrived_ms: int | None = None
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
        if not self.state.frozen and (excess := overflow(self.state, self.config, AT_ONCE_MAX)):
            self._fail(_too_many(excess), wall_ms)
        self._drop_surplus(wall_ms)
        if self.state.deduplication.claims.expiries.chunks:
            self._release_expired(wall_ms)
        if self._steps and not self._urgent:
            self._lazy_until_ms = self._lazy_until_ms or now_ms + LAZY_MS
            self._urgent = self._lazy_until_ms <= now_ms

    def _release_expired(self, wall_ms: int) -> None:
        known = self.state.deduplication
        wall_ms = certain_ms(self.doubted, known.release_ms, wall_ms)
        if known.release_ms is not None and known.release_ms <= wall_ms:
            for _ in range(BULK_MAX // IDS_PER_STEP):
                if expired := known.expired(wall_ms):
                    self._do(steps.Freed(expired))

    def owes(self, wall_ms: int) -> bool:
        """Whether something is to be moved, or a schedule's tick has come."""
        state = self.state
        is_due = state.schedules.names and state.schedules.has_work(wall_ms)
        return (
            bool(state.pending_dead_letters.places.chunks or state.forwards or is_due)
            and not state.frozen
        )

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


def _too_many(offsets: Iterable[int]) -> list[JobFailure]:
    return [JobFailure(offset, "maxlen", "the queue is full") for offset in offsets]

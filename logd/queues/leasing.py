"""Which sessions get which of the waiting jobs."""

from __future__ import annotations

from logd.model.queue_config import QueueConfig
from logd.model.work import (
    LEASES_MAX,
    JobFailure,
)
from logd.queues import open_flows, steps
from logd.queues.answers import Answers
from logd.queues.decisions import AT_ONCE_MAX, BULK_MAX
from logd.queues.expiry import EXPIRED_MAX, Expiry
from logd.queues.key_search import KeySearch
from logd.queues.sessions import Session
from logd.queues.shares import equal_shares
from logd.queues.state import State
from logd.queues.work import Reply


class Leasing(Answers, Expiry):
    """The part of `Queue` that leases jobs, within the limits of the queue and of each session."""

    def __init__(self, config: QueueConfig, state: State | None = None) -> None:
        super().__init__(config, state)
        self._search = KeySearch(self.state.waiting, config)

    @property
    def counts_starts(self) -> bool:
        """Whether `replied` has to be called."""
        return bool(self.config.rate or self.state.waiting.key_starts.by_stamp.size)

    def replied(self, reply: Reply, now_ms: int) -> None:
        """The turns before a reply with jobs are committed. `wait_ms` may be shorter afterwards."""
        self._limiter.committed(reply.leases[-1], now_ms)
        self._key_limiter.committed(reply.leases[-1], now_ms)

    def limited_ms(self, now_ms: int) -> int:
        """How much longer the rate keeps the next job from starting."""
        rate = self.config.rate
        if not rate or self._limiter.occupied(now_ms) < rate.starts:
            return 0
        return self._limiter.next_free_ms(now_ms, rate.period_ms) - now_ms

    def _room(self, now_ms: int) -> int:
        config, state = self.config, self.state
        room = min(len(state.waiting), LEASES_MAX - state.leased, AT_ONCE_MAX)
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
        failed_max = state.totals.failed + (AT_ONCE_MAX if session.pull else EXPIRED_MAX)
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

"""What operators and movers do to a queue. A change to jobs returns how many it applies to."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from itertools import chain, islice

from logd.model.clocks import certain_ms
from logd.model.queue_config import QueueConfig
from logd.model.work import (
    JobProgress,
)
from logd.queues import chains, open_flows, steps
from logd.queues.decisions import BULK_MAX, cancellations
from logd.queues.deduplication import IDS_PER_STEP
from logd.queues.expiry import Expiry
from logd.queues.kept import kept_jobs, owing_nothing
from logd.queues.state import State
from logd.queues.steps import UNCHANGED, JobState


class Changes(Expiry):
    """The part of `Queue` that changes and drops jobs which no worker has answered for."""

    def __init__(self, config: QueueConfig, state: State | None = None) -> None:
        super().__init__(config, state)
        self._has_surplus = False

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

"""The open turn of a queue's leader, and the replies that wait for its commit."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from logd_wire.limits import KIB

from logd.model.queue_config import QueueConfig
from logd.model.removal import RemovalRule
from logd.model.work import JobFailure, JobNote
from logd.queues import step_sizes, steps
from logd.queues.removal import removed_by
from logd.queues.sessions import Session, Sessions
from logd.queues.state import State
from logd.queues.steps import Step, Turn
from logd.queues.unreported import Unreported
from logd.queues.work import Reply

#: A turn ends with the step that takes it beyond this size. No step is larger, so it fits a record.
TURN_BYTES: Final = 480 * KIB
#: Jobs that one `advance` wakes, leases, takes back or drops: about a millisecond's work. The rest
#: follows in the next turn.
BULK_MAX: Final = 2_000
#: The same where a client would notice a rest: beyond a queue's length, or for a pull.
AT_ONCE_MAX: Final = 10_000
#: For so many leases after `suspend_prefetch`, workers take only what they can start.
_EXACT_LEASES: Final = 1_000
CANCELLED: Final = "cancelled"
_ENDS: Final = (steps.Settled, steps.Failed)


class Decisions:
    """The base of `Queue`: it applies steps at once, and gathers them into turns."""

    def __init__(self, config: QueueConfig, state: State | None = None) -> None:
        self.config = config
        self.state = state or State()
        self.sessions = Sessions()
        self.unreported = Unreported()
        #: The last `advance` has stopped at one of its bounds.
        self.is_cut_short = False
        self._steps: list[Step] = []
        self._bytes = 0
        self._urgent = False
        self._turns: list[Turn] = []
        self._replies: dict[Session, Reply] = {}
        self._lazy_until_ms: int | None = None
        #: By job, the rules of removal in the frame whose answers are being taken.
        self._answered: dict[int, RemovalRule] = {}
        self._prefetch_from_lease = 0

    def suspend_prefetch(self) -> None:
        """Jobs at the front must run soon, and not behind those that workers have fetched ahead."""
        self._prefetch_from_lease = self.state.lease + _EXACT_LEASES

    def _do(self, step: Step, *, urgent: bool = True, wall_ms: int = 0) -> None:
        """`wall_ms` is the time of a step that has none of its own."""
        size = step_sizes.bytes_of(step)
        parts = [(step, size)] if size <= TURN_BYTES else step_sizes.split(step, TURN_BYTES)
        for part, size in parts:
            self.state.apply(part)
            self._steps.append(part)
            self._urgent = self._urgent or urgent
            self._bytes += size
            if isinstance(part, _ENDS):
                self._follow_end(part)
            if self._bytes > TURN_BYTES:
                self._end_turn()
        if self.state.woken:
            was_delayed = isinstance(step, steps.Due | steps.Rescheduled)
            at_ms = getattr(step, "at_ms", wall_ms)
            self._do(steps.Woken(at_ms, tuple(self.state.woken), was_delayed))

    def annotate(self, notes: Iterable[JobNote], wall_ms: int) -> int:
        """Log the notes of the jobs that are not gone; returns their number."""
        state = self.state
        found = tuple(
            # The jobs of a key keep their order.
            note._replace(placement="") if state.waiting.keys.get(note.offset) else note
            for note in notes
            if note.offset in state.alive
        )
        if found:
            self._do(steps.Noted(wall_ms, found))
        return len(found)

    def _follow_end(self, end: steps.Settled | steps.Failed) -> None:
        """Add what the end of jobs entails to the same turn, so that no failover parts them."""
        state = self.state
        sequels: list[Step] = []
        if (state.removals or self._answered) and (gone := removed_by(state, end, self._answered)):
            sequels.append(steps.Removed(gone))
        if ready := state.deduplication.ready:
            delays = tuple(sum(each.jobs[0].delays) for each in ready.values())
            sequels.append(steps.Admitted(end.at_ms, tuple(ready), delays))
        for step in sequels:
            state.apply(step)
            self._steps.append(step)
            self._bytes += step_sizes.bytes_of(step)

    def _end_turn(self) -> None:
        state = self.state
        state.turn += 1
        self._turns.append(Turn(state.turn, state.seen_end, state.checkpoint, tuple(self._steps)))
        self._steps, self._bytes, self._urgent, self._lazy_until_ms = [], 0, False, None

    @property
    def has_decided(self) -> bool:
        """Whether `flush` has a turn that cannot wait."""
        return self._urgent or bool(self._turns)

    @property
    def decided_turn(self) -> int:
        """The number of the turn that has the latest decision which cannot wait."""
        return self.state.turn + self._urgent

    def force_turn(self) -> None:
        """Let the next `flush` end a turn, even one without steps."""
        self._urgent = True

    def flush(self, *, everything: bool = False) -> tuple[list[Turn], dict[Session, Reply]]:
        """`everything`: end the turn even if it has only plain arrivals."""
        if self._urgent or (everything and self._steps):
            self._end_turn()
        turns, replies, self._turns, self._replies = self._turns, self._replies, [], {}
        config = self.config
        for reply in replies.values():
            reply.limited = bool(config.rate or config.rate_per_key) or config.concurrency >= 0
            reply.limited |= self.state.lease < self._prefetch_from_lease
            reply.waiting = len(self.state.waiting)
            if reply.cancelled:
                reply.cancelled = tuple(filter(self.state.cancelled.__contains__, reply.cancelled))
        return turns, replies

    def _reply(self, session: Session) -> Reply:
        return self._replies.get(session) or self._replies.setdefault(session, Reply())

    def pass_over(self, end_offset: int) -> None:
        """The next batch holds no jobs, and ends here."""
        self.state.seen_end = max(self.state.seen_end, end_offset)

    def checkpointed(self, offset: int) -> None:
        """All parts of a checkpoint are committed; the next turn points to it."""
        self.state.checkpoint = offset
        self._urgent = True

    def _held(self, session: Session) -> dict[int, int]:
        holder = self.state.holders.get(session.id)
        return holder.jobs if holder else {}

    def _fail_cancelled(
        self, offsets: Iterable[int], session: Session, wall_ms: int, *, lost: bool = False
    ) -> None:
        """These leases end without a result, and a cancelled job does not wait again."""
        if marked := self.state.cancelled:
            found = [offset for offset in offsets if offset in marked]
            self._fail(cancellations(found), wall_ms, session.id, lost=lost)

    def _fail(
        self,
        jobs: Sequence[JobFailure],
        wall_ms: int,
        session_id: int = 0,
        *,
        lost: bool = False,
        by_worker: bool = False,
        forwards: bool = True,
    ) -> None:
        """`forwards`: they go to the dead letter exchange, if there is one and they are not
        cancelled."""
        marked = self.state.cancelled
        if marked and forwards:
            stopped = [job._replace(reason=CANCELLED) for job in jobs if job.offset in marked]
            jobs = [job for job in jobs if job.offset not in marked]
            self._fail(stopped, wall_ms, session_id, lost=lost, by_worker=by_worker, forwards=False)
        if jobs:
            owed = forwards and self.config.dead_letter_exchange is not None
            self._do(steps.Failed(wall_ms, tuple(jobs), session_id, lost, owed))
            if not by_worker:
                self.unreported.add(jobs)


def cancellations(offsets: Sequence[int]) -> list[JobFailure]:
    return [JobFailure(offset, CANCELLED, "it was cancelled") for offset in offsets]

"""Runs one loaded queue: it takes turns, appends them, and passes their replies on.

Jobs, frames and deadlines only ask for a turn. The turn then decides on all that has gathered:

    wake -> take_turn: advance, flush -> append -> written -> committed -> links, callers

A turn waits until the one before is written, so turns grow with the load. Only a turn that has
reached its bound is followed at once. A turn does not wait for the commit of the one before, but
its replies wait for its own. What nobody waits for, such as a settlement, asks for its turn with a
delay, in order to share it with the next jobs.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from typing import Final, Protocol

from logd_wire.errors import LogdError, StaleEpochError

from logd.model.queue_config import QueueConfig
from logd.model.work import SESSIONS_MAX, WORKER, SessionOptions, WorkAttach, WorkRequest
from logd.queues.queue import Queue
from logd.queues.sessions import Session
from logd.queues.steps import JobState, Turn
from logd.queues.traffic import Traffic
from logd.queues.work import Reply
from logd.runtime.queues.link import Budget, Frame, Link
from logd.runtime.queues.listeners import QueueListener
from logd.runtime.queues.pace import Pace
from logd.runtime.queues.results import ResultMemory, Results
from logd.runtime.queues.turns import SETTLED_DELAY_MS, TurnScheduler
from logd.runtime.writer.disk_driver import ClockNow

#: How long a busy worker may gather settlements that nothing waits for.
LINGER_MS: Final = 10
#: A reader of events counts as present for so long after its call.
_WATCHED_MS: Final = 1_000
#: How long new jobs wait for a turn that has nothing to decide about them.
ARRIVED_DELAY_MS: Final = 50
#: What a turn costs beside its steps, in the unit of `State.work`.
_TURN_WORK: Final = 20
#: So many turns that are cut short may share a round of the writer.
_UNWRITTEN_MAX: Final = 32
#: A purge waits for a commit after so many steps.
_DROPS_PER_COMMIT: Final = 8
#: The streams of a closed queue that end in one step of the loop.
ENDED_AT_ONCE: Final = 128

_Callers = list[asyncio.Future[LogdError | None]]


class Store(Protocol):
    """Where the records and the turns of a queue are kept."""

    @property
    def config(self) -> QueueConfig: ...

    def write_error(self) -> LogdError | None:
        """Why nothing can be committed at the moment."""
        ...

    def append(self, turns: Sequence[Turn]) -> None:
        """Calls `written` and `committed` for each turn, or `close`."""
        ...

    def on_failure(self, error: Exception) -> None:
        """The machine has raised, and its state cannot be trusted. Calls `close`."""
        ...

    def cached_frame(self, offsets: Sequence[int]) -> Frame | None:
        """As `frame`, if the records are in memory and small."""
        ...

    async def frame(self, offsets: Sequence[int]) -> Frame:
        """Read the records of the first jobs. Raises LogdError."""
        ...


class Dispatcher:
    """The driver of one loaded `Queue`: it schedules turns, and holds replies until their commit.

    `request_tick` is called before each turn and at the end, for a store that calls `tick` only
    while the queue is active. `led_ms`: since when this node leads it, through any earlier loads.
    Queues with the same `scheduler` take their turns together, and those with the same `memory`
    share its bound.
    """

    # Without slots, more than 30 attributes slow every access and call.
    __slots__ = (
        "__dict__", "_appended", "_callers", "_committed", "_due_ms", "_followed_until_ms",
        "_holds_settlements", "_links", "_listeners", "_loop", "_may_hold_long", "_pace",
        "_readers", "_request_tick", "_scheduler", "_store", "_timer", "_timer_ms", "_uncommitted",
        "_unwritten", "_woken", "_worked", "cached_frame", "clock", "closed", "frame",
        "is_blocked", "led_ms", "purged_ms", "queue", "results", "traffic", "turn_work",
    )  # fmt: skip

    def __init__(
        self,
        queue: Queue,
        store: Store,
        clock: ClockNow,
        request_tick: Callable[[], None] | None = None,
        led_ms: int = 0,
        *,
        scheduler: TurnScheduler | None = None,
        memory: ResultMemory | None = None,
    ) -> None:
        self._scheduler = scheduler or TurnScheduler(clock)
        #: The work of the last turn, and `State.work` at its end.
        self.turn_work, self._worked = _TURN_WORK, queue.state.work
        self.queue = queue
        self.clock = clock
        self.led_ms = led_ms
        self.traffic = Traffic(queue, clock.monotonic_ms())
        #: The time of the first purge since the last checkpoint.
        self.purged_ms: int | None = None
        self._store = store
        self._request_tick = request_tick
        self._pace = Pace()
        self._listeners: list[QueueListener] = []
        self.frame, self.cached_frame = store.frame, store.cached_frame
        self._loop = asyncio.get_running_loop()
        self._links: dict[Session, Link] = {}
        self._unwritten: deque[Turn] = deque()
        #: How many turns are appended, and how many of them committed.
        self._appended = self._committed = 0
        #: Who is answered once so many turns are committed.
        self._uncommitted: deque[tuple[int, dict[Session, Reply], _Callers]] = deque()
        #: Who waits for the open turn.
        self._callers: _Callers = []
        self.results = Results(queue, memory or ResultMemory(), clock.monotonic_ms, self.wake)
        #: Settlements have come during a commit. A sender's next jobs follow its end.
        self._holds_settlements = False
        #: The open turn has only one frame of settlements, from a patient session.
        self._may_hold_long = False
        #: Until then, somebody follows the queue's events.
        self._followed_until_ms = 0
        #: Until when each named reader of events counts as present.
        self._readers: dict[str, float] = {}
        #: A turn is to be taken as soon as those before it are written.
        self._woken = False
        #: The last turn was not taken, because the store could not commit.
        self.is_blocked = False
        self._timer: asyncio.TimerHandle | None = None
        #: When the next turn is due, and when the timer rings. That may be earlier, because a turn
        #: leaves the timer running.
        self._due_ms = self._timer_ms = math.inf
        self.closed: LogdError | None = None

    @property
    def config(self) -> QueueConfig:
        """As the next turn will have it."""
        return self._store.config

    def add_listener(self, listener: QueueListener) -> None:
        self._listeners.append(listener)

    def remove_listener(self, listener: QueueListener) -> None:
        self._listeners.remove(listener)

    # --- turns -------------------------------------------------------------------------------

    def wake(self) -> None:
        if not self._woken:
            self._woken = True
            if not self._unwritten:
                self._scheduler.add(self)

    def arrived(self, *, may_wait: bool = False) -> None:
        """The queue has taken jobs. `may_wait`: their producer's answer needs no turn."""
        now_ms = self.clock.monotonic_ms()
        if not self.queue.may_decide_on_arrivals:
            self._wake_within(ARRIVED_DELAY_MS, now_ms)
        elif may_wait and (wait_ms := self._pace.arrived(now_ms)) and self._may_gather(now_ms):
            self._pace.is_gathering = True
            self._wake_within(wait_ms, now_ms)
        else:
            self.wake()

    def _may_gather(self, now_ms: int) -> bool:
        """Not if somebody waits for the ends of jobs, or if waiting jobs take others' room."""
        is_followed = now_ms < max(self.results.expected_until_ms, self._followed_until_ms)
        return not (is_followed or self.results.waiters or self.queue.config.is_bounded)

    def _wake_within(self, wait_ms: int, now_ms: int) -> None:
        if self._due_ms <= now_ms:
            self.wake()
        elif now_ms + wait_ms < self._due_ms:
            self._due_ms = now_ms + wait_ms
            if not now_ms < self._timer_ms <= self._due_ms:
                self._set_timer(now_ms)

    def _set_timer(self, now_ms: int) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._timer, self._timer_ms = None, self._due_ms
        if self._due_ms < math.inf:
            self._timer = self._loop.call_later(
                max(self._due_ms - now_ms, 1) / 1000, self._on_timer
            )

    def _on_timer(self) -> None:
        now_ms = self.clock.monotonic_ms()
        if self._due_ms <= now_ms:
            self._due_ms = math.inf
            self.wake()
        self._set_timer(now_ms)

    def tick(self) -> None:
        """Notice what sends no news: settings, a store that commits again, a suspended machine."""
        # The loop's clock stops during a suspend.
        self._on_timer()
        if self.is_blocked or self._store.config is not self.queue.config:
            self.wake()

    def take_turn_early(self) -> None:
        """Take a turn that is due at once if the scheduler allows it, in order to share a sync."""
        self._scheduler.take_early(self)

    def take_turn(self) -> None:
        """Take the turn that `wake` has asked for, unless it is taken or has to wait."""
        if self.closed or not self._woken or (self._unwritten and not self._goes_on_at_once()):
            return
        self._woken = False
        if self._request_tick is not None:
            self._request_tick()
        for listener in self._listeners:
            listener.before_turn()
        refusal = self._store.write_error()
        self.is_blocked = refusal is not None
        if refusal is not None:
            is_settled = self._appended == self._committed and not self.queue.has_decided
            callers, self._callers = self._callers, []
            _answer(callers, None if is_settled else refusal)
            return
        try:
            self.turn(everything=bool(self._callers))
        except Exception as error:
            self._store.on_failure(error)

    def _goes_on_at_once(self) -> bool:
        return self.queue.is_cut_short and len(self._unwritten) < _UNWRITTEN_MAX

    def turn(self, *, everything: bool) -> None:
        """Decide and append. `everything`: the state is at the end of a turn afterwards."""
        queue, now_ms, wall_ms = self.queue, self.clock.monotonic_ms(), self.clock.wall_ms()
        if self._store.config is not queue.config:
            queue.configure(self._store.config, now_ms)
        queue.sessions.excuse(now_ms)
        queue.advance(now_ms, wall_ms)
        if queue.owes(wall_ms):
            for listener in self._listeners:
                listener.on_owed()
        turns, replies = queue.flush(everything=everything)
        self._appended += len(turns)
        self.traffic.note(now_ms)
        self._pace.turned(now_ms)
        work = queue.state.work
        self.turn_work, self._worked = _TURN_WORK + work - self._worked, work
        self._scheduler.release(self)
        if replies or self._callers:
            self._let_linger(replies, now_ms)
            self._uncommitted.append((self._appended, replies, self._callers))
            self._callers = []
        self._due_ms, self._holds_settlements = math.inf, False
        if turns and queue.may_decide_again:
            self._woken = True
            if queue.is_cut_short:
                self._scheduler.add(self)
        elif (wait_ms := queue.wait_ms(now_ms, wall_ms)) is not None:
            self._wake_within(wait_ms, now_ms)
        if turns:
            self._unwritten += turns
            self.results.uncommitted += turns
            self._store.append(turns)
        else:
            self._answer_committed()

    def _let_linger(self, replies: dict[Session, Reply], now_ms: int) -> None:
        results = self.results
        if results.waiters or now_ms < results.expected_until_ms or self.queue.config.limits_keys:
            return
        for reply in replies.values():
            if not (reply.waiting or reply.limited):
                reply.linger_ms = LINGER_MS

    def written(self, offset: int) -> None:
        """The oldest turn that was not written lies at this offset."""
        turn = self._unwritten.popleft()
        self.queue.state.placed(turn.number, offset)
        if self._woken and not self._unwritten:
            self._scheduler.add(self)

    def committed(self) -> None:
        """One more turn is committed."""
        self._committed += 1
        self.results.committed()
        if self._holds_settlements and self._committed == self._appended:
            self._log_settlements_later(self.clock.monotonic_ms())
        self._answer_committed()

    def _log_settlements_later(self, now_ms: int) -> None:
        if self._may_hold_long and now_ms >= self._followed_until_ms:
            self._scheduler.hold(self, now_ms)
        else:
            self._wake_within(SETTLED_DELAY_MS, now_ms)

    def _answer_committed(self) -> None:
        while self._uncommitted and self._uncommitted[0][0] <= self._committed:
            _, replies, callers = self._uncommitted.popleft()
            for session, reply in replies.items():
                if reply.leases and self.queue.counts_starts:
                    self.queue.replied(reply, self.clock.monotonic_ms())
                    self.wake()
                if link := self._links.get(session):
                    link.send_reply(reply)
            if callers:
                _answer(callers, None)

    def close(self, error: LogdError) -> None:
        """Fail all links and callers with this error, and take no more turns."""
        self.closed, self._due_ms = error, math.inf
        self._set_timer(0)
        links = list(self._links.values())
        for link in links:
            link.fail(error, notifies=False)
        self._notify(links)
        while self._uncommitted:
            _answer(self._uncommitted.popleft()[2], error)
        _answer(self._callers, error)
        if self._request_tick is not None:
            self._request_tick()
        for listener in self._listeners:
            listener.on_closed()
        self.results.close()

    def _notify(self, links: list[Link]) -> None:
        for link in links[:ENDED_AT_ONCE]:
            link.on_news()
        if rest := links[ENDED_AT_ONCE:]:
            self._loop.call_soon(self._notify, rest)

    # --- callers -----------------------------------------------------------------------------

    def write_error(self) -> LogdError | None:
        return self.closed or self._store.write_error()

    def check_writable(self) -> None:
        if error := self.write_error():
            raise error

    async def commit(self) -> None:
        """Wait until the present state is committed. Raises LogdError."""
        error = self.closed
        if error is None:
            self._callers.append(self._loop.create_future())
            self.wake()
            error = await self._callers[-1]
        if error is not None:
            raise error

    async def purge(self, which: JobState) -> int:
        """Remove as many jobs as the state has at this moment, turn by turn."""
        count = left = self.queue.droppable(which)
        steps = 0
        while dropped := self.queue.drop(which, left):
            left, steps = left - dropped, steps + 1
            self.wake()
            await (asyncio.sleep(0) if left and steps % _DROPS_PER_COMMIT else self.commit())
        if left and steps:
            await self.commit()
        if steps:
            self.note_purge()
        return count - left

    def note_purge(self) -> None:
        """Ask for an early checkpoint, behind which the log can let go of removed jobs."""
        if self.purged_ms is None:
            self.purged_ms = self.clock.monotonic_ms()
        if self._request_tick is not None:
            self._request_tick()

    @contextlib.contextmanager
    def reading_events(self, reader: str) -> Iterator[None]:
        """List a named reader during its call, and for as long as its next call may take."""
        now_ms = self.clock.monotonic_ms()
        self._readers = {name: ms for name, ms in self._readers.items() if ms > now_ms}
        if reader and len(self._readers) < SESSIONS_MAX:
            self._readers[reader] = math.inf
        try:
            yield
        except BaseException:
            self._readers.pop(reader, None)
            raise
        if reader in self._readers:
            self._readers[reader] = self.clock.monotonic_ms() + _WATCHED_MS

    def event_readers(self) -> list[str]:
        now_ms = self.clock.monotonic_ms()
        return [name for name, until_ms in self._readers.items() if until_ms > now_ms]

    def follow_until(self, until_ms: int) -> None:
        """A caller waits for events until then, so settlements are logged promptly."""
        self._followed_until_ms = max(self._followed_until_ms, until_ms + _WATCHED_MS)

    # --- workers -----------------------------------------------------------------------------

    def attach(
        self,
        attach: WorkAttach,
        first: WorkRequest,
        budget: Budget,
        options: SessionOptions = WORKER,
        *,
        is_local: bool = False,
    ) -> Link:
        """`is_local`: see `Session`. Raises LogdError."""
        before = self.queue.sessions.by_id.get(attach.session)
        session = self.queue.attach(
            attach, first, self.clock.monotonic_ms(), self.clock.wall_ms(), options
        )
        session.is_local = is_local
        if before is not None and before in self._links:
            self._links[before].fail(StaleEpochError("the session has attached on another stream"))
        heard = first.ping * first.sequence
        link = self._links[session] = Link(self, session, budget, heard, attach.batch_bytes_max)
        self.wake()
        return link

    def on_frame(self, session: Session, frame: WorkRequest, *, at_once: bool) -> None:
        queue, now_ms = self.queue, self.clock.monotonic_ms()
        # A worker sends no third frame of answers before its first is confirmed.
        is_first = not queue.has_decided
        queue.on_frame(session, frame, now_ms, self.clock.wall_ms())
        if self._pace.is_gathering and not at_once and (frame.only_settles or frame.only_offers):
            return
        if queue.state.waiting:
            self.wake()
        elif not frame.only_settles:
            if queue.config.rate or not frame.only_offers:
                self.wake()
        elif at_once or self.results.waiters:
            self.wake()
        else:
            # A child's parent waits for its report.
            self._may_hold_long = session.is_patient and is_first and not queue.state.forwards
            if self._committed < self._appended:
                self._holds_settlements = True
            else:
                self._log_settlements_later(now_ms)

    def on_answers(self, session: Session, part: WorkRequest) -> None:
        self.queue.on_answers(session, part, self.clock.wall_ms())
        if not part.only_settles:
            self.wake()

    def detach(self, session: Session, *, broken: bool) -> None:
        self._links.pop(session, None)
        self.queue.sessions.detach(session, self.clock.monotonic_ms(), broken=broken)
        self.wake()

    def unreadable(self, session: Session, offset: int, error: LogdError) -> None:
        self.queue.unreadable(session, offset, error.message, self.clock.wall_ms())
        self.wake()


def _answer(callers: _Callers, error: LogdError | None) -> None:
    for caller in callers:
        if not caller.done():
            caller.set_result(error)

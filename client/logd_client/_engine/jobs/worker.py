"""A worker's I/O: a session at every partition of its queues, and one line of jobs out of them."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import math
from collections import Counter, defaultdict, deque
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Final

from logd_wire.errors import ErrorCode, LogdError

from logd_client._core.jobs.job_types import Codec
from logd_client._core.jobs.work_agenda import Agenda
from logd_client._core.jobs.work_session import (
    RETURNED,
    SILENT_MS,
    JobRun,
    Linger,
    RunResult,
    WorkSession,
)
from logd_client._core.jobs.work_shares import Shares
from logd_client._core.jobs.work_windows import RECENT_MS
from logd_client._core.refusals import is_refusal
from logd_client._engine.cluster import Cluster
from logd_client._engine.jobs.job_children import ChildLoader
from logd_client._engine.jobs.work_link import WorkLink
from logd_client._engine.jobs.work_streams import WorkStreams
from logd_client._engine.ports import Rng
from logd_client._engine.tasks import wait_until_set

logger = logging.getLogger("logd.client.worker")

#: A job that has found no handler for so long goes back, for other workers.
UNSTARTED_MS_MAX: Final = 250.0
#: How often a worker looks for added partitions, and for a queue that was deleted.
_METADATA_AGE_S: Final = 30.0
_MISSING_AGE_S: Final = 1.0
#: How long a worker that stops, or is aborted, tries to deliver its last answers.
_LEAVE_MS: Final = 30_000.0
_ABORT_MS: Final = 2_000.0


class Worker:
    """The I/O side of a worker: its sessions, and the jobs that are ready to run.

    It runs on the I/O loop. Other threads pop `ready`, and call the methods marked for them.

    `news` is called on the loop when there is something in `ready`, `lost` or `errors`. `exact`:
    hold `handlers` jobs, however long they wait in `ready`, and no more.
    """

    # Without slots, more than 30 attributes slow every access and call.
    __slots__ = (
        "__weakref__", "_aborted", "_agenda", "_answers", "_call_soon", "_done", "_exact",
        "_give_up_ms", "_handlers", "_has_arrivals", "_is_pressing",
        "_linger", "_linked", "_links", "_look_up", "_number", "_queues", "_refusal", "_reports",
        "_timer", "_timer_ms", "_touched", "_unanswered", "_wanted", "_windows", "_woken",
        "children", "cluster", "ended", "errors", "is_the_parents", "lost", "name", "news",
        "now_ms", "outcomes", "ready", "result_types", "rng", "schedules", "stalled", "stopping",
        "streams", "timeout_ms",
    )  # fmt: skip

    def __init__(
        self,
        cluster: Cluster,
        rng: Rng,
        now_ms: Callable[[], float],
        call_soon: Callable[[Callable[[], None]], None],
        *,
        queues: Sequence[str],
        handlers: int,
        timeout_ms: int,
        children: ChildLoader,
        result_types: Mapping[tuple[str, str], Codec],
        exact: bool = False,
        name: str = "",
    ) -> None:
        #: `result_types` are by queue and task, for the results of children.
        self.children, self.result_types = children, result_types
        self.cluster, self.rng, self.now_ms = cluster, rng, now_ms
        #: What operators see of it.
        self.name = name
        #: For `WorkAttach.schedules`; set before it runs.
        self.schedules = b""
        self.ready: deque[JobRun] = deque()
        #: Whether a started run has been lost or cancelled; the reader clears it.
        self.lost = False
        self.errors: deque[tuple[str, LogdError]] = deque(maxlen=100)
        #: The started runs that have ended, by queue and type of answer.
        self.outcomes: Counter[tuple[str, type]] = Counter()
        self.news: Callable[[], None] = lambda: None
        #: Jobs went back unstarted. None are asked for until the reader clears this, and wakes.
        self.stalled = False
        self.stopping = self.is_the_parents = False
        self.ended = asyncio.Event()
        self._call_soon = call_soon
        self._queues, self._handlers = queues, handlers
        self.timeout_ms, self._exact = timeout_ms, exact
        self.streams = WorkStreams(cluster, self._on_heard)
        self._links: dict[WorkSession, WorkLink] = {}
        #: The same by queue and partition.
        self._linked: dict[str, dict[int, WorkLink]] = {name: {} for name in queues}
        #: The sessions to which something has happened since they were attended to.
        self._touched: dict[WorkSession, None] = {}
        #: One of them has had a response, and does not linger.
        self._is_pressing = False
        self._agenda = Agenda()
        self._windows = Shares()
        self._linger = Linger()
        self._answers: deque[tuple[JobRun, RunResult]] = deque()
        self._reports: deque[tuple[JobRun, bytes, bool]] = deque()
        self._unanswered = self._number = 0
        self._woken = self._aborted = self._wanted = self._has_arrivals = False
        self._timer: asyncio.TimerHandle | None = None
        self._timer_ms = self._give_up_ms = math.inf
        self._refusal: LogdError | None = None
        self._look_up, self._done = asyncio.Event(), asyncio.Event()

    # ---- from any thread ---------------------------------------------------------------------

    def answer(self, run: JobRun, answer: RunResult) -> None:
        """End a run that was taken from `ready`."""
        self._answers.append((run, answer))
        # The timer that ends a linger collects the answer.
        if not (self._woken or (isinstance(answer, bytes) and run.session.lingers(self.now_ms()))):
            self.wake()

    def report(self, run: JobRun, value: bytes, is_log: bool = False) -> None:
        """Pass on the progress of a run, or a line of its log."""
        if not (self.is_the_parents or self._done.is_set()):
            self._reports.append((run, value, is_log))
            self.wake()

    def start(self, run: JobRun) -> bool:
        """Whether `run` may start at this moment; if not, it goes back."""
        if self.stopping or not run.start(self.now_ms()):
            self.answer(run, RETURNED)
            return False
        if run.session.limited:
            self.wake()
        return True

    def give_back(self, run: JobRun) -> None:
        """Return a run that has found no room. Its session gets the next turn."""
        self._call_soon(partial(self._pass_over, [run]))
        self.answer(run, RETURNED)

    def limit(self, queue: str, share: str, handlers: int | None) -> None:
        """Ask for the jobs of `queue` as if there were only `handlers`, for all queues of `share`
        together. None lifts that limit."""

        def apply() -> None:
            self._windows.limit(queue, share, handlers)
            self._attend()

        self._call_soon(apply)

    def stop(self, *, abort: bool = False) -> None:
        """Start no more jobs, and leave when those that run are answered; `abort`: at once."""
        self.stopping = True
        self._aborted |= abort
        self.wake()

    def forked(self) -> None:
        """In a child: start none of the parent's jobs, and never wake a loop for them."""
        self.is_the_parents = self.stopping = self._woken = True

    def wake(self) -> None:
        if not self._woken:
            self._woken = True
            self._call_soon(self._attend)

    # ---- on the loop -------------------------------------------------------------------------

    async def run(self) -> None:
        """Work until stopped. Raises AuthError if a leader refuses the worker."""
        following = asyncio.create_task(self._follow_metadata(), name="logd-client worker")
        following.add_done_callback(lambda _: self._done.set())
        try:
            await self._done.wait()
            if following.done():
                following.result()
        finally:
            self._done.set()
            self.children.give_up()
            following.cancel()
            await asyncio.gather(following, return_exceptions=True)
            if self._timer is not None:
                self._timer.cancel()
            for link in list(self._links.values()):
                await self._drop(link)
            await self.streams.close()
            self.ended.set()
            self.news()
        if self._refusal is not None:
            raise self._refusal

    async def wait_ready(self, timeout_s: float | None) -> bool:
        """For an `exact` worker's reader: wait for a job; False after the time, or at the end."""
        news = asyncio.Event()
        self.news, self._wanted, self.stalled = news.set, True, False
        self.wake()
        try:
            async with asyncio.timeout(timeout_s):
                while not (self.ready or self.ended.is_set()):
                    self.stalled = False
                    news.clear()
                    await news.wait()
        except TimeoutError:
            return False
        finally:
            self._wanted = False
        return not self.ended.is_set()

    def is_served(self, queue: str, silent_ms: float) -> bool:
        """Whether each partition of `queue` has a session, whose leader is not silent so long."""
        now_ms, sessions = self.now_ms(), [link.session for link in self._linked[queue].values()]
        return bool(sessions) and all(
            it.connected and it.attached and it.silent_ms(now_ms) < silent_ms for it in sessions
        )

    def received(self, link: WorkLink, runs: list[JobRun], batch: bytes) -> None:
        session = link.session
        self._touched[session] = None
        self._is_pressing |= not session.lingers(self.now_ms())
        if runs:
            self._unanswered += len(runs)
            self._windows.of(session).arrived(session, len(runs), len(batch))
            runs = self.children.hold_parents(runs, batch, self._on_loaded)
            head = self._head()
            if session.limited and head is not None and not head.session.limited:
                self.ready.extendleft(reversed(runs))
            else:
                self.ready.extend(runs)
            self._has_arrivals = True

    def _on_loaded(self, parent: JobRun, answer: RunResult | None) -> None:
        if answer is not None:
            self.answer(parent, answer)
            return
        parent.time_ms = self.now_ms()
        self.ready.append(parent)
        self.news()
        self.wake()

    def _on_heard(self) -> None:
        """Sessions that linger are attended to when that ends."""
        if self._has_arrivals:
            self._has_arrivals = False
            self.news()
        if self._is_pressing:
            self._attend()
        elif self._touched:
            self._ring_by(self._linger.until_ms)

    def broken(self, link: WorkLink, error: LogdError) -> None:
        session = link.session
        if session.left or session not in self._links:
            return
        self._touched[session] = None
        if is_refusal(error):
            self._refusal, self.stopping = error, True
            session.leave()
            session.end()
        elif link.failures == 1 or link.failures % 100 == 0:
            logger.warning("%s[%d]: connecting again: %s", session.queue, session.partition, error)
            self.errors.append((session.queue, error))
            self.news()
        if link.failures == 1:
            # The leader may end the session long before its timeout.
            self._return_ready()
        self._attend()

    def attend_by(self, link: WorkLink, when_ms: float) -> None:
        self._agenda.add(link.session, when_ms)
        self._ring_by(when_ms)

    def _ring_by(self, when_ms: float) -> None:
        if when_ms < self._timer_ms:
            if self._timer is not None:
                self._timer.cancel()
            self._timer_ms = when_ms
            # A loop that counts whole milliseconds would ring early, and then again.
            delay_s = (max(0.0, when_ms - self.now_ms()) + 1) / 1000
            self._timer = asyncio.get_running_loop().call_later(delay_s, self._on_timer)

    def _on_timer(self) -> None:
        self._timer_ms = math.inf
        self._attend()

    def _attend(self) -> None:
        self._woken = self._is_pressing = False
        if self._done.is_set():
            return
        now_ms = self.now_ms()
        # Read first: the answers given before an abort are still collected.
        aborted = self._aborted
        self._collect(now_ms)
        self._touched.update(dict.fromkeys(self._agenda.take_due(now_ms)))
        for session in list(self._touched):
            self._note_lost(session, now_ms)
            if session.cancelled:
                self._note_cancelled(session)
        times = [self._return_stale(now_ms), self._deal(now_ms)]
        if self.stopping:
            self._return_ready()
            if aborted or not self._unanswered:
                hurries = aborted and not self._exact
                times.append(self._leave(now_ms, _ABORT_MS if hurries else _LEAVE_MS))
        touched, self._touched = self._touched, {}
        # Most changes of a window are too small for a frame.
        resized = [each for each in self._windows.changed if each not in touched]
        touched |= {each: None for each in resized if each.has_frame(now_ms)}
        self._windows.changed.clear()
        for link in filter(None, map(self._links.get, touched)):
            self._agenda.add(link.session, link.attend(now_ms))
            if link.lacks_leader(now_ms):
                self._look_up.set()
        self._ring_by(min(*times, self._agenda.next_ms))

    def _collect(self, now_ms: float) -> None:
        answers: defaultdict[WorkSession, list[tuple[JobRun, RunResult]]] = defaultdict(list)
        for _ in range(len(self._answers)):
            answer = self._answers.popleft()
            answers[answer[0].session].append(answer)
        for _ in range(len(self._reports)):
            run, value, is_log = self._reports.popleft()
            run.session.report(run, value, is_log)
            self._touched[run.session] = None
        for session, some in answers.items():
            self._pass_answers(session, some, now_ms)

    def _pass_answers(
        self, session: WorkSession, answers: list[tuple[JobRun, RunResult]], now_ms: float
    ) -> None:
        self._unanswered -= len(answers)
        self._touched[session] = None
        done, quick, since_ms = 0, 0, now_ms - RECENT_MS
        for run, answer in answers:
            session.answer(run, answer)
            if not run.started:
                continue
            if run.time_ms > since_ms:
                quick += 1
            if type(answer) is bytes:
                done += 1
            else:
                self.outcomes[session.queue, type(answer)] += 1
        if done:
            self.outcomes[session.queue, bytes] += done
        if quick and not self._exact:
            self._windows.of(session).finished(session, quick, now_ms)

    def _note_lost(self, session: WorkSession, now_ms: float) -> None:
        if lost := session.expire(now_ms):
            logger.warning(
                "%s[%d]: the lease of %d jobs is over, and other workers may run them",
                session.queue,
                session.partition,
                len(lost),
            )
            self._return_ready()
            self.lost = True
            self.news()

    def _note_cancelled(self, session: WorkSession) -> None:
        runs, session.cancelled = session.cancelled, []
        if not all(run.started for run in runs):
            self._return_ready()
        self.lost = True
        self.news()

    def _deal(self, now_ms: float) -> float:
        handlers = self._handlers
        if self._exact and any(link.session.limited for link in self._links.values()):
            handlers = min(handlers, self._unanswered + (self._wanted and not self.ready))
        if self.stalled or self.stopping:
            handlers = 0
        return self._windows.deal(handlers, self._unanswered, now_ms)

    def _head(self) -> JobRun | None:
        try:
            return self.ready[0]
        except IndexError:
            return None

    def _return_stale(self, now_ms: float) -> float:
        if self._exact and self._unanswered > self._handlers:
            # Several partitions have filled the same room.
            self._pass_over(self._return_ready(self._unanswered - self._handlers))
        head = self._head()
        if head is None or (self._exact and not head.session.limited):
            return math.inf
        if now_ms < (due_ms := head.time_ms + UNSTARTED_MS_MAX):
            return due_ms
        self._pass_over(self._return_ready())
        self.stalled = True
        self.news()
        return math.inf

    def _pass_over(self, runs: list[JobRun]) -> None:
        for run in reversed(runs):
            self._windows.of(run.session).passed_over(run.session)

    def _return_ready(self, most: float = math.inf) -> list[JobRun]:
        runs = self.children.give_up() if self.stopping else []
        with contextlib.suppress(IndexError):
            while len(runs) < most:
                runs.append(self.ready.pop())
        for run in runs:
            run.session.answer(run, RETURNED)
            self._touched[run.session] = None
        self._unanswered -= len(runs)
        return runs

    def _leave(self, now_ms: float, timeout_ms: float) -> float:
        if self._give_up_ms == math.inf:
            for session in self._links:
                session.leave()
                self._touched[session] = None
        self._give_up_ms = min(self._give_up_ms, now_ms + timeout_ms)
        pending = not all(
            session.left or (session.is_empty() and link.lacks_leader(now_ms))
            for session, link in self._links.items()
        )
        if pending and now_ms >= self._give_up_ms:
            logger.warning("no leader has confirmed the last answers: those jobs may run again")
            pending = False
        if not pending:
            self._done.set()
        return min(self._give_up_ms, now_ms + SILENT_MS)

    # ---- which partitions there are ----------------------------------------------------------

    async def _follow_metadata(self) -> None:
        while True:
            self._look_up.clear()
            try:
                await self.cluster.refresh(self._queues)
            except LogdError as error:
                logger.debug("metadata could not be refreshed: %s", error)
                if error.code is ErrorCode.CLUSTER_ID_MISMATCH:
                    self._stop_for(error)
            if self._done.is_set():
                # A call that ends in the same instant can swallow the cancellation.
                return
            for name in self._queues:
                await self._link(name)
            self._touched.update(dict.fromkeys(self._links))
            self._attend()
            age_s = _METADATA_AGE_S if all(self._linked.values()) else _MISSING_AGE_S
            await wait_until_set(self._look_up, age_s * 1000)
            await self.cluster.pace_refresh()

    def _stop_for(self, error: LogdError) -> None:
        """Another cluster has all the addresses, as after a restore. It takes no answer."""
        self._refusal, self.stopping = error, True
        for session in self._links:
            session.leave()
            session.end()

    async def _link(self, name: str) -> None:
        state = self.cluster.metadata.topic(name)
        if state is None or (state.error is not None and not self.cluster.is_missing(name)):
            if state is not None and state.error is not None and is_refusal(state.error):
                self._refusal, self.stopping = state.error, True
            return
        linked = self._linked[name]
        for partition, link in list(linked.items()):
            if link.topic_id != state.topic_id:
                logger.warning("%s[%d] was deleted; work resumes when it is back", name, partition)
                await self._drop(link)
        for partition in state.partitions:
            if partition not in linked and not self.stopping:
                session = WorkSession(
                    self._session_number(), self.timeout_ms, name, partition, self._linger
                )
                linked[partition] = self._links[session] = WorkLink(self, session, state.topic_id)
                self._windows.add(session)

    def _session_number(self) -> int:
        """The same at every partition, so that one line of the log names it."""
        if not self._number:
            self._number = 1 + int(self.rng.random() * 2**53)
            logger.info("this worker is session %x in the histories of jobs", self._number)
        return self._number

    async def _drop(self, link: WorkLink) -> None:
        session = link.session
        del self._links[session], self._linked[session.queue][session.partition]
        session.end()
        self._note_lost(session, self.now_ms())
        self._windows.remove(session)
        await link.close()

"""Workers on the client's session machine, and their streams to the leader's links."""

from __future__ import annotations

import math

from logd_client._core.jobs.work_session import RETURNED, Failed, Retried, WorkSession
from logd_wire import decode_batch
from logd_wire.errors import LogdError

from logd.model.work import JobFailure, JobProgress, JobRetry, WorkAttach, WorkRequest
from tests.sim.queues.verdict import GRACE_MS, Ran
from tests.sim.queues.workload import draw_run


def _request_of(frame):
    return WorkRequest(
        frame.sequence,
        frame.received,
        frame.window,
        settled=tuple(frame.settled),
        results=tuple(frame.settled.values()),
        retried=tuple([JobRetry(at, **each._asdict()) for at, each in frame.retried.items()]),
        failed=tuple([JobFailure(offset, *each) for offset, each in frame.failed.items()]),
        progress=tuple(
            JobProgress(at, *each) for at, some in frame.progress.items() for each in some
        ),
        ping=frame.ping,
        leave=frame.leave,
    )


class Stream:
    """Each direction keeps its order, and each end notices a break in its own time."""

    def __init__(self, world, worker):
        self._world, self._worker = world, worker
        #: Nothing that is sent from here on arrives earlier.
        self.up_at = self.down_at = worker.cut_until
        self._link = self._task = None
        self._early = []
        self._closed = False

    def _arrival(self, earliest):
        world = self._world
        return max(earliest + 1e-6, world.loop.time() + world.rng.random() * world.delay_s)

    def send(self, frame):
        """None ends the stream."""
        self.up_at = self._arrival(self.up_at)
        self._world.loop.call_at(self.up_at, self._arrive, frame)

    def _respond(self, response):
        self.down_at = self._arrival(self.down_at)
        self._world.loop.call_at(self.down_at, self._worker.do, self._worker.hear, self, response)

    def _arrive(self, frame):
        if frame is None:
            self.close()
        elif self._closed:
            return
        elif frame.attach:
            self._task = self._world.spawn(self._serve(frame), "stream")
        elif self._link is None:
            self._early.append(frame)
        else:
            self._heard(frame)
            self._link.submit(_request_of(frame))

    def _heard(self, frame):
        if frame.attach:
            self._worker.served = self
        elif self._worker.served is not self:
            return
        self._worker.heard_ms.append(self._world.clock.wall_ms())
        if frame.leave:
            self._worker.left_with = frame.received

    async def _serve(self, first):
        world = self._world
        try:
            dispatcher = await world.dispatcher()
            if self._worker.stream is not self:
                world.sometimes("late attach")
            attach = WorkAttach(b"", 0, *first.attach)
            self._link = dispatcher.attach(attach, _request_of(first), world.budget)
            self.dispatcher = dispatcher
            self._heard(first)
            for frame in self._early:
                self._arrive(frame)
            while not (response := await self._link.next()).ended:
                self._respond(response)
            self._respond(response)
        except LogdError as error:
            world.trace(f"stream of {self._worker.number}: {error.message}")
        finally:
            self._closed = True
            if self._link is not None:
                self._link.close()
        self._respond(None)

    def close(self):
        """The leader's end breaks."""
        if not self._closed and self._task is not None:
            self._worker.broken_ms.append(self._world.clock.wall_ms())
            self._task.cancel()
        self._closed = True


class Worker:
    def __init__(self, world, number):
        self.number = number
        self.session = WorkSession(number, world.rng.choice((1_500, 1_500, 3_000, 9_000)))
        #: Its own latest stream, and the one that a leader has attached last.
        self.stream = self.served = None
        self.cut_until = 0.0
        self.stopping = self.dead = False
        #: When leaders got a frame, and saw a stream break; `received` of the frame that left.
        self.heard_ms, self.broken_ms, self.left_with = [], [], 0
        self._world = world
        self._handlers = world.rng.choice((1, 3, 8))
        #: A coroutine is cancelled when its job is lost; a thread goes on.
        self._cancels = world.rng.chance(0.5)
        self._running = {}
        self._deferred = None
        self._timer_ms = math.inf
        self.do(self.connect)

    def may_have_lost(self, lease, led_ms):
        """`led_ms`: since when the leader that ended the session was there."""
        last_ms = max([led_ms, *(ms for ms in self.heard_ms if ms < lease.end_ms)])
        return (
            lease.number <= self.left_with
            or last_ms + lease.timeout_ms <= lease.end_ms
            or any(last_ms <= ms <= lease.end_ms - GRACE_MS for ms in self.broken_ms)
        )

    def do(self, act, *arguments):
        """Let the process handle one event."""
        if self._deferred is not None:
            self._deferred.append((act, *arguments))
        elif not self.dead:
            act(*arguments)
            self._attend()

    def freeze(self, seconds):
        if self._deferred is None:
            self._deferred = []
            self._world.loop.call_later(seconds, self._thaw)

    def _thaw(self):
        deferred, self._deferred = self._deferred, None
        for event in deferred:
            self.do(*event)

    def connect(self):
        if self.stream is None:
            self.stream = Stream(self._world, self)
            self.session.connect()

    def hear(self, stream, response):
        """None: the stream is over."""
        world, session = self._world, self.session
        if stream is not self.stream:
            return
        if response is None:
            self.stream = None
            session.disconnect()
            world.loop.call_later(world.rng.uniform(0.01, 0.4), self.do, self.connect)
            return
        records = decode_batch(response.records) if response.records else ()
        for run in session.receive(response, world.clock.monotonic_ms(), records):
            self._start(run)

    def _start(self, run):
        world = self._world
        if self.stopping or not run.start(world.clock.monotonic_ms()):
            self.session.answer(run, RETURNED)
            return
        now_ms, tries = world.clock.wall_ms(), (run.failures, run.losses)
        ran = Ran(run.offset, self.number, run.record.value, tries, now_ms, now_ms)
        self._running[run] = ran
        world.started(ran, self.stream.dispatcher)
        seconds, how = draw_run(world.rng)
        if seconds > 0.5:
            self.session.report(run, b"50")
        text = f"<{len(world.verdict.runs)}>"
        world.loop.call_later(seconds, self.do, self._finish, run, how, text)

    def _finish(self, run, how, text=""):
        if ran := self._running.pop(run, None):
            ran.answer = how, text
            answers = {
                "done": text.encode(),
                "retried": Retried(self._world.rng.choice((0, 0, 300)), True, text),
                "failed": Failed("rejected", text),
            }
            self.session.answer(run, answers.get(how, RETURNED))

    def _attend(self):
        world, session = self._world, self.session
        now_ms = world.clock.monotonic_ms()
        for run in session.expire(now_ms):
            if self._cancels:
                self._finish(run, "given back")
        for run, ran in self._running.items():
            if not run.lost:
                ran.trusted_ms = world.clock.wall_ms()
        session.window = 0 if self.stopping else self._handlers
        if self.stopping and not self._running:
            session.leave()
        self.dead = session.left
        if session.silent_ms(now_ms) >= session.timeout_ms:
            self.stream.send(None)
            self.hear(self.stream, None)
        while frame := session.frame(now_ms):
            self.stream.send(frame)
        if (next_ms := session.next_ms(now_ms)) < self._timer_ms or self._timer_ms <= now_ms:
            self._timer_ms = next_ms
            if next_ms < math.inf:
                world.loop.call_at((math.ceil(next_ms) + 0.5) / 1000, self.do, bool)

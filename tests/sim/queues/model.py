"""One seed of the quick simulation: the queue's real runtime over a modelled log.

0 s                PHASE_S        at most CALM_S later
| jobs and faults  | no new ones  | every job has ended | clean, fail over, compare | verdict
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import traceback
from functools import partial
from types import SimpleNamespace
from unittest.mock import patch

from logd_wire import encode_batch, read_header
from logd_wire.errors import LogdError

from logd.model.levels import FLOOR_LEVEL
from logd.model.node_config import load_node_config
from logd.model.queue_config import parse_queue_config
from logd.queues import decisions, jobs, key_search
from logd.queues.containers import offsets, wide_set
from logd.queues.rate import START_MS
from logd.queues.steps import JobState
from logd.runtime.budget import ByteBudget
from logd.runtime.calendar_clock import CalendarClock
from logd.runtime.machines.driver import LeaderContext
from logd.runtime.queues import coordinator, driver, link
from logd.runtime.queues.codec import decode_turn
from logd.runtime.steady_clock import SteadyClock
from logd.runtime.writer.disk_operations import reply_to
from logd.storage import MemoryFiles
from logd.testing.clock import SimClock
from logd.testing.loop import VirtualLoop
from logd.testing.rng import SimRng
from logd.testing.spawn import SimSpawn
from logd.testing.trace import Trace
from tests.sim.coverage import Sometimes
from tests.sim.queues.model_log import ModelPartition
from tests.sim.queues.model_workers import Worker
from tests.sim.queues.verdict import JOB_STATES, Verdict
from tests.sim.queues.workload import draw_options, draw_settings, record_of
from tests.sim.seeds import FEW_FROM, draw_few
from tests.unit.queues.key_twin import check_rate

PHASE_S = 4.0
CALM_S = 90.0
BATCHES = 7
_METRICS = load_node_config(flags={})[0].metrics
#: Without these faults, a due job waits for two writes or the first load at most.
_DELAYING = ("failover", "checkpoint_failover", "full_disk", "slow_disk", "few_in_sync")
_LATENESS_MS_MAX = 150
FAULTS = (
    *(*_DELAYING, "slow_commits", "clean", "operator"),
    *("kill_worker", "stop_worker", "freeze", "cut_off", "reset", "stall", "late_attach"),
)
STATES = (
    *JOB_STATES,
    *("job revived", "void turn", "tail lost", "append refused", "batch repeated"),
    *("log cleaned", "late attach"),
)


@contextlib.contextmanager
def errors_as_problems(problems, name="logd.queues"):
    """A queue that raises, or cannot be loaded, only logs an error and begins again."""

    def note(record):
        if record.levelno >= logging.ERROR:
            problems.append(f"queue-broken: {logging.Formatter().format(record)}")

    logger = logging.getLogger(name)
    level = logger.level
    logger.setLevel(logging.ERROR)
    logger.addFilter(note)
    try:
        yield
    finally:
        logger.removeFilter(note)
        logger.setLevel(level)


@contextlib.contextmanager
def small_limits(rng):
    """A few dozen jobs cross the borders of chunks, pages, turns, frames and checkpoints."""
    parts = partial(driver.encode_checkpoint, part_bytes=rng.choice((300, 10_000)))
    with (
        patch.object(jobs, "Timers", partial(jobs.Timers, rng.choice((2, 3)))),
        patch.object(wide_set, "CHUNK_MAX", 3),
        patch.object(key_search, "HEADS_MAX", rng.choice((1, 100))),
        patch.object(jobs, "TieredIds", partial(jobs.TieredIds, 2)),
        patch.multiple(offsets, PAGE_BITS=4, PAGE=16, _PAGE_BYTES=2),
        patch.object(decisions, "TURN_BYTES", rng.choice((decisions.TURN_BYTES, 500))),
        patch.object(link, "FRAME_JOBS_MAX", rng.choice((2, 100))),
        patch.multiple(driver, CHECKPOINT_WORK=rng.choice((300, 900)), encode_checkpoint=parts),
        patch.object(coordinator, "_LOAD_POLL_MS", 100),
    ):
        yield


class World:
    def __init__(self, seed, sink, faults):
        self.rng = rng = SimRng(f"queues/{seed}")
        self.loop = VirtualLoop()
        self.clock = SimClock(self.loop)
        self.trace = Trace(self.loop.time, sink=sink)
        self.sometimes = Sometimes(STATES, ())
        self.problems = []
        self.loop.set_exception_handler(lambda _, it: self.failed(it.get("exception")))
        self.spawn = SimSpawn(self.loop, self.failed)
        self.budget = ByteBudget(rng.choice((1, 8)) * link.FRAME_BYTES)
        self.delay_s = rng.choice((0.002, 0.02, 0.1))
        half = [name for name in FAULTS if rng.chance(0.5)]
        self._faults = faults or (half if half and seed < FEW_FROM else draw_few(rng, FAULTS))
        self.injected = 0
        self._options = draw_options(rng)
        config = parse_queue_config(draw_settings(rng))
        self.trace(f"plan {config} {self._faults}")
        self.verdict = Verdict(config, self.trace)
        self._log = log = ModelPartition(
            self,
            SimpleNamespace(
                is_restoring=False, uses_append_time=False, queue=config, retention_ms=-1
            ),
        )
        steady = SteadyClock(CalendarClock(self.clock), MemoryFiles())
        context = LeaderContext("queue", lambda: True, log, self.clock, steady)
        image = SimpleNamespace(
            topics={log.id.topic_id},
            topic_ids={log.topic: log.id.topic_id},
            level=FLOOR_LEVEL,
            early_jobs=None,
            cluster_id=None,
            is_restoring=False,
        )
        self._queues = coordinator.QueueCoordinator(context, lambda: image, self.spawn, _METRICS)
        self._workers, self._led_ms, self._pending = [], [], []
        #: By turn; and by dispatcher, when handlers started.
        self._committed_ms, self._starts = {}, {}

    def failed(self, error):
        self.problems.append("".join(traceback.format_exception(error, limit=-3)))

    async def dispatcher(self):
        return (await self._queues.driver_of(self._log)).dispatcher()

    def committed(self, batch):
        if not self.problems:
            self.verdict.committed(batch)
            self._committed_ms.setdefault(self.verdict.twin.turn, self.clock.wall_ms())

    def started(self, ran, dispatcher):
        self.trace(f"worker {ran.session} starts {ran.offset}")
        self.verdict.runs.append(ran)
        lease, config = self.verdict.lease_of(ran), self._log.config.queue
        rates = {None: config.rate}
        # The rates hold for handlers too, if a lease is one frame and does not travel for long.
        if key := self.verdict.twin.jobs[ran.offset].sent.key:
            rates[key] = config.rate_per_key if link.FRAME_JOBS_MAX > 2 else None
        is_prompt = ran.start_ms < self._committed_ms[lease.turn] + START_MS
        for scope, rate in rates.items():
            if rate and is_prompt and rate.starts <= link.FRAME_JOBS_MAX:
                starts = self._starts.setdefault((dispatcher, scope), [])
                starts.append(ran.start_ms)
                check_rate(starts[-rate.starts - 1 :], rate)

    async def main(self):
        rng, twin = self.rng, self.verdict.twin
        self._queues.start()
        self._lead()
        for _ in range(rng.randint(1, 3)):
            self._add_worker()
        for _ in range(BATCHES):
            self._produce_in(rng.random() * PHASE_S)
        pause_s = rng.choice((0.4, 0.8, 1.6))
        while self.loop.time() < PHASE_S:
            await asyncio.sleep(rng.random() * pause_s)
            name, worker = rng.choice(self._faults), self._some_worker()
            self.trace(f"fault {name}, worker {worker.number}")
            self.injected += 1
            getattr(self, f"_{name}")(worker, rng.uniform(0.1, 2.5))
        while not all(task.done() for task in self._pending) or twin.unfinished():
            if self.problems:
                return
            if self.loop.time() > PHASE_S + CALM_S:
                self.verdict.check(self._may_be_lost)
                raise AssertionError(f"stuck: {twin.unfinished()} have not ended")
            await asyncio.sleep(0.2)
        self.verdict.check(self._may_be_lost)
        if set(_DELAYING).isdisjoint(self._faults):
            assert twin.lateness_ms <= _LATENESS_MS_MAX, f"late: by {twin.lateness_ms} ms"
        for worker in self._workers:
            worker.dead = True
        self._log.clean()
        if self._log.is_led_here:
            self._log.lose_leader()
            self._lead()
        await self._insist(self._compare)

    async def _compare(self):
        await self.verdict.check_kept(await self._queues.inspect(self._log))
        dispatcher = await self.dispatcher()
        while dispatcher.queue.state.turn != self.verdict.twin.turn and not self.problems:
            await dispatcher.commit()
        self.verdict.twin.compare(dispatcher.queue.state)

    def _may_be_lost(self, lease):
        led_ms = max(ms for ms in self._led_ms if ms <= lease.end_ms)
        return self._workers[lease.session - 1].may_have_lost(lease, led_ms)

    async def _insist(self, call):
        while True:
            with contextlib.suppress(LogdError):
                return await call()
            await asyncio.sleep(self.rng.uniform(0.05, 0.5))

    def _produce_in(self, seconds):
        self._pending.append(self.spawn(self._produce(len(self._pending), seconds), "producer"))

    async def _produce(self, number, seconds):
        await asyncio.sleep(seconds)
        log, records = self._log, []
        for index in range(self.rng.choice((1, 1, 3, 6))):
            value = b"%d.%d" % (number, index)
            records.append(record_of(index, self.clock.wall_ms(), value, next(self._options)))
        batch = encode_batch(records)

        def produce():
            future = self.loop.create_future()
            self._queues.submit(log, batch, log.leader_epoch, -1, reply_to(future))
            return future

        outcome = await self._insist(produce)
        for offset, record in enumerate(records, outcome.base_offset):
            first = (outcome.deduplicated or {}).get(offset)
            self.verdict.acknowledged.append((offset, record.value, first))

    # --- faults: each gets a worker and a duration -------------------------------------------

    def _lead(self):
        self._led_ms.append(self.clock.wall_ms())
        self._log.lead()
        self._queues.led(self._log)

    def _failover(self, _, seconds):
        if self._log.is_led_here:
            if "clean" in self._faults:
                # The worst moment: the tail is about to be lost.
                self._log.clean()
            self._log.lose_leader()
            seconds *= self.rng.choice((0.02, 0.5))
            self.loop.call_later(seconds, self._lead)
            # A batch that meets the load.
            self._produce_in(seconds + self.rng.random() * 0.08)

    def _checkpoint_failover(self, _, seconds):
        """The leader is lost just after it has written a checkpoint, or the turn behind one."""
        listeners, is_behind, seen = self._log.write_listeners, self.rng.chance(0.7), []

        def written(batch, appended, _options):
            if read_header(batch).is_control and self.loop.time() < PHASE_S:
                turn = decode_turn(batch)
                seen.append(appended.base_offset)
                if (turn and turn.checkpoint in seen) if is_behind else turn is None:
                    listeners.remove(written)
                    self.loop.call_soon(self._failover, None, seconds)

        listeners.append(written)

    def _full_disk(self, _, seconds):
        self._log.full_until = self.loop.time() + seconds
        # Its turn may be split, and only the first part refused.
        self._produce_in(0)

    def _slow_disk(self, _, seconds):
        self._log.slow_until = self.loop.time() + seconds

    def _slow_commits(self, _, seconds):
        self._log.stalled_until = self.loop.time() + seconds

    def _few_in_sync(self, _, seconds):
        self._log.lose_followers(seconds)

    def _clean(self, *_):
        self._log.clean()

    def _operator(self, _, seconds):
        self._pending.append(self.spawn(self._operate(seconds), "operator"))

    async def _operate(self, seconds):
        async def change(act):
            dispatcher = await self.dispatcher()
            dispatcher.check_writable()
            act(dispatcher.queue)
            await dispatcher.commit()

        some = [offset for offset in self.verdict.twin.jobs if self.rng.chance(0.3)]
        ended, now = (JobState.DONE, JobState.FAILED), self.clock.wall_ms
        choices = (
            [lambda it: it.revive(some, ended, now())],
            [lambda it: it.discard(some, now())],
            [lambda it: it.pause(paused=True), lambda it: it.pause(paused=False)],
        )
        for act in self.rng.choice(choices):
            await self._insist(partial(change, act))
            await asyncio.sleep(seconds / 2)

    def _add_worker(self):
        self._workers.append(Worker(self, len(self._workers) + 1))

    def _some_worker(self):
        return self.rng.choice([each for each in self._workers if not each.stopping])

    def _kill_worker(self, worker, _):
        worker.dead = worker.stopping = True
        if worker.stream and self.rng.chance(0.7):
            worker.stream.send(None)
        self._add_worker()

    def _stop_worker(self, worker, _):
        worker.stopping = True
        worker.do(bool)
        self._add_worker()

    def _freeze(self, worker, seconds):
        worker.freeze(seconds)

    def _cut_off(self, worker, seconds):
        worker.cut_until = until = self.loop.time() + seconds
        if stream := worker.stream:
            stream.up_at, stream.down_at = max(stream.up_at, until), max(stream.down_at, until)

    def _stall(self, worker, seconds):
        if stream := worker.stream:
            way = self.rng.choice(("up_at", "down_at"))
            setattr(stream, way, max(getattr(stream, way), self.loop.time() + seconds))

    def _reset(self, worker, seconds):
        if stream := worker.stream:
            self.loop.call_later(self.rng.choice((0, seconds)), stream.close)
            self.loop.call_later(self.rng.choice((0, 0.3)), worker.do, worker.hear, stream, None)

    def _late_attach(self, worker, seconds):
        """The worker gives up a stream whose first frame is still on its way."""

        def reconnect(delay_s):
            if stream := worker.stream:
                stream.up_at += 0.2
                stream.send(None)
                worker.hear(stream, None)
            worker.connect()
            worker.stream.up_at = self.loop.time() + delay_s

        worker.do(reconnect, seconds)
        worker.do(reconnect, 0)


def run_seed(seed, *, sink=None, faults=()):
    world = World(seed, sink, faults)
    with small_limits(world.rng), errors_as_problems(world.problems):
        try:
            world.loop.run(world.main(), limit_s=2 * CALM_S)
        except Exception as error:
            world.failed(error)
        outcome = world.verdict.outcome(seed, world.problems[:1], world.sometimes, world.injected)
        world.loop.finish()
    return outcome

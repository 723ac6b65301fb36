"""One seed of a queue on one or three real nodes, with small segments, retention and cleaning.

0 s                PHASE_S   at most CALM_S later
| jobs and faults  | heal    | every job has ended | all lose power, compare | verdict
"""

from __future__ import annotations

import asyncio
import contextlib
import gc
import traceback
from functools import partial

from logd_wire.errors import LogdError

from logd.model.queue_config import parse_queue_config
from logd.testing.clock import SimClock
from logd.testing.cluster import address_of
from logd.testing.disk import DiskLatency
from logd.testing.network import LinkProfile, SimNetwork
from logd.testing.rng import SimRng
from logd.testing.trace import Trace
from tests.sim.coverage import Sometimes
from tests.sim.groups.freezing import FreezingLoop
from tests.sim.nodes import Nodes
from tests.sim.queues.apps import QUEUE, Sender, WorkerProcess
from tests.sim.queues.model import errors_as_problems
from tests.sim.queues.verdict import JOB_STATES, Verdict
from tests.sim.queues.workload import draw_settings
from tests.sim.replicas.faults import Nemesis, Plan
from tests.sim.seeds import FEW_FROM, draw_few
from tests.sim.silence import silenced
from tests.sim.world import World

PHASE_S = 12.0
CALM_S = 150.0
FAULTS = (
    *("power_loss", "kill_leader", "all_lose_power", "stop", "isolate", "reset", "stall"),
    *("full_disk", "failed_sync", "slow_disk", "kill_worker", "stop_worker", "freeze", "cut_off"),
)
STATES = (
    *JOB_STATES,
    *("power loss", "process killed", "all nodes lost power", "clean stop", "node cut off"),
    *("disk full", "fsync failed", "slow disk", "retention", "log cleaned", "result awaited"),
)
RARE = ("lost too often", "job missed", "job given back")
_NODE = {"retention.check.interval.ms": "500", "log.cleaner.backoff.ms": "500"}


class QueueNemesis(Nemesis):
    """`steady` is a worker that it leaves alone."""

    def __init__(self, plan, world, processes, start_worker):
        super().__init__(
            plan,
            rng=world.rng.child("nemesis"),
            trace=world.trace,
            processes=processes,
            network=world.network,
            clock=world.client_clock,
            sometimes=world.sometimes,
        )
        self._loop = world.loop
        self._start = start_worker
        self.steady, self.workers, self.stopped = None, [], []

    def start_workers(self):
        self.steady = self._start("steady", 30_000)
        self.workers = [self._start(f"worker {ms}", ms) for ms in (1_500, 4_000)]

    def _replace_one(self):
        worker = self.workers.pop(self._rng.randrange(2))
        self.workers.append(self._start(f"worker {self.injected}", 1_500))
        return worker

    def _kill_worker(self):
        worker = self._replace_one()
        self._loop.freeze(worker)
        self._network.hang_up(worker.name)

    def _stop_worker(self):
        self.stopped.append(self._replace_one())
        self.stopped[-1].stop()

    def _freeze(self):
        worker = self._rng.choice(self.workers)
        self._loop.freeze(worker)
        self._loop.call_later(self._rng.uniform(0.1, 4), self._thaw, worker)

    def _thaw(self, worker):
        if worker in self.workers + self.stopped:
            self._loop.thaw(worker)

    async def _cut_off(self):
        name = self._rng.choice(self.workers).name
        await self._apart([(name, process.address) for process in self._processes.values()])


def draw_plan(name, seed, faults, pauses):
    rng = SimRng(f"{name}/{seed}")
    half = tuple(fault for fault in FAULTS if rng.chance(0.5))
    return rng, Plan(
        faults=faults or (half if seed < FEW_FROM else draw_few(rng, FAULTS)),
        pause_mean=rng.choice(pauses),
        link=LinkProfile(delay_ms_mean=rng.choice((0.5, 3, 15))),
        latency=DiskLatency(write_ms=0.05, sync_ms=rng.choice((0.5, 5, 30))),
        restart_max=rng.choice((0.05, 0.5, 2.0)),
        segment_bytes=rng.choice((2_048, 4_096)),
        producers=1,
        consumers=0,
    )


def make_world(rng, ids, plan, sink, settings):
    loop = FreezingLoop()
    trace, clock = Trace(loop.time, sink=sink), SimClock(loop)
    trace(f"plan {ids} {plan} {settings}")
    network = SimNetwork(loop, rng.child("network"), trace, link=plan.link)
    world = World(loop, rng, trace, network, clock, tuple(map(address_of, ids)))
    return world, Nodes(
        ids, world, clock, rng, latency=plan.latency, restart_max=plan.restart_max, config=_NODE
    )


class Simulation:
    def __init__(self, seed, sink, faults):
        rng, plan = draw_plan("queue nodes", seed, faults, pauses=(0.5, 1.0, 2.0))
        self._plan = plan
        self._settings = draw_settings(rng) | {
            "segment.bytes": str(plan.segment_bytes),
            "retention.ms": rng.choice(("500", "2000")),
        }
        if seed % 3 == 0:
            # Retention stops at the first job that is kept.
            self._settings |= {"queue.keep_done": "3", "queue.keep_failed": "1s"}
        ids = rng.choice(([1], [1, 2, 3]))
        self.world, self._nodes = world, nodes = make_world(rng, ids, plan, sink, self._settings)
        world.sometimes = Sometimes(STATES, RARE)
        self.verdict = Verdict(parse_queue_config(self._settings), world.trace)
        start = partial(WorkerProcess, world, self.verdict)
        self.nemesis = QueueNemesis(plan, world, nodes.processes, start)

    def outcome(self, seed, problems):
        return self.verdict.outcome(seed, problems, self.world.sometimes, self.nemesis.injected)

    async def main(self):
        world, nodes, nemesis = self.world, self._nodes, self.nemesis
        start, within = world.loop.create_task, partial(nodes.within, CALM_S, state=self._standing)
        tasks = [start(nodes.supervise(node_id), name="supervisor") for node_id in nodes.ids]
        await within("creation", nodes.create_topics({QUEUE: 1}, len(nodes.ids), self._settings))
        tasks.append(start(self._watch(), name="watch"))
        nemesis.start_workers()
        sender = Sender(world, self.verdict, self._read_all)
        sending, faults = start(sender.run(), name="sender"), start(nemesis.run(), name="nemesis")
        await asyncio.sleep(PHASE_S)
        faults.cancel()
        nemesis.heal()
        world.producing = False
        await within("stuck: results", sending)
        await within("stuck: jobs", self._all_have_ended())
        workers = [nemesis.steady, *nemesis.workers, *nemesis.stopped]
        for worker in workers:
            worker.stop()
        await within("stuck: workers stop", asyncio.gather(*(each.task for each in workers)))
        self.verdict.check(self._may_be_lost)
        sender.check()
        for process in nodes.processes.values():
            process.crash(power_loss=True)
        await within("stuck: the last load", self._compare())
        for task in tasks:
            task.cancel()
        for process in nodes.processes.values():
            process.crash(power_loss=False)

    def _may_be_lost(self, lease):
        # Stalls after a reset can outlast the grace of a broken stream.
        is_exposed = {"reset", "stall"} <= set(self._plan.faults)
        return is_exposed or lease.session != self.nemesis.steady.session

    def _replicas(self):
        for node_id, process in self._nodes.processes.items():
            for found in self._nodes.partitions(node_id):
                yield process, found

    async def _watch(self):
        """Read each batch when it is committed, before retention or the cleaner takes it."""
        known = set()
        while True:
            for process, found in self._replicas():
                if found not in known:
                    known.add(found)
                    found.listen(partial(self._read, process, found))
                    self._read(process, found)
                self.world.sometimes.counts["retention"] |= found.view.start_offset > 0
                is_cleaned = found.log.cleaning.state.cleaned_at_ms > 0
                self.world.sometimes.counts["log cleaned"] |= is_cleaned
            await asyncio.sleep(0.05)

    def _read_all(self):
        for process, found in self._replicas():
            self._read(process, found)

    def _read(self, process, found):
        verdict, problems, end = self.verdict, self.world.problems, found.high_watermark
        if not process.alive or found not in process.node._partitions.all():
            return
        try:
            while verdict.end_offset < end and not problems:
                read = found.view.read(verdict.end_offset, bytes_max=2**20, limit_offset=end)
                verdict.committed(read.records)
        except (AssertionError, LogdError) as error:
            problems.append(repr(error))

    async def _all_have_ended(self):
        await self._nodes.wait_in_sync(1)
        while self.verdict.twin.unfinished() and not self.world.problems:
            await self.world.client_clock.sleep_ms(100)

    async def _compare(self):
        while not self.world.problems:
            await asyncio.sleep(0.1)
            for process, found in list(self._replicas()):
                with contextlib.suppress(LogdError):
                    queues = process.node.broker.queues
                    await self.verdict.check_kept(await queues.inspect(found))
                    state = (await queues.driver_of(found)).dispatcher().queue.state
                    if state.turn == self.verdict.twin.turn:
                        self.verdict.twin.compare(state)
                        return

    def _standing(self):
        return [f"unfinished: {self.verdict.twin.unfinished()}", *self._nodes.states()]


def run_seed(seed, *, sink=None, faults=()):
    return run(Simulation(seed, sink, faults), seed)


def run(simulation, seed):
    world, loop = simulation.world, simulation.world.loop
    with silenced(), errors_as_problems(world.problems):
        try:
            loop.run(simulation.main(), limit_s=6 * CALM_S)
        except Exception as error:
            world.problems.append("".join(traceback.format_exception(error, limit=-3)))
        problems = [*world.problems[:1], *world.network.failures[:3], *loop.failures[:3]]
        outcome = simulation.outcome(seed, problems)
        loop.thaw_all()
        loop.finish()
        gc.collect()
    return outcome

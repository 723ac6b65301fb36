"""One seed of schedules, flows, cancels and events on real nodes, whose leaders die in moves.

0 s                 all aims are hit
| faults and kills  | heal, ticks go on | no job is left or held | lose power, compare | events
"""

from __future__ import annotations

import asyncio
import contextlib
from functools import partial
from unittest.mock import patch

from logd_wire.errors import LogdError

from logd.queues import decisions, step_sizes
from logd.runtime.messages import forwarder
from logd.runtime.queues import driver
from logd.runtime.queues.coordinator import QueueCoordinator
from tests.sim.coverage import Sometimes
from tests.sim.queues import cluster
from tests.sim.queues.cluster import CALM_S, QueueNemesis, draw_plan, make_world
from tests.sim.queues.flow_apps import QUEUES, Clients, FlowWorker
from tests.sim.queues.flow_kills import AIMS, Killer, Leader
from tests.sim.queues.flow_twin import FLOW_STATES, Drawn, FlowTwin
from tests.sim.queues.model import errors_as_problems
from tests.sim.queues.tick_twin import TICK_STATES
from tests.sim.queues.verdict import Outcome

#: Faults last until the aims are hit, within these times.
PHASE_S = (6.0, 20.0)
#: So many seeds in a row have all aims among them. The one after them has a single node.
SHARES = 5
STATES = (
    *map(str, AIMS),
    *FLOW_STATES,
    *TICK_STATES,
    *("log cleaned", "reader passed by retention"),
)
RARE = ("reader passed by retention",)
_SETTLE_S = 30.0


@contextlib.contextmanager
def _small_limits(rng):
    """Moves take several rounds, checkpoints are frequent, and turns may end inside a flow."""
    split, step_bytes = step_sizes.split, decisions.TURN_BYTES
    with (
        patch.object(step_sizes, "split", lambda step, _: split(step, step_bytes)),
        patch.object(decisions, "TURN_BYTES", rng.choice((step_bytes, step_bytes, 100))),
        patch.object(forwarder, "FORWARDS_MAX", rng.choice((2, forwarder.FORWARDS_MAX))),
        patch.object(driver, "CHECKPOINT_WORK", rng.choice((400, 2_000))),
    ):
        yield


def _preceded(kind, name, note):
    """Pass the arguments of each call of a method to `note` first."""
    method = getattr(kind, name)

    def noted(self, *arguments):
        note(*arguments)
        method(self, *arguments)

    return patch.object(kind, name, noted)


class Simulation:
    def __init__(self, seed, sink, faults):
        rng, plan = draw_plan("flows", seed, faults, pauses=(2.0, 4.0))
        share = seed % (SHARES + 1)
        ids, aims = [1, 2, 3], AIMS[share::SHARES]
        if share == SHARES:
            ids, aims = [1], rng.sample([aim for aim in AIMS if aim.victim == "source"], 8)
        self._is_all_kept = seed % 4 == 0
        common = {"queue": "true", "segment.bytes": str(plan.segment_bytes)}
        if not self._is_all_kept:
            common["retention.ms"] = rng.choice(("500", "2000"))
        self.has_keys = seed % 3 == 2
        if self.has_keys:
            common |= {"queue.fair": "true", "queue.rate_per_key": "5/100ms", "queue.per_key": "2"}
        keep_failed = {"queue.keep_failed": rng.choice(("0", "2", "1s", "100"))}
        self._settings = {
            "left": common | {"queue.keep_done": "0"},
            "right": common | {"queue.keep_done": rng.choice(("0", "3", "100"))} | keep_failed,
        }
        self.world, self._nodes = world, nodes = make_world(rng, ids, plan, sink, self._settings)
        world.sometimes = Sometimes((*STATES, *cluster.STATES))
        self.drawn, self.runs = Drawn(), 0
        #: By topic id and partition number.
        self.twins, self._leaders = {}, {}
        self._killer = Killer(world, aims, nodes.processes, self._leaders, self.twins)
        self._nemesis = QueueNemesis(plan, world, nodes.processes, partial(FlowWorker, world, self))
        self._broken = asyncio.Event()

    def twin_of(self, queue, partition):
        topic = next(each for each in self.world.topics if each.name == queue)
        return self.twins[topic.topic_id, partition]

    @contextlib.contextmanager
    def judging(self):
        """A broken rule ends the seed, and raises nothing in the code that is under test."""
        try:
            yield
        except (AssertionError, LogdError) as error:
            self.world.problems.append(repr(error))
            self._broken.set()

    def outcome(self, seed, problems):
        world, counts = self.world, self.world.sometimes.counts | self.drawn.seen
        jobs = sum(len(twin.jobs) for twin in self.twins.values())
        sizes = jobs, self.runs, self._nemesis.injected + self._killer.kills
        reached = {name: counts[name] for name in STATES}
        return Outcome(seed, world.trace.digest(), problems, reached, world.trace.tail(), *sizes)

    async def main(self):
        world = self.world
        start, nodes = world.loop.create_task, self._nodes
        with (
            _small_limits(world.rng.child("limits")),
            _preceded(QueueCoordinator, "led", self._led),
            _preceded(QueueCoordinator, "_loaded", self._watch),
            errors_as_problems(world.problems, "logd.jobs"),
        ):
            tasks = [start(nodes.supervise(node_id), name="supervisor") for node_id in nodes.ids]
            ends = [start(self._phases(), name="phases"), start(self._broken.wait(), name="broken")]
            done, _ = await asyncio.wait(ends, return_when=asyncio.FIRST_COMPLETED)
            for task in (*tasks, *ends):
                task.cancel()
            for process in nodes.processes.values():
                process.crash(power_loss=False)
            for task in done:
                task.result()

    async def _phases(self):
        world, nodes, nemesis = self.world, self._nodes, self._nemesis
        start, within = world.loop.create_task, partial(nodes.within, state=self._standing)
        for name, settings in self._settings.items():
            creation = nodes.create_topics({name: QUEUES[name]}, len(nodes.ids), settings)
            await within(CALM_S, "creation", creation)
        nemesis.start_workers()
        clients = Clients(world, self)
        read = partial(clients.read_events, may_be_passed=not self._is_all_kept)
        readers = [start(read(name), name="reader") for name in QUEUES]
        calls, faults = start(clients.run(), name="clients"), start(nemesis.run(), name="nemesis")
        await asyncio.sleep(PHASE_S[0])
        while self._killer.aims and world.loop.time() < PHASE_S[1]:
            await asyncio.sleep(0.1)
        faults.cancel()
        self._killer.aims.clear()
        nemesis.heal()
        world.producing = False
        await within(_SETTLE_S, "stuck: ticks", self._ticks_go_on())
        await within(CALM_S, "stuck: calls", calls)
        await within(CALM_S, "stuck: unschedule", clients.unschedule())
        await within(_SETTLE_S, "stuck: jobs", self._all_have_ended(clients))
        for process in nodes.processes.values():
            process.crash(power_loss=True)
        await within(_SETTLE_S, "stuck: the last load", self._compare())
        await within(_SETTLE_S, "stuck: events", self._all_are_read(clients))
        for reader in readers:
            reader.cancel()

    # --- the logs ----------------------------------------------------------------------------

    def _led(self, partition):
        if partition.key not in self.twins:
            self.twins[partition.key] = FlowTwin(partition.topic, self.drawn, self.world.trace)
        led_ms = self.twins[partition.key].ticks.led_ms
        led_ms.setdefault(partition.leader_epoch, self.world.client_clock.wall_ms())

    def _watch(self, partition, dispatcher):
        """Read each batch when it is committed, before retention or the cleaner takes it."""
        key, process = partition.key, self._nodes.processes[partition.state.leader_id]
        leader = self._leaders[key] = Leader(process, process.node, partition, dispatcher)

        def written(*batch):
            if leader.leads:
                self._killer.written(leader, *batch)

        partition.write_listeners.append(written)
        partition.listen(partial(self._read, leader))
        self._read(leader)

    def _read(self, leader):
        partition = leader.partition
        twin, end = self.twins[partition.key], partition.high_watermark
        if not (leader.lives and partition.is_led_here) or self.world.problems:
            return
        with self.judging():
            while twin.end_offset < end:
                read = partition.view.read(twin.end_offset, bytes_max=2**20, limit_offset=end)
                twin.committed(read.records)
        self.world.sometimes.counts["log cleaned"] |= partition.log.cleaning.state.cleaned_at_ms > 0
        self._killer.committed()

    # --- after the faults --------------------------------------------------------------------

    async def _until(self, holds):
        while not holds():
            await asyncio.sleep(0.1)

    def _all_lead(self):
        return sum(each.leads for each in self._leaders.values()) == sum(QUEUES.values())

    async def _ticks_go_on(self):
        await self._nodes.wait_in_sync(sum(QUEUES.values()))
        await self._until(self._all_lead)
        soon_ms = self.world.client_clock.wall_ms() + 1_000
        await self._until(lambda: all(it.ticks.is_past(soon_ms) for it in self.twins.values()))

    def _unfinished(self):
        own = (each for twin in self.twins.values() for each in twin.unfinished())
        return [*own, *self.drawn.unfinished()]

    async def _all_have_ended(self, clients):
        """Only a child that has failed and is kept may hold a parent, so none is held without."""
        await self._until(lambda: not self._unfinished())
        while any(twin.of("held") for twin in self.twins.values()):
            await clients.purge_failed()
            await asyncio.sleep(0.1)
            await self._until(lambda: not self._unfinished())

    async def _compare(self):
        def is_at_rest():
            states = {key: it.dispatcher.queue.state for key, it in self._leaders.items()}
            return all(
                it.turn == self.twins[key].turn and not it.forwards for key, it in states.items()
            )

        await self._until(lambda: self._all_lead() and is_at_rest())
        for key, leader in self._leaders.items():
            self.twins[key].compare(leader.dispatcher.queue.state)

    async def _all_are_read(self, clients):
        while not clients.check_events(is_all_kept=self._is_all_kept):
            await asyncio.sleep(0.5)

    def _standing(self):
        held = [job for twin in self.twins.values() for job in twin.of("held")]
        return [f"unfinished: {self._unfinished()}", f"held: {held}", *self._nodes.states()]


def run_seed(seed, *, sink=None, faults=()):
    return cluster.run(Simulation(seed, sink, faults), seed)

"""One seed of transactions: real nodes and clients, faults, healing, a verdict.

0 s          phase_s        within the timeout and 10 s
| faults ... | heal         | nothing holds a stable end back | the group catches up | verdict
"""

from __future__ import annotations

import asyncio
import gc
from collections.abc import Awaitable, Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from functools import partial
from itertools import islice
from typing import TextIO
from unittest.mock import patch

from logd.runtime.groups import coordinator as groups
from logd.runtime.replicas.partition import Partition
from logd.runtime.transactions import coordinator, hanging
from logd.testing.clock import SimClock
from logd.testing.cluster import address_of
from logd.testing.loop import VirtualLoop
from logd.testing.network import LinkProfile
from logd.testing.rng import SimRng
from logd.testing.trace import Trace
from logd.transactions import Transactions
from tests.sim import keyed
from tests.sim.coverage import Sometimes
from tests.sim.nodes import Nodes
from tests.sim.replicas.operator import Operator
from tests.sim.replicas.simulation import CLEANER
from tests.sim.seeds import FEW_FROM
from tests.sim.silence import silenced
from tests.sim.transactions import clients
from tests.sim.transactions.checker import Checker, parse
from tests.sim.transactions.clients import Reader, Slot
from tests.sim.transactions.faults import Plan, TransactionNemesis, draw_plan
from tests.sim.transactions.older_client import OlderProducer
from tests.sim.transactions.strays import StrayNetwork
from tests.sim.transactions.world import (
    COPIES,
    KEYED,
    LIST,
    PARTITIONS,
    SCRATCH,
    SINGLE,
    Place,
    TransactionWorld,
)

#: Virtual seconds for whatever has no promised bound.
PATIENCE_S = 60.0
#: What is promised: beyond a transaction's timeout, and for a lost marker.
GRACE_S = 10.0
LOST_MARKER_S = 18 * 60.0
#: With a minimum of 1, damage on the last replica in sync would leave a partition to an operator.
CONFIG = {
    **CLEANER,
    "groups.session_timeout_ms_min": "400",
    "topic_defaults.min.insync.replicas": "2",
}

#: Not in every sample of seeds; most are the business of the simulation of replicas.
RARE = frozenset(
    {
        *(
            "all nodes lost power",
            "clean stop",
            "disk full",
            "fsync failed",
            "leadership handed over",
        ),
        *("node cut off", "node drained", "older disk", "one way cut", "reassignment called off"),
        *("replicas reassigned", "slow disk", "stored range damaged"),
        *("outcome unknown", "request 60 s late", "lost marker swept"),
    }
)
STATES = (
    *sorted(RARE),
    *("committed", "aborted", "timed out", "aborted by an operator", "producer fenced"),
    *("request late", "answer late", "answer lost", "batch late", "lost marker repaired"),
    *("coordinator killed", "coordinator moved away and back", "client killed", "client stopped"),
    *("power loss", "process killed", "topic deleted", "trimmed", "compacted"),
    *("copied", "stable offset fetched", "readers held back"),
)


@dataclass(slots=True)
class Outcome:
    """`problems` is empty when the seed passed."""

    seed: int
    digest: str
    problems: list[str]
    counts: dict[str, int]
    transactions: int
    committed: int
    faults: int
    #: The longest wait for the stable end after the faults, beyond the timeout.
    held_s: float
    virtual_s: float
    tail: list[str]

    def __str__(self) -> str:
        return (
            f"seed {self.seed}: {'FAILED' if self.problems else 'ok'}, {self.committed} of "
            f"{self.transactions} transactions committed, {self.faults} faults, stable at the "
            f"timeout {self.held_s:+.1f} s, {self.virtual_s:.0f} virtual s, "
            f"trace {self.digest[:16]}"
        )


class TransactionSimulation:
    """Everything of one seed."""

    def __init__(self, seed: int, plan: Plan, rng: SimRng, sink: TextIO | None) -> None:
        self.seed, self.plan, self.loop = seed, plan, VirtualLoop()
        trace, sometimes = Trace(self.loop.time, sink=sink), Sometimes(STATES, RARE)
        trace(f"plan {plan}")
        self.network = StrayNetwork(
            *(self.loop, rng.child("network"), trace),
            link=plan.link,
            sometimes=sometimes,
            late_s=plan.late_s,
        )
        ids = range(1, plan.nodes + 1)
        self.world = world = TransactionWorld(
            *(self.loop, rng.child("world"), trace, self.network, SimClock(self.loop)),
            bootstrap=tuple(map(address_of, ids)),
            sometimes=sometimes,
            timeout_ms=plan.timeout_ms,
            pause_ms=plan.pause_ms,
            dawdle_chance=plan.dawdle_chance,
            others=plan.others,
        )
        self.nodes = Nodes(
            *(ids, world, world.client_clock, rng),
            latency=plan.latency,
            restart_max=plan.restart_max,
            config=CONFIG,
            may_be_damaged=lambda node_id, it: (node_id, it.id) in self.nemesis.damaged,
        )
        self.writers = [Slot(world, f"w{n}", clients.write) for n in range(plan.producers)]
        self.writers += [Slot(world, f"v{n}", self._write_older) for n in range(plan.older)]
        self.copiers = [Slot(world, f"c{n}", clients.copy) for n in range(plan.consumers)]
        self.problems = world.problems
        self.nemesis: TransactionNemesis | None = None
        self._committed, self._held_s = 0, -plan.timeout_ms / 1000
        self._loses_markers = False
        #: The newest leader epoch of each partition, and the stable end that readers have seen.
        self._seen: dict[Place, tuple[int, int]] = {}

    def _write_older(self, world: TransactionWorld, name: str, _: str, rng: SimRng) -> Awaitable:
        return OlderProducer(self.nodes.processes, world, name, rng).run()

    def run(self) -> Outcome:
        """Run to the end; whatever goes wrong is in the outcome's `problems`."""
        world = self.world
        try:
            with patch.object(hanging._logger, "warning", self._on_repair):
                self.loop.run(self._main(), limit_s=2 * LOST_MARKER_S)
        except Exception as error:
            self.problems.append(f"{type(error).__name__}: {error}")
        self.problems += [*self.network.failures[:8], *self.loop.failures]
        outcome = Outcome(
            *(self.seed, world.trace.digest(), list(self.problems), world.sometimes.counts),
            *(len(world.notes.attempts), self._committed, self.nemesis.injected, self._held_s),
            *(self.loop.time(), world.trace.tail()),
        )
        world.producing = world.consuming = False
        self.loop.run(self._kill_nodes())
        self.loop.finish()
        gc.collect()
        return outcome

    def _on_repair(self, message: str, *arguments: object) -> None:
        """The repair of leftovers would hide the bugs that lose markers."""
        if not self._loses_markers:
            self.problems.append(f"marker-lost: {message % arguments}")

    async def _kill_nodes(self) -> None:
        """On the loop, because a node that ends starts tasks that close its links."""
        for process in self.nodes.processes.values():
            process.crash(power_loss=False)

    async def _main(self) -> None:
        world, plan, start = self.world, self.plan, self.loop.create_task
        self.nemesis = nemesis = TransactionNemesis(
            *(plan, world, self.writers + self.copiers),
            processes=self.nodes.processes,
            operator=Operator(world, world.rng.child("operator"), self.nodes.ids),
        )
        for node_id in self.nodes.ids:
            start(self.nodes.supervise(node_id, nemesis.wait_released), name="supervisor")
        await self.nodes.within(PATIENCE_S, "topics are made", self._create_topics())
        live = Reader(world, "reader", {(LIST, n): 0 for n in range(PARTITIONS[LIST])})
        reading, watching = start(live.run(), name="reader"), start(self._watch(), name="watch")
        for slot in self.writers + self.copiers:
            slot.start()
        if "first_use" not in plan.conditions:
            await self._until(PATIENCE_S, "a transaction begins", lambda: world.notes.attempts)
        self.network.chances = dict.fromkeys(plan.conditions, plan.stray_chance)
        faults = start(nemesis.run(), name="nemesis")
        await asyncio.sleep(plan.phase_s)
        faults.cancel()
        await self._heal()
        await self._let_the_group_end()
        watching.cancel()
        if {"lost_marker", "lost_marker_alone"}.intersection(plan.conditions):
            await self._lose_markers(alone="lost_marker_alone" in plan.conditions)
        reading.cancel()
        await self._judge(live)

    async def _create_topics(self) -> None:
        config = {"segment.bytes": str(self.plan.segment_bytes), "retention.ms": "-1"}
        names = (LIST, COPIES, *(it for it in self.plan.others if it not in (KEYED, SINGLE)))
        count = self.plan.nodes
        await self.nodes.create_topics({it: PARTITIONS[it] for it in names}, count, config)
        if KEYED in self.plan.others:
            await self.nodes.create_topics({KEYED: 1}, count, keyed.CONFIG)
        if SINGLE in self.plan.others:
            await self.nodes.create_topics({SINGLE: PARTITIONS[SINGLE]}, 1, config)

    # --- the stable end ----------------------------------------------------------------------

    def _replicas(self) -> Iterator[tuple[Place, Partition]]:
        for node_id in self.nodes.ids:
            for each in self.nodes.partitions(node_id):
                if each.topic in PARTITIONS and each.topic != SCRATCH:
                    yield (each.topic, each.id.partition), each

    def _leaders(self) -> dict[Place, Partition]:
        """Empty unless every partition has one that knows its end."""
        by_age = sorted(self._replicas(), key=lambda it: it[1].leader_epoch)
        found = {place: it for place, it in by_age if it.led_epoch == it.leader_epoch}
        count = sum(it.partitions for it in self.world.topics if it.name != SCRATCH)
        return found if len(found) == count else {}

    async def _watch(self) -> None:
        world = self.world
        while True:
            await world.client_clock.sleep_ms(self.plan.pause_ms / 8)
            for place, each in self._replicas():
                end = each.readable_end(True)
                if end < 0 or not each.is_led_here:
                    continue
                if end < each.high_watermark:
                    world.sometimes("readers held back")
                if place[0] in (LIST, COPIES):
                    world.notes.stable_ends[place, each.high_watermark, end] = None
                epoch, before = self._seen.get(place, (-1, 0))
                if each.leader_epoch == epoch and end < before:
                    self.problems.append(f"stable-end-back: {place} from {before} to {end}")
                if each.leader_epoch >= epoch:
                    self._seen[place] = (each.leader_epoch, end)

    async def _until(self, limit_s: float, what: str, is_so: Callable[[], object]) -> None:
        async def wait() -> None:
            while not is_so():
                await asyncio.sleep(limit_s / 1000 + 0.02)

        await self.nodes.within(limit_s, what, wait())

    async def _until_stable(self, limit_s: float, ends: dict[Place, int] | None = None) -> None:
        """Up to `ends`; None: to the end of each log, and no offset is pending."""

        def is_stable() -> bool:
            leaders = self._leaders()
            goals = ends or {place: it.view.written_end_offset for place, it in leaders.items()}
            nodes = [each.node for each in self.nodes.processes.values() if each.up]
            is_pending = not ends and any(it.broker.groups.open_transactions() for it in nodes)
            is_read = all(
                it.readable_end(True) >= goals.get(place, 0) for place, it in leaders.items()
            )
            return bool(leaders) and is_read and not is_pending

        await self._until(limit_s, "stable-end-hangs", is_stable)

    async def _heal(self) -> None:
        world, began_s, timeout_s = self.world, self.loop.time(), self.plan.timeout_ms / 1000
        ends = dict.fromkeys(self._seen, 0)
        for place, each in self._replicas():
            ends[place] = max(ends.get(place, 0), each.high_watermark)
        world.producing = False
        self.nemesis.end()
        self.network.heal()
        self.network.link = LinkProfile()
        await self._until_stable(timeout_s + GRACE_S, ends)
        self._held_s = self.loop.time() - began_s - timeout_s
        await self.nodes.within(PATIENCE_S, "late requests arrive", self.network.drained())
        await self._until(
            PATIENCE_S, "writers end", lambda: not any(it.lives for it in self.writers)
        )

    async def _let_the_group_end(self) -> None:
        looked_at = set()

        def has_caught_up() -> bool:
            if not (leaders := self._leaders()):
                return False
            lists = (it for place, it in leaders.items() if place[0] == LIST)
            if any(it.readable_end(True) < it.view.written_end_offset for it in lists):
                return False
            if (end := leaders[COPIES, 0].readable_end(True)) in looked_at:
                return False
            looked_at.add(end)
            checker = self._checker(leaders)
            return checker.inputs <= checker.copies().keys()

        if self.copiers:
            await self._until(
                self.plan.timeout_ms / 500 + 2 * GRACE_S, "counted-never", has_caught_up
            )
        self.world.consuming = False
        for slot in self.copiers:
            slot.kill()
        await self._until_stable(self.plan.timeout_ms / 1000 + GRACE_S)
        if self.copiers:
            self.problems += self._checker(self._leaders()).of_copies()
            self.world.sometimes("copied")

    async def _lose_markers(self, *, alone: bool) -> None:
        """The coordinators take one transaction's markers for written, and all nodes restart."""
        world, rng = self.world, self.world.rng.child("lost")
        world.others, world.timeout_ms, self._loses_markers = (), 60_000, True
        processes = self.nodes.processes.values()
        await self._until(PATIENCE_S, "nodes are up", lambda: all(it.up for it in processes))
        producer = clients.new_producer(world, "lost", "lost", rng)
        await producer.last_transaction()

        async def drop(write, node_id, number, serial, markers):
            *_, lost = world.notes.attempts.values()
            others = [it for it in markers if it.producer_id != lost.identity[0]]
            errors = dict(zip(others, await write(node_id, number, serial, others), strict=True))
            return [errors.get(it) for it in markers]

        with ExitStack() as stack:
            for process in processes:
                target = process.node.broker.transactions
                dropping = partial(drop, target.write_markers)
                stack.enter_context(patch.object(target, "write_markers", dropping))
            await clients.transact(world, producer, "lost", rng, commits=rng.chance(0.7))
            await asyncio.sleep(0.5)
        for process in processes:
            process.crash(power_loss=False)
        await self._until(PATIENCE_S, "nodes are back", self._leaders)
        if not alone:
            *_, lost = world.notes.attempts.values()
            async with producer.transaction() as transaction:
                again = world.attempt("lost", rng)
                again.writes = [
                    it._replace(value=f"{again.name}/{n}/".encode())
                    for n, it in enumerate(lost.writes)
                ]
                for (topic, partition), _, value in again.writes:
                    await producer.send(topic, value, partition=partition)
                again.identity, again.asked_s = tuple(transaction.id), self.loop.time()
        await producer.engine.close()
        await self._until_stable(LOST_MARKER_S if alone else GRACE_S)
        world.sometimes("lost marker swept" if alone else "lost marker repaired")

    # --- the verdict -------------------------------------------------------------------------

    def _checker(self, leaders: dict[Place, Partition]) -> Checker:
        logs = {}
        for place, each in leaders.items():
            if place[0] in (LIST, COPIES):
                data, offset, end = b"", 0, each.high_watermark
                while offset < end:
                    found = each.view.read(offset, bytes_max=1 << 20, limit_offset=end)
                    data, offset = data + found.records, found.next_offset
                logs[place] = parse(data)
        return Checker(self.world.notes, logs)

    async def _judge(self, live: Reader) -> None:
        world = self.world
        await self._until_stable(GRACE_S)
        leaders = self._leaders()
        ends = {place: each.high_watermark for place, each in leaders.items()}
        starts = {
            place: each.view.start_offset
            if place[0] == KEYED
            else world.rng.randint(each.view.start_offset, ends[place])
            for place, each in leaders.items()
        }
        checker, fresh = self._checker(leaders), Reader(world, "fresh", starts)
        self._committed = len(checker.committed)
        for check in (
            Checker.of_logs,
            Checker.of_stable_ends,
            Checker.of_outcomes,
            Checker.of_restarts,
        ):
            self.problems += islice(check(checker), 4)
        self.problems += islice(checker.of_reads(world.notes.reads), 4)
        for reader in (live, fresh):
            await self.nodes.within(PATIENCE_S, "missed-read", reader.read_to(ends))
            self.problems += islice(checker.of_reader(reader.starts, reader.reads), 4)
        for process in self.nodes.processes.values():
            if process.up and process.node._cleaner.passes:
                world.sometimes("compacted")
            if process.up and process.node.broker.transactions.outcomes["timed_out"]:
                world.sometimes("timed out")


@contextmanager
def _sized(plan: Plan) -> Iterator[None]:
    """Fewer epochs and coordinators, and small segments, so that their logs are compacted."""
    with ExitStack() as stack:
        for module in (groups, coordinator):
            config = {**module._TOPIC.config, "segment.bytes": str(4 * plan.segment_bytes)}
            topic = replace(module._TOPIC, partitions=plan.coordinators, config=config)
            stack.enter_context(patch.object(module, "_TOPIC", topic))
        stack.enter_context(patch.object(hanging, "COORDINATOR_PARTITIONS", plan.coordinators))
        defaults = Transactions.__init__.__kwdefaults__
        stack.enter_context(patch.dict(defaults, epoch_last=plan.epoch_last))
        yield


def run_seed(seed: int, *, sink: TextIO | None = None, faults: tuple[str, ...] = ()) -> Outcome:
    """Run one seed from nothing; `faults` takes the place of those drawn."""
    rng = SimRng(f"transactions/{seed}")
    plan = draw_plan(rng.child("plan"), faults, short=seed >= FEW_FROM)
    with silenced(), _sized(plan):
        return TransactionSimulation(seed, plan, rng, sink).run()

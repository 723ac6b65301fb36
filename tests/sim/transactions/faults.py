"""What goes wrong with transactions in one run: with nodes, clients, topics, and calls."""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine, Sequence
from dataclasses import asdict, dataclass

from logd_wire.errors import LogdError

from logd.model.names import GROUP_TOPIC, TRANSACTION_TOPIC
from logd.runtime.groups import coordinator as groups
from logd.runtime.transactions import coordinator as transactions
from logd.testing.clients import MemoryAdmin
from logd.testing.disk import DiskLatency
from logd.testing.process import SimProcess
from logd.testing.rng import SimRng
from logd.transactions.machine import EPOCH_LAST
from tests.sim.replicas import faults as replicas
from tests.sim.seeds import draw_few
from tests.sim.transactions.clients import Slot, copy
from tests.sim.transactions.strays import STRAY_FAULTS
from tests.sim.transactions.world import GROUP, KEYED, SCRATCH, SINGLE, TRIMMED, TransactionWorld

OWN = (
    "kill_coordinator",
    "lose_slow_node",
    "lose_deaf_node",
    "move_coordinator",
    "stall_markers",
    "kill_client",
    "stop_client",
    "twin",
    "cut_client_off",
    "abort",
    "remake_topic",
    "trim",
)
#: These are no acts. `compaction` adds a compacted topic, and `few_epochs` makes 3 the last epoch.
#: `first_use` lets faults begin before the first transaction. `lost_marker` drops the markers of
#: the last transaction, and `lost_marker_alone` leaves their repair to the leaders' sweep.
#: `single_copy` adds a topic with one replica, and with `slow_clients` many transactions time out.
CONDITIONS = (
    *STRAY_FAULTS,
    "compaction",
    "few_epochs",
    "first_use",
    "lost_marker",
    "single_copy",
    "slow_clients",
)
FAULTS = (*replicas.FAULTS, *OWN, *CONDITIONS, "lost_marker_alone")
NEED_THREE = {
    *("isolate", "cut_one_way", "older_disk", "damage", "reassign", "drain", "transfer"),
    *("move_coordinator", "lose_deaf_node", "stall_markers"),
    *("late_markers", "late_additions", "single_copy"),
}
TOPIC_OF = {"compaction": KEYED, "trim": TRIMMED, "remake_topic": SCRATCH, "single_copy": SINGLE}


@dataclass(frozen=True, slots=True)
class Plan(replicas.Plan):
    """`producers` speak V2 and `older` V1; `consumers` are the members that copy."""

    nodes: int
    older: int
    conditions: tuple[str, ...]
    phase_s: float
    timeout_ms: int
    pause_ms: float
    stray_chance: float
    late_s: tuple[float, ...]
    #: Of each internal topic. With few, ids share their coordinator, and a seed costs less.
    coordinators: int

    @property
    def epoch_last(self) -> int:
        return 3 if "few_epochs" in self.conditions else EPOCH_LAST

    @property
    def dawdle_chance(self) -> float:
        return 0.1 if "slow_clients" in self.conditions else 0.005

    @property
    def others(self) -> tuple[str, ...]:
        return tuple(TOPIC_OF[it] for it in (*self.faults, *self.conditions) if it in TOPIC_OF)


def draw_plan(rng: SimRng, only: tuple[str, ...], *, short: bool) -> Plan:
    """Long runs have half of the faults; short ones few kinds, again and again; or `only` these."""
    acts = (*replicas.FAULTS, *OWN)
    drawn = (*draw_few(rng, (*acts, *OWN)), *(it for it in CONDITIONS if rng.chance(0.3)))
    if not short:
        drawn = tuple(it for it in (*acts, *CONDITIONS) if rng.chance(0.5))
    if rng.chance(0.0 if short else 0.02):
        drawn = ("lost_marker_alone", *(it for it in drawn if it not in NEED_THREE))
    if "single_copy" in drawn:
        # These destroy a copy, and count on another one.
        drawn = tuple(it for it in drawn if it not in ("older_disk", "damage"))
    faults = only or drawn
    is_very_late = not short and rng.chance(0.1)
    needs_three = NEED_THREE.intersection(faults) or "lost_marker_alone" not in faults
    older = rng.randint(0, 2)
    figures = asdict(base := replicas.draw_plan(rng, short=short)) | {
        "faults": tuple(it for it in faults if it in acts),
        "link": base.link,
        "latency": base.latency,
        "restart_max": rng.choice((0.05, 0.5)),
        "pause_mean": base.pause_mean * (4 if is_very_late else 1),
        "segment_bytes": rng.choice((1_024, 16_384)),
        "producers": max(rng.randint(0, 1), 2 - older),
        "consumers": rng.choice((0, 0, 1, 2) if short else (1, 2)),
    }
    return Plan(
        **figures,
        nodes=3 if NEED_THREE.intersection(faults) or (needs_three and rng.chance(0.5)) else 1,
        older=older,
        conditions=tuple(it for it in faults if it not in acts),
        phase_s=2.0 if short else 75.0 if is_very_late else 12.0,
        timeout_ms=rng.choice((500, 1_500) if short else (1_000, 5_000)),
        pause_ms=1_000.0 if is_very_late else 60.0 if short else 200.0,
        stray_chance=rng.choice((0.1, 0.3)),
        late_s=(0.02, 0.1, 0.4, *([] if short else [60.0 if is_very_late else 3.0])),
        coordinators=16 if not short and rng.chance(0.2) else rng.randint(1, 2),
    )


class TransactionNemesis(replicas.Nemesis):
    """That of nodes that copy partitions, who also knows coordinators and their clients."""

    def __init__(self, plan: Plan, world: TransactionWorld, slots: Sequence[Slot], **parts) -> None:
        rng = world.rng.child("nemesis")
        super().__init__(
            plan,
            rng=rng,
            trace=world.trace,
            network=world.network,
            clock=world.client_clock,
            sometimes=world.sometimes,
            **parts,
        )
        self._world, self._slots = world, slots
        self._move: asyncio.Task[None] | None = None
        door = world.network.transport("admin"), self._clock, rng.child("admin"), world.bootstrap
        self.admin = MemoryAdmin(*door, request_timeout_ms=1_000)

    def end(self) -> None:
        """Some writers die with the last fault, and nobody takes their ids."""
        for slot in self._slots:
            if slot.life is not copy and self._rng.chance(0.3):
                slot.kill()
        if "kill_coordinator" in self._plan.faults:
            self._kill_coordinator()
        self.heal()

    def _ask(self, state: str, call: Coroutine) -> asyncio.Task[None]:
        """Other faults go on meanwhile."""

        async def ask() -> None:
            try:
                if await call is not False:
                    self._sometimes(state)
            except LogdError as error:
                self._trace(f"not {state}: {error}")

        return self._world.loop.create_task(ask(), name=state)

    def _coordinated(self) -> tuple[str, int]:
        name = self._rng.choice(self._slots).transactional_id
        if self._rng.chance(0.7):
            return TRANSACTION_TOPIC, transactions.partition_of(name)
        return GROUP_TOPIC, groups.partition_of(self._rng.choice((name, GROUP)))

    def _leader(self, place: tuple[str, int]) -> SimProcess:
        """Any node while none leads it."""
        for process in self._processes.values():
            for each in process.node._partitions.all() if process.up else ():
                if each.is_led_here and (each.topic, each.id.partition) == place:
                    return process
        return self._one()

    def _kill_coordinator(self) -> None:
        self._sometimes("coordinator killed")
        self._crash(self._leader(self._coordinated()), power_loss=self._rng.chance(0.5))

    async def _lose_slow_node(self) -> None:
        """Its disk is slow to sync, and then its power is gone."""
        process = self._leader(self._coordinated()) if self._rng.chance(0.5) else self._one()
        process.set_latency(DiskLatency(write_ms=1.0, sync_ms=self._rng.uniform(50, 400)))
        await self._clock.sleep_ms(self._rng.uniform(50, 400))
        self._crash(process, power_loss=True)
        process.set_latency(self._plan.latency)

    async def _lose_deaf_node(self) -> None:
        """Its followers get nothing of what it decides, and then it dies with its clients."""
        process = self._leader(self._coordinated())
        pairs = [(each.name, process.peer_address) for each in self._processes.values()]
        await self._apart(pairs, 300)
        self._crash(process, power_loss=True)
        for slot in self._slots:
            slot.kill()

    def _move_coordinator(self) -> None:
        """Late requests reach it when it is back."""
        if self._move is not None and not self._move.done():
            return
        place = self._coordinated()
        home = self._leader(place).config.node.id
        away = self._rng.choice([each for each in self._processes if each != home])

        async def away_and_back() -> None:
            with self._world.network.holding():
                await self._clock.sleep_ms(self._rng.uniform(100, 400))
                await self.admin.transfer_leader(*place, away)
                await self._clock.sleep_ms(self._rng.uniform(0, 100))
                await self.admin.transfer_leader(*place, home)

        self._move = self._ask("coordinator moved away and back", away_and_back())

    async def _stall_markers(self) -> None:
        """A member dies, and loses its partitions while its offsets are pending."""
        with self._world.network.holding(all_of="late_markers"):
            await self._clock.sleep_ms(self._rng.uniform(50, 200))
            if members := [slot for slot in self._slots if slot.life is copy]:
                self._rng.choice(members).kill()
            await self._clock.sleep_ms(self._rng.uniform(400, 900))

    def _kill_client(self) -> None:
        self._sometimes("client killed")
        self._rng.choice(self._slots).kill()

    def _stop_client(self) -> None:
        self._sometimes("client stopped")
        self._rng.choice(self._slots).stop()

    def _twin(self) -> None:
        self._rng.choice(self._slots).start()

    async def _cut_client_off(self) -> None:
        names = list(self._rng.choice(self._slots).lives)
        pairs = [(name, each.address) for name in names for each in self._processes.values()]
        await self._apart(pairs, 3_000)

    def _abort(self) -> None:
        name = self._rng.choice(self._slots).transactional_id
        self._ask("aborted by an operator", self.admin.abort_transaction(name))

    def _trim(self) -> None:
        self._ask("trimmed", self.admin.delete_records(TRIMMED, {0: -1}))

    def _remake_topic(self) -> None:
        async def remake() -> None:
            try:
                await self.admin.delete_topic(SCRATCH)
            finally:
                await self.admin.create_topic(SCRATCH, partitions=1, exist_ok=True)

        self._ask("topic deleted", remake())

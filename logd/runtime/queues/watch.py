"""The metrics of the queues that this node leads, summed over each queue's partitions."""

from __future__ import annotations

import contextlib
from collections import Counter
from collections.abc import Awaitable, Callable
from dataclasses import asdict
from typing import Final, NamedTuple

from logd_wire.deferred import dataclass
from logd_wire.errors import LogdError

from logd.model.node_config import MetricsSection
from logd.observe import Histogram
from logd.observe.meters import OTHERS
from logd.queues.listing import counts
from logd.queues.queue import Queue
from logd.runtime.ports import Clock, Spawn
from logd.runtime.queues.state_budget import StateBudget
from logd.runtime.replicas.partition import Partition

#: How often the age of the oldest waiting job is read from the log of a queue that changes.
INTERVAL_MS: Final = 5_000
STATES: Final = ("waiting", "leased", "delayed", "failed", "done", "held")


class QueueGauges(NamedTuple):
    """A snapshot of the metrics of a node's queues.

    The mappings are by queue; `OTHERS` stands for those without series of their own.
    """

    #: Jobs in each of `STATES`, `sessions`, `schedules`, `unattended`, `oldest_waiting_ms` and
    #: `state_bytes`.
    levels: dict[str, Counter[str]]
    #: What this node has added to the fields of `Totals`. The queue's own totals would jump
    #: whenever the leadership of one of its partitions moves.
    totals: dict[str, Counter[str]]
    turns: Histogram
    loads: Histogram
    #: Of the `StateBudget`.
    used_bytes: int
    limit_bytes: int | None
    refusals: int


@dataclass(slots=True)
class _Watched:
    """The latest measurements of one loaded partition."""

    partition: Partition
    label: str
    #: The queue's totals when it was loaded.
    inherited: Counter[str]
    oldest_waiting_ms: int = 0
    #: When that was measured; None: the queue has changed since.
    measured_ms: int | None = None
    #: `State.work` at its last change.
    work: int = -1


class QueueWatch:
    """The collector of a node's queue metrics, to which drivers report loads and turns.

    It passes their changes on to `budget`. `exists` says whether a topic does.
    """

    def __init__(
        self,
        metrics: MetricsSection,
        clock: Clock,
        spawn: Spawn,
        *,
        budget: StateBudget,
        exists: Callable[[str], bool],
        oldest_waiting_ms: Callable[[Partition], Awaitable[int]],
    ) -> None:
        self._series_max = metrics.partitions_max if metrics.per_partition else 0
        self._clock = clock
        self._spawn = spawn
        self._budget = budget
        self._exists = exists
        self._oldest_waiting_ms = oldest_waiting_ms
        self._watched: dict[Queue, _Watched] = {}
        #: By label: what happened under leaderships that have ended.
        self._earlier: dict[str, Counter[str]] = {}
        self._changed: dict[Queue, None] = {}
        self._is_running = False
        self.turns = Histogram()
        self._loads = Histogram()

    def loaded(self, partition: Partition, queue: Queue, duration_ns: int) -> None:
        self._loads.observe(duration_ns)
        self._budget.add(partition, queue.state)
        self._forget_deleted()
        has_room = len(self._earlier) - (OTHERS in self._earlier) < self._series_max
        label = partition.topic if has_room or partition.topic in self._earlier else OTHERS
        self._earlier.setdefault(label, Counter())
        self._watched[queue] = _Watched(partition, label, _totals(queue))

    def changed(self, queue: Queue) -> None:
        """Another job may be the oldest that waits."""
        watched = self._watched[queue]
        if queue.state.work == watched.work:
            return
        watched.work, watched.measured_ms = queue.state.work, None
        self._budget.changed(queue.state)
        if not queue.state.waiting:
            watched.oldest_waiting_ms = 0
            return
        self._changed[queue] = None
        if not self._is_running:
            self._is_running = True
            self._spawn(self._measure_ages(), "queue ages")

    def unloaded(self, queue: Queue) -> None:
        watched = self._watched.pop(queue)
        self._budget.remove(queue.state)
        self._changed.pop(queue, None)
        if watched.label in self._earlier:
            self._earlier[watched.label] += _totals(queue) - watched.inherited

    def _forget_deleted(self) -> None:
        for label in [each for each in self._earlier if each != OTHERS and not self._exists(each)]:
            del self._earlier[label]

    def gauges(self) -> QueueGauges:
        """As of now, without a file being touched."""
        self._forget_deleted()
        levels: dict[str, Counter[str]] = {}
        totals = {label: earlier.copy() for label, earlier in self._earlier.items()}
        for queue, watched in self._watched.items():
            if watched.label not in totals:
                continue
            totals[watched.label] += _totals(queue) - watched.inherited
            now, level = counts(queue), levels.setdefault(watched.label, Counter())
            level.update({key: getattr(now, key) for key in (*STATES, "sessions", "schedules")})
            level["unattended"] += 0 if now.sessions else now.waiting
            level["state_bytes"] += self._budget.measure(queue.state)
            age_ms = watched.oldest_waiting_ms if now.waiting else 0
            if now.waiting and watched.measured_ms is not None:
                age_ms += self._clock.monotonic_ms() - watched.measured_ms
            level["oldest_waiting_ms"] = max(level["oldest_waiting_ms"], age_ms)
        memory = self._budget.used_bytes, self._budget.limit_bytes, self._budget.refusals
        return QueueGauges(levels, totals, self.turns.copy(), self._loads.copy(), *memory)

    async def _measure_ages(self) -> None:
        while self._changed:
            changed, self._changed = self._changed, {}
            for queue in changed:
                await self._measure_age(queue)
            await self._clock.sleep_ms(INTERVAL_MS)
        self._is_running = False

    async def _measure_age(self, queue: Queue) -> None:
        if watched := self._watched.get(queue):
            with contextlib.suppress(LogdError):
                watched.oldest_waiting_ms = await self._oldest_waiting_ms(watched.partition)
                if queue not in self._changed:
                    watched.measured_ms = self._clock.monotonic_ms()


def _totals(queue: Queue) -> Counter[str]:
    return Counter(asdict(queue.state.totals) | {"dropped_letters": queue.dropped_letters})

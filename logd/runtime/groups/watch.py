"""How far the groups of this node are behind, measured now and then for the metrics."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from itertools import islice, repeat
from typing import Final

from logd.groups import GroupListing, Groups
from logd.metadata import ClusterImage
from logd.model.node_config import MetricsSection
from logd.runtime.groups.driver import GroupDriver
from logd.runtime.groups.lag import Lag, Position, lags, positions, queries
from logd.runtime.pacing import Pacer, Pausing, paced
from logd.runtime.ports import Clock
from logd.runtime.records.log_bounds import LogBounds
from logd.runtime.steady_clock import SteadyClock

#: How often leaders are asked.
INTERVAL_MS: Final = 10_000


@dataclass(frozen=True, slots=True)
class LagGauges:
    """One partition of one group; -1: unknown."""

    group_id: str
    topic: str
    partition: int
    records: int
    lag_ms: int


@dataclass(frozen=True, slots=True)
class GroupGauges:
    """Groups that this node coordinates. `members` by group and `lags` are a part where there are
    many. `coordinated`: partitions of the groups' topic that are led here; of those `loading` are
    not answered for yet."""

    count: int = 0
    coordinated: int = 0
    loading: int = 0
    members: tuple[tuple[str, int], ...] = ()
    lags: tuple[LagGauges, ...] = ()


class GroupWatch:
    """`gauges` says how things stand; lags are as old as the last round."""

    def __init__(
        self,
        drivers: Mapping[tuple[str, int], GroupDriver],
        *,
        metrics: MetricsSection,
        bounds: LogBounds,
        image: Callable[[], ClusterImage],
        clock: Clock,
        steady: SteadyClock,
    ) -> None:
        self._drivers = drivers
        self._series_max = metrics.partitions_max if metrics.per_partition else 0
        self._bounds = bounds
        self._image = image
        self._clock = clock
        self._steady = steady
        self._lags: tuple[LagGauges, ...] = ()

    def _machines(self) -> list[Groups]:
        loaded = (driver.machine for driver in list(self._drivers.values()))
        return [machine for machine in loaded if machine is not None]

    def gauges(self) -> Pausing[GroupGauges]:
        """As of now, without a file being touched."""
        machines = self._machines()
        coordinated = len(self._drivers)
        listed: list[GroupListing] = []
        for machine in machines:
            listed += machine.listing()
            yield
        return GroupGauges(
            count=len(listed),
            coordinated=coordinated,
            loading=coordinated - len(machines),
            members=tuple(
                (each.group_id, each.members) for each in islice(listed, self._series_max)
            ),
            lags=self._lags,
        )

    async def run(self) -> None:
        """Measure, again and again."""
        while True:
            await self._clock.sleep_ms(INTERVAL_MS)
            if self._series_max and (self._drivers or self._lags):
                await self.look()

    async def look(self) -> None:
        """One round: as many partitions as have series, asked of their leaders all at once."""
        found: list[tuple[str, Position]] = []
        pacer = Pacer(self._clock)
        listed = ((machine, each) for machine in self._machines() for each in machine.listing())
        for machine, each in listed:
            if (room := self._series_max - len(found)) <= 0:
                break
            of_group = await paced(self._clock, positions(machine, each.group_id))
            found += zip(repeat(each.group_id), of_group[:room])
            await pacer.count(1 + len(of_group))
        answers = await self._bounds.of(queries(position for _, position in found))
        measured = lags((position for _, position in found), answers, self._steady.wall_ms())
        topics = self._image().topics
        # Of topics deleted meanwhile there is nothing to say; without a name they would look alike.
        self._lags = tuple(
            _gauges(group_id, topics[lag.position.partition.topic_id].name, lag)
            for (group_id, _), lag in zip(found, measured, strict=True)
            if lag.position.partition.topic_id in topics
        )


def _gauges(group_id: str, topic: str, lag: Lag) -> LagGauges:
    return LagGauges(group_id, topic, lag.position.partition.partition, lag.records, lag.lag_ms)

"""How far the groups of this node are behind, measured now and then for the metrics."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import chain, islice
from typing import Final

from logd.groups import GroupListing, Groups
from logd.metadata import ClusterImage
from logd.model.node_config import MetricsSection
from logd.observe.meters import OTHERS
from logd.runtime.groups.driver import GroupDriver
from logd.runtime.groups.lag_round import LagRound, LagTables
from logd.runtime.groups.lag_table import LagTable, at_least
from logd.runtime.groups.losses import Losses
from logd.runtime.pacing import ITEMS_AT_ONCE, Pacer, Pausing
from logd.runtime.ports import Clock
from logd.runtime.readers.log_bounds import LogBounds
from logd.runtime.steady_clock import SteadyClock

#: How often leaders are asked.
INTERVAL_MS: Final = 10_000
#: A long round is followed by a pause of so many times its length, up to a limit.
_REST_FACTOR: Final = 20
_INTERVAL_MS_MAX: Final = 120_000


@dataclass(frozen=True, slots=True)
class LagGauges:
    """One partition of one group, or a summary of several; -1: unknown.

    A summary has `OTHERS` in the labels that its parts do not share.
    """

    group_id: str
    topic: str
    partition: str
    records: int
    lag_ms: int
    lost: int


@dataclass(frozen=True, slots=True)
class GroupGauges:
    """Groups that this node coordinates. `members` by group is a part where there are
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
        losses: Losses,
        metrics: MetricsSection,
        bounds: LogBounds,
        image: Callable[[], ClusterImage],
        clock: Clock,
        steady: SteadyClock,
    ) -> None:
        self._drivers = drivers
        self._series_max = metrics.partitions_max if metrics.per_partition else 0
        self._losses = losses
        self._bounds = bounds
        self._image = image
        self._clock = clock
        self._steady = steady
        self._tables: LagTables = {}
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
        rest_ms = 0
        while True:
            await self._clock.sleep_ms(min(max(INTERVAL_MS, rest_ms), _INTERVAL_MS_MAX))
            self._losses.forget_old()
            if self._drivers or self._lags:
                began_ms = self._clock.monotonic_ms()
                await self.look()
                rest_ms = _REST_FACTOR * (self._clock.monotonic_ms() - began_ms)

    async def look(self) -> None:
        """One round. It covers every group, because an alert must see those without series."""
        groups: dict[str, tuple[Groups, GroupListing]] = {}
        pacer = Pacer(self._clock)
        for machine in self._machines():
            async for each in pacer.each(machine.listing()):
                groups[each.group_id] = machine, each
        measuring = LagRound(self._bounds, self._losses, self._image, self._clock)
        self._tables = await measuring.run(groups, self._tables)
        self._lags = await self._within_cap([each for _, each in groups.values()], self._tables)

    async def _within_cap(
        self, listed: Sequence[GroupListing], tables: LagTables
    ) -> tuple[LagGauges, ...]:
        """Series by partition while there is room, then one for each group, then one for the rest.

        Groups that are behind come first, and among equals those with members.
        """
        pacer = Pacer(self._clock)
        ranks: list[list[LagGauges]] = [[], [], [], []]
        wall_ms = self._steady.wall_ms()
        async for each in pacer.each(listed):
            if (table := tables[each.group_id]).partitions:
                whole = LagGauges(each.group_id, OTHERS, OTHERS, *table.total(wall_ms))
                is_behind = whole.records > 0 or whole.lost > 0
                ranks[(0 if is_behind else 2) + (not each.members)].append(whole)
                await pacer.count(len(table.partitions) // ITEMS_AT_ONCE)
        detailed: list[LagGauges] = []
        summaries: list[LagGauges] = []
        async for whole in pacer.each(chain(*ranks)):
            table = tables[whole.group_id]
            if len(detailed) + len(table.partitions) <= self._series_max:
                detailed += self._series(whole.group_id, table, wall_ms)
            else:
                summaries.append(whole)
        if rest := summaries[self._series_max :]:
            summaries[self._series_max :] = [_summary(OTHERS, rest)]
        return (*detailed, *summaries)

    def _series(self, group_id: str, table: LagTable, wall_ms: int) -> Iterator[LagGauges]:
        topics = self._image().topics
        for row, (topic_id, number) in enumerate(table.partitions):
            # Topics that were deleted meanwhile have no name, so their series would look alike.
            if topic := topics.get(topic_id):
                yield LagGauges(group_id, topic.name, str(number), *table.row(row, wall_ms))


def _summary(group_id: str, parts: Sequence[LagGauges]) -> LagGauges:
    counts, ages_ms = [each.records for each in parts], [each.lag_ms for each in parts]
    records = at_least(sum(each for each in counts if each > 0), is_whole=-1 not in counts)
    lag_ms = at_least(max(ages_ms), is_whole=-1 not in ages_ms)
    return LagGauges(group_id, OTHERS, OTHERS, records, lag_ms, sum(each.lost for each in parts))

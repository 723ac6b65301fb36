"""The health of a consumer, in `run` or in a loop of the application."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Hashable, Iterable, Iterator
from typing import TYPE_CHECKING, Final
from weakref import WeakKeyDictionary

from logd_client._core.consumer.group_member import MemberPhase
from logd_client._engine.consumer.engine import ConsumerEngine
from logd_client._engine.consumer.status import status_of
from logd_client._health.probe import Probe
from logd_client._runtime import Lifecycle

if TYPE_CHECKING:
    from logd_client._health.endpoints import Reason
    from logd_client._health.metrics import Sample

#: The default of `rebalance_timeout_ms`, for a consumer without a group.
_LIMIT_SECONDS: Final = 60.0
#: How often each consumer had been read when its last `run` ended.
_reads_in_runs: Final[WeakKeyDictionary[ConsumerEngine, int]] = WeakKeyDictionary()


def is_read(engine: ConsumerEngine) -> bool:
    """Whether the application has read from the consumer, apart from runs that have ended."""
    return engine.fetcher.state.reads > _reads_in_runs.get(engine, 0)


class ConsumerProbe(Probe):
    """The probe of a consumer that the application reads by itself."""

    def __init__(self, engine: ConsumerEngine) -> None:
        group = engine.config.group
        name = ",".join(engine.config.topics) if group is None else group.group_id
        super().__init__("consumer", name, engine.cluster)
        self.engine = engine
        self._limit_s = _LIMIT_SECONDS if group is None else group.rebalance_timeout_ms / 1000

    def calls(self) -> dict[Hashable, float]:
        """Only a group's member owes progress, because it keeps its partitions from others."""
        group, readers = self.engine.group, self.engine.fetcher.state.readers.copy()
        if group is None or not group.subscribed:
            return {}
        paused = {tp for tp, reader in readers.items() if reader.paused}
        at_hand = tuple(it for it in self.engine.reading.at_hand() if it.tp not in paused)
        return {at_hand: self._limit_s} if at_hand else {}

    def loop_limit_s(self) -> float:
        return self._limit_s

    def why_not_ready(self) -> Reason | None:
        group = self.engine.group
        if group is not None and group.subscribed and group.member.phase is not MemberPhase.STABLE:
            return "not_in_group", "is not a member of its group"
        for tp, reader in self.engine.fetcher.state.readers.copy().items():
            if not (reader.is_served or reader.paused or reader.hold or reader.has_data):
                return "partition_unavailable", f"cannot read {tp.topic}[{tp.partition}]"
        return None

    def samples(self) -> Iterator[Sample]:
        status = status_of(self.engine)
        for (topic, number), partition in status.partitions.items():
            labels = {"group": status.group_id or "", "topic": topic, "partition": str(number)}
            if partition.position is not None:
                yield "logd_consumer_position", labels, partition.position
            if partition.lag is not None:
                yield "logd_consumer_lag_records", labels, partition.lag


class RunProbe(ConsumerProbe):
    """The probe of one `Consumer.run`, which keeps its attributes up to date."""

    def __init__(
        self, life: Lifecycle[ConsumerEngine], loop: asyncio.AbstractEventLoop | None
    ) -> None:
        super().__init__(life.use())
        self._life, self.loop = life, loop
        self.has_started = self.is_stopping = False
        self.time_limit_s: float | None = None
        self.handler_calls: Callable[[], Iterable[Hashable]] = tuple
        self.is_breaker_open: Callable[[], bool] = lambda: False

    def is_death(self, error: BaseException) -> bool:
        """`close` is one of the ways to end a run."""
        return super().is_death(error) and not self._life.closed

    def ended(self) -> None:
        super().ended()
        _reads_in_runs[self.engine] = self.engine.fetcher.state.reads

    def calls(self) -> dict[Hashable, float]:
        calls = dict.fromkeys(self.handler_calls(), self.time_limit_s or self._limit_s)
        if (told := self.engine.fetcher.state.announcing) is not None:
            calls[told.news, told.partitions] = self._limit_s
        return calls

    def loop_limit_s(self) -> float:
        return max(self._limit_s, self.time_limit_s or 0)

    def why_not_ready(self) -> Reason | None:
        if self.is_stopping:
            return "stopping", "is stopping"
        return super().why_not_ready() if self.has_started else ("starting", "is starting")

    def samples(self) -> Iterator[Sample]:
        yield "logd_client_open_breakers", self.labels, self.is_breaker_open()
        yield from super().samples()

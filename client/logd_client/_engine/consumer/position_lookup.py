"""Finds where to begin a partition without a position: at the group's offset, or at its reset."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Iterable, Sequence

from logd_wire.errors import BootstrapError, LogdError, RebalanceError

from logd_client._core.consumer.finished_ahead import Committed
from logd_client._core.consumer.partition_reader import PartitionReader, Reset
from logd_client._core.consumer.subscriptions import Subscriptions, no_offset
from logd_client._engine.cluster import Cluster
from logd_client._engine.consumer.group import GroupSession
from logd_client._engine.coordinator import passes
from logd_client._engine.offsets import OffsetResult, Spec, list_offsets
from logd_client._engine.ports import Clock
from logd_client._engine.tasks import is_idle
from logd_client.values import TopicPartition

logger = logging.getLogger("logd.client.consumer")

RESET_SPECS = {Reset.EARLIEST: Spec.earliest(), Reset.LATEST: Spec.latest()}


class PositionLookup:
    """The pending lookups of one consumer, of which one task does all that wait.

    It runs on the engine's loop. `pump` has the engine do all that is due.
    """

    def __init__(
        self,
        cluster: Cluster,
        clock: Clock,
        subscriptions: Subscriptions,
        group: GroupSession | None,
        pump: Callable[[], None],
        *,
        read_committed: bool,
    ) -> None:
        self._cluster = cluster
        self._clock = clock
        self._subscriptions = subscriptions
        self._group = group
        self._pump = pump
        self._read_committed = read_committed
        self._loop = asyncio.get_running_loop()
        self._lookups: list[tuple[PartitionReader, int, Reset]] = []
        #: The latest task; the engine cancels it when it closes.
        self.task: asyncio.Task[None] | None = None

    def add(self, lookups: Iterable[tuple[PartitionReader, int, Reset]]) -> None:
        """Begin these lookups and those that wait, unless others are under way."""
        self._lookups += lookups
        if self._lookups and is_idle(self.task):
            self.task = self._loop.create_task(
                self._look_up_positions(), name="logd-client positions"
            )

    async def _look_up_positions(self) -> None:
        lookups, self._lookups = self._lookups, []
        committed, failures = await self._committed([reader for reader, _, _ in lookups])
        questions = {
            reader.tp: RESET_SPECS[reset]
            for reader, _, reset in lookups
            if reader.tp not in committed and reader.tp not in failures and reset in RESET_SPECS
        }
        answers: dict[TopicPartition, OffsetResult] = {**failures}
        if questions:
            answers |= await list_offsets(
                self._cluster,
                questions,
                timeout_ms=self._cluster.config.request_timeout_ms,
                read_committed=self._read_committed,
            )
        for reader, generation, _ in lookups:
            kept = committed.get(reader.tp)
            answer = answers.get(reader.tp) or no_offset(reader)
            if isinstance(answer, BootstrapError) and not self._cluster.metadata.cluster_id:
                self._subscriptions.fail(answer)
            if kept is not None:
                self._subscriptions.on_position(reader, generation, kept.offset, kept)
            elif isinstance(answer, LogdError):
                now_ms = self._clock.monotonic_ms()
                self._subscriptions.on_lookup_failed(reader, generation, answer, now_ms)
            else:
                self._subscriptions.on_position(reader, generation, answer.offset)
                if self._group is not None:
                    # Whoever takes the partition over goes on from here, whatever the end is then.
                    self._group.auto_commit.soon()
        self._loop.call_soon(self._pump)

    async def _committed(
        self, readers: Sequence[PartitionReader]
    ) -> tuple[dict[TopicPartition, Committed], dict[TopicPartition, OffsetResult]]:
        """What the group has committed of these, and why that is not known."""
        if self._group is None:
            return {}, {}
        tps = [reader.tp for reader in readers if not reader.resets]
        try:
            found, missing = await self._group.offsets.look_up(tps)
            # What has to be known may not be guessed: it would be read from its reset.
            return found, {**missing}
        except LogdError as error:
            # Who is no member any more, or in another epoch by now, hears of that otherwise.
            error.retriable = passes(error) or isinstance(error, RebalanceError)
            return {}, dict.fromkeys(tps, error)

"""Asks retention and the cleaner what they would delete from a partition under other settings."""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial

from logd_wire.errors import LogdError

from logd.model.node_config import NodeConfig
from logd.model.previews import Deletions
from logd.model.topic_config import TopicConfig
from logd.runtime.ports import Ports
from logd.runtime.replicas.partition import Partition
from logd.runtime.retention.housekeeping import log_config_of
from logd.runtime.steady_clock import SteadyClock
from logd.storage import CleaningError, Moment
from logd.storage.cleaner.census import Census


@dataclass(frozen=True, slots=True)
class LogPreviews:
    """The previews of the partitions that this node leads."""

    config: NodeConfig
    steady: SteadyClock
    ports: Ports

    async def of(self, partition: Partition, after: TopicConfig, count_ms: int) -> Deletions:
        """Compaction's part takes about `count_ms` at most. Raises LogdError."""
        try:
            return await self._of(partition, after, count_ms)
        except (OSError, CleaningError) as error:
            raise LogdError(f"{partition.name} cannot be read: {error}") from error

    async def _of(self, partition: Partition, after: TopicConfig, count_ms: int) -> Deletions:
        before, now = partition.config, self.steady.check()
        # The next check may be a whole interval away, and a brake only postpones it.
        check = now._replace(
            now_ms=now.now_ms + self.config.log.retention_check_interval_ms, brake=""
        )
        start, end = partition.start_offset, partition.high_watermark
        unchanged, _ = await self._kept_from(partition, before, check)
        kept_from, due_ms = await self._kept_from(partition, after, check)
        found = Deletions(
            partition.topic,
            partition.id.partition,
            start_offset=start,
            end_offset=end,
            kept_from=min(max(kept_from, start), end),
            kept_from_unchanged=min(max(unchanged, start), end),
            next_in_ms=-1 if due_ms is None else max(due_ms - now.now_ms, 0),
        )
        is_sooner = after.min_compaction_lag_ms < before.min_compaction_lag_ms
        if after.compacts and (is_sooner or not before.compacts):
            return await self._with_compaction(found, partition, count_ms)
        return found

    async def _kept_from(
        self, partition: Partition, topic: TopicConfig, moment: Moment
    ) -> tuple[int, int | None]:
        """The start after a check at `moment`, and when age moves it next, if that is known."""
        config, start = log_config_of(topic, self.config), partition.log.start_offset
        tier = partition.tier if topic.tier is not None else None
        if tier is not None:
            start, config = await tier.apply_retention(config, moment)
        look = partial(partition.log.retention.preview, config, moment)
        status = await self.ports.disk.read(look)
        return max([start, *(each.next_offset for each in status.deletable)]), status.due_ms

    async def _with_compaction(
        self, found: Deletions, partition: Partition, count_ms: int
    ) -> Deletions:
        log, clock, read = partition.log, self.ports.clock, self.ports.disk.read
        start, begun_ms = max(found.kept_from, log.start_offset), clock.monotonic_ms()
        end = max(log.stable_end(found.end_offset) or 0, start)
        census = await read(partial(Census, self.ports.files, log.view, range(start, end)))
        while await read(census.map_some) and clock.monotonic_ms() < begun_ms + count_ms // 2:
            pass
        while await read(census.judge_some) and clock.monotonic_ms() < begun_ms + count_ms:
            pass
        return found._replace(
            keyless_records=census.keyless,
            replaced_records=census.replaced,
            uncounted_offsets=found.end_offset - found.kept_from - (census.judged_end - start),
        )

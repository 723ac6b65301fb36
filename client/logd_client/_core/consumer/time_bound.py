"""Keeps a read within the offsets and timestamps of a replay. No clock, no I/O."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Mapping, Sequence
from operator import attrgetter
from typing import Any

from logd_wire.time_range import TimeRange

from logd_client._core.consumer.end_bound import EndBound, Extent
from logd_client._core.consumer.fetcher import Fetcher, Taken
from logd_client._core.consumer.partition_reader import PartitionReader
from logd_client.values import Record, TopicPartition


class TimeBound(EndBound):
    """An `EndBound` that also leaves out records of other times, and the offsets that hold none."""

    def __init__(
        self,
        fetcher: Fetcher,
        extents: Mapping[TopicPartition, Extent],
        topic_id_of: Callable[[TopicPartition], bytes],
        times: TimeRange,
    ) -> None:
        super().__init__(fetcher.state, extents, fetcher.new_outlet(), topic_id_of)
        self._fetcher = fetcher
        self._times = times
        #: The offsets that may hold its records, in order. The last range ends the extent.
        self.parts: dict[TopicPartition, Sequence[range]] = {}

    def take_batch(self, max_records: int) -> Taken | None:
        """As `Fetcher.take_batch`. It is None too if the next records were all of other times."""
        with self._fetcher.lock:
            self.unpark_moved()
            in_hand = set(self._state.in_hand)
        found = self._fetcher.take_batch(max_records, self)
        if found is None or found[2] is not None:
            return found
        reader, records, _ = found
        if wanted := self._wanted(reader, records):
            return reader, wanted, None
        if reader not in in_hand:
            with self._fetcher.lock:
                self._state.finish([reader])
        return None

    def _wanted(
        self, reader: PartitionReader, records: list[Record[Any, Any]]
    ) -> list[Record[Any, Any]]:
        """Those of its times. `reader`, which has just handed them out, skips a gap behind them."""
        with self._fetcher.lock:
            parts, position = self.parts[reader.tp], reader.position
            if position is not None and position < parts[-1].stop:
                part = parts[bisect_right(parts, position, key=attrgetter("stop"))]
                # Skipping drops what is prefetched, so a gap that is fetched already is read.
                if part.start > reader.fetch_offset or not part:
                    self._move(reader, part.start)
        since_ms, until_ms = self._times
        return [each for each in records if since_ms <= each.timestamp_ms < until_ms]

    def _move(self, reader: PartitionReader, offset: int | None) -> None:
        """Fetch from there. Unlike a seek, it leaves the records in hand valid."""
        self._state.abandon(reader)
        reader.move_to(offset)
        self._state.attend(reader)

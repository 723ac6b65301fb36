"""Counts what compaction would remove from a log, by the cleaner's own rules. It writes nothing."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from logd_wire import iter_headers, iter_keys
from logd_wire.limits import MIB

from logd.storage.cleaner.plan import CleaningPlan, Source
from logd.storage.cleaner.rewrite import Rewriter
from logd.storage.files import Files
from logd.storage.reader import LogView
from logd.storage.walk import Found

_READ_BYTES: Final = MIB // 4
#: The census runs in the node's process, where the cleaner's map has no budget.
_MAP_BYTES: Final = 16 * MIB
#: More than the map needs for one key.
_KEY_BYTES: Final = 512


class Census(Rewriter):
    """A pass over `offsets`, also those of the active segment. Any thread, one at a time.

    Call `map_some` as long as there is time, and then `judge_some`. Both return whether work is
    left, and raise CleaningError and LogdError.
    """

    def __init__(self, files: Files, view: LogView, offsets: range) -> None:
        start, end = offsets.start, offsets.stop
        plan = CleaningPlan(
            directory="",
            identity=0,
            tag="",
            generation=0,
            start_offset=start,
            first_dirty=start,
            end_offset=end,
            sources=(),
            epochs=(),
            epoch_starts=(),
            kept_batches=(),
            now_ms=0,
            stamp_ms=0,
            tombstones_braked=True,
            tombstones_kept_from=0,
            horizon_floor_ms=0,
            delete_retention_ms=0,
            segment_bytes=0,
            index_interval=0,
            map_bytes=min(_MAP_BYTES, _READ_BYTES + _KEY_BYTES * len(offsets)),
            aborted=[number for each in view.aborted(start, end) for number in each],
        )
        super().__init__(files, plan, lambda _size: None)
        self._view = view
        self._read_end = self._keys_end = start
        #: The counts cover the offsets below it, and what replaces them below `mapped_end`.
        self.judged_end = start
        self.keyless = self.replaced = 0

    def map_some(self) -> bool:
        if self._keys_end < self.mapped_end:
            for _ in self.map_keys(Source(self._keys_end, self.mapped_end, 0, -1, -1)):
                pass
            self._keys_end = self._read_end
        return self._keys_end < self.mapped_end

    def judge_some(self) -> bool:
        self.mapped_end = end = min(self.mapped_end, self._keys_end)
        if self.judged_end < end:
            for found in self._batches(Source(self.judged_end, end, 0, -1, -1)):
                self._count(found)
            self.judged_end = min(self._read_end, end)
        return self.judged_end < end

    def _count(self, found: Found) -> None:
        header = found.header
        if header.is_control or not header.records_count or self._is_aborted(header):
            return
        verdicts = self._judge(found).verdicts
        if not all(verdicts):
            records = iter_keys(found.buffer, found.at, verify=False)
            for keeps, (offset, key, _) in zip(verdicts, records, strict=True):
                if not keeps and offset >= self._plan.start_offset:
                    self.keyless += key is None
                    self.replaced += key is not None

    def _batches(self, source: Source) -> Iterator[Found]:
        """One read's worth."""
        limit = self._plan.end_offset
        read = self._view.read(source.base_offset, bytes_max=_READ_BYTES, limit_offset=limit)
        batches, self._read_end = bytes(read.records), read.next_offset
        for position, header in iter_headers(batches):
            yield Found(position, header, batches, position)

"""Applies the rules of `retention` to one log, without deleting anything."""

from __future__ import annotations

import math
from typing import Final, Protocol

from logd.storage.cleaner.control import CleaningControl
from logd.storage.config import LogConfig
from logd.storage.deletion import Deletion
from logd.storage.log_context import LogContext
from logd.storage.retention import (
    Bounds,
    DeletedSegment,
    Moment,
    RetentionStatus,
    expired,
    may_have_expired,
    retention_status,
)
from logd.storage.segment_list import SegmentList
from logd.storage.writing import roll_is_due

#: Segments that expire in one step of the writer, which may have to read the digest of each.
EXPIRED_MAX: Final = 256


class RetainedLog(Protocol):
    """What retention reads of a log, besides its segments."""

    start_offset: int
    written_end: int
    cleaning: CleaningControl

    @property
    def config(self) -> LogConfig: ...

    @property
    def failed(self) -> bool: ...


class RetentionCheck:
    """Says what retention would delete from one log; `PartitionLog.enforce_retention` deletes it.

    Any thread may ask, and an answer holds for that moment only. No segment that reaches past
    `limit_offset`, the high watermark, expires.
    """

    __slots__ = ("_context", "_log", "_segments", "deletion")

    def __init__(
        self, context: LogContext, segments: SegmentList, deletion: Deletion, log: RetainedLog
    ) -> None:
        self._context = context
        self._segments = segments
        self.deletion = deletion
        self._log = log

    def is_due(self, moment: Moment, limit_offset: int) -> bool:
        """Whether `maybe_roll`, `enforce_retention` or `unlink_deleted` may find work. No I/O."""
        segments, config = self._segments, self._log.config
        return not self._log.failed and (
            roll_is_due(segments.active, config, moment.now_ms)
            or self.deletion.is_due(moment.now_ms)
            or may_have_expired(segments.all, config, self._bounds(limit_offset), moment)
        )

    def may_expire(self, moment: Moment, limit_offset: int) -> bool:
        """Whether retention may find work if a queue needs nothing. No I/O."""
        bounds = self._bounds(limit_offset)._replace(needed_from=math.inf)
        return may_have_expired(self._segments.all, self._log.config, bounds, moment)

    def may_expire_under(self, config: LogConfig, moment: Moment, limit_offset: int) -> bool:
        """Whether `expired` may find work under other settings than the log's. No I/O."""
        return may_have_expired(self._segments.all, config, self._bounds(limit_offset), moment)

    def expired(
        self, moment: Moment, limit_offset: int, config: LogConfig | None = None
    ) -> list[DeletedSegment]:
        """The oldest segments that may go in one step. OSError: a segment cannot be looked at."""
        segments, bounds = self._segments.all[: EXPIRED_MAX + 1], self._bounds(limit_offset)
        if len(segments) > EXPIRED_MAX:
            bounds = bounds._replace(needed_from=min(bounds.needed_from, segments[-1].base_offset))
        return expired(self._context, segments, config or self._log.config, bounds, moment)

    def status(self, moment: Moment, limit_offset: int) -> RetentionStatus:
        """What may go, and when the next segment may. Raises as `expired`."""
        segments, bounds = self._segments.all, self._bounds(limit_offset)
        return retention_status(self._context, segments, self._log.config, bounds, moment)

    def preview(self, config: LogConfig, moment: Moment) -> RetentionStatus:
        """As `status` under other settings, once all is committed and a queue needs nothing."""
        segments, bounds = self._segments.all, self._bounds(0)
        bounds = bounds._replace(
            limit_offset=bounds.end_offset,
            needed_from=math.inf,
            is_short_of_space=False,
            compacted_end=self._compacted_end(config),
        )
        return retention_status(self._context, segments, config, bounds, moment)

    @property
    def is_summarized(self) -> bool:
        """Whether `status` knows all that it needs without looking at the disk."""
        if self._log.config.retention_ms >= 0 and self._compacted_end(self._log.config):
            return False
        return all(segment.summarized or not segment.size for segment in self._segments.all)

    @property
    def active_bytes(self) -> int:
        """The size of the segment that is written to."""
        return self._segments.active.size

    def _bounds(self, limit_offset: int) -> Bounds:
        log = self._log
        needed_from = log.cleaning.needed.first if log.config.is_queue else math.inf
        size, is_short = self._segments.size_bytes, log.cleaning.is_short_of_space
        start, merged_end = log.start_offset, self._compacted_end(log.config)
        return Bounds(size, log.written_end, limit_offset, needed_from, is_short, start, merged_end)

    def _compacted_end(self, config: LogConfig) -> float:
        """Merged segments outlast a change of policy. A queue's have expired before their merge."""
        if config.is_queue:
            return 0
        return math.inf if config.compacts else self._log.cleaning.mapped_end

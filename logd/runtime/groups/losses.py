"""The records that retention or a trim removed before a group had read them.

A committed offset below the start of the log shows a loss. A member hides that with its next
commit, so the coordinator remembers the gap for a while. It does so only in memory.
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from dataclasses import replace
from itertools import takewhile
from typing import Final, NamedTuple

from logd.groups import Commit, Groups, Outcomes
from logd.metadata import ClusterImage
from logd.model.ids import TopicPartitionId
from logd.model.names import TRANSACTION_TOPIC_ID
from logd.model.queue_config import is_queue
from logd.runtime.groups.lag import Lag
from logd.runtime.ports import Clock

_logger = logging.getLogger("logd.groups")

REMEMBERED_MS: Final = 3_600_000

_Key = tuple[str, TopicPartitionId]


class _Seen(NamedTuple):
    """A measurement of one committed offset."""

    offset: int
    #: The offsets behind it that hold no record, such as markers; None: they were gone already.
    skipped: int | None
    start_offset: int
    at_ms: int


class _Passed(NamedTuple):
    """The records that members have passed over, and when they last did."""

    lost: int
    at_ms: int


class Losses:
    """The losses of the groups that this node coordinates.

    `own_start` returns the start of this node's replica of a partition, or 0 without one.
    """

    def __init__(
        self,
        image: Callable[[], ClusterImage],
        own_start: Callable[[TopicPartitionId], int],
        clock: Clock,
    ) -> None:
        self._image = image
        self._own_start = own_start
        self._clock = clock
        #: Both have their oldest entry first.
        self._seen: dict[_Key, _Seen] = {}
        self._passed: dict[_Key, _Passed] = {}

    def counted(self, group_id: str, lag: Lag) -> Lag:
        """Return a new measurement with its `lost`."""
        key, offset, bounds = (group_id, lag.position.partition), lag.position.offset, lag.bounds
        if offset < 0:
            return lag
        lost, _ = self._passed.get(key, (0, 0))
        if bounds is not None:
            start = bounds.start_offset
            skipped = bounds.skipped if offset >= start else self._skipped(key, offset)
            self._seen.pop(key, None)
            self._seen[key] = _Seen(offset, skipped, start, self._clock.monotonic_ms())
            lost += self._gap(key, offset, start)
        return replace(lag, lost=lost) if lost else lag

    def committing(self, groups: Groups, commit: Commit, outcomes: Outcomes) -> None:
        """Look at a commit that is decided, and not yet applied. A seek accepts a loss."""
        for each, refusal in zip(commit.offsets, outcomes, strict=True):
            if refusal is not None:
                continue
            partition = TopicPartitionId(each.topic_id, each.partition)
            key = commit.group_id, partition
            before = groups.stored_offset(*key)
            if before < 0 or not (commit.member_id or commit.transaction):
                self._passed.pop(key, None)
                continue
            seen = self._seen.get(key)
            start = max(self._own_start(partition), seen.start_offset if seen else 0)
            if before < start <= each.offset and (lost := self._gap(key, before, start)):
                self._note_passed(key, lost, start)

    def _note_passed(self, key: _Key, lost: int, start: int) -> None:
        earlier, _ = self._passed.pop(key, (0, 0))
        self._passed[key] = _Passed(earlier + lost, self._clock.monotonic_ms())
        group_id, (topic_id, number) = key
        _logger.warning(
            "group %r has lost %d unread records of %s[%d], before offset %d",
            group_id,
            lost,
            self._image().topics[topic_id].name,
            number,
            start,
        )

    def forget_old(self) -> None:
        limit_ms = self._clock.monotonic_ms() - REMEMBERED_MS
        _forget_before(self._seen, limit_ms)
        _forget_before(self._passed, limit_ms)

    def _skipped(self, key: _Key, offset: int) -> int | None:
        seen = self._seen.get(key)
        return seen.skipped if seen is not None and seen.offset == offset else None

    def _gap(self, key: _Key, offset: int, start: int) -> int:
        topics = self._image().topics
        if offset >= start or (topic := topics.get(key[1].topic_id)) is None:
            return 0
        if (skipped := self._skipped(key, offset)) is not None:
            return max(start - offset - skipped, 0)
        # A group that has read everything stands before the last marker, or a queue's decisions.
        may_be_marker = start - offset == 1 and TRANSACTION_TOPIC_ID in topics
        return 0 if may_be_marker or is_queue(topic.config) else start - offset


def _forget_before(entries: dict[_Key, _Seen] | dict[_Key, _Passed], limit_ms: int) -> None:
    for key in list(takewhile(lambda key: entries[key].at_ms < limit_ms, entries)):
        del entries[key]

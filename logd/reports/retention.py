"""What a change of a topic's settings lets retention delete."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Final

from logd_wire.deferred import dataclass
from logd_wire.words import counted

from logd.model.queue_config import is_queue
from logd.model.tier_settings import REMOTE_STORAGE, is_tiered
from logd.model.units import format_duration, format_size

if TYPE_CHECKING:
    from logd_client import GroupLag, PartitionInfo, TopicInfo

_AGE, _BYTES, _RECORDS = _LIMITS = ("retention.ms", "retention.bytes", "retention.records")
RETENTION_SETTINGS: Final = frozenset({*_LIMITS, "cleanup.policy", REMOTE_STORAGE.name})
_GROUPS_MAX: Final = 5


@dataclass(frozen=True, slots=True)
class RetentionCut:
    """The limits that a change makes stricter, by the name of their setting."""

    topic: TopicInfo
    limits: Mapping[str, int]
    #: Whether it turns the tier off, which leaves only the local records.
    ends_tier: bool = False

    @classmethod
    def of(cls, topic: TopicInfo, after: Mapping[str, str]) -> RetentionCut | None:
        """`after` has the values in force after the change. None: it keeps at least as much."""
        old = _limits(topic.config)
        limits = {name: n for name, n in _limits(after).items() if name not in old or n < old[name]}
        ends_tier = is_tiered(topic.config) and not is_tiered(after)
        return cls(topic, limits, ends_tier) if limits or ends_tier else None

    def times(self, now_ms: int) -> dict[int, int]:
        """By partition, the time whose offset `starts` needs."""
        if _AGE not in self.limits or is_queue(self.topic.config):
            return {}
        filled = (p.partition for p in self.topic.partitions if p.end_offset > p.start_offset)
        return dict.fromkeys(filled, max(now_ms - self.limits[_AGE], 0))

    def starts(self, found: Mapping[int, int]) -> dict[int, int]:
        """The first offset that the limits keep, for each partition that loses records.

        `found` answers `times`. All records of a partition that it lacks count as older.
        """
        starts = ((p, self._start(p, found)) for p in self.topic.partitions if p.end_offset >= 0)
        return {each.partition: start for each, start in starts if start > each.start_offset}

    def _start(self, each: PartitionInfo, found: Mapping[int, int]) -> int:
        count = each.end_offset - each.start_offset
        kept = [count, self.limits.get(_RECORDS, count)]
        if _AGE in self.limits:
            kept.append(max(each.end_offset - found.get(each.partition, each.end_offset), 0))
        if _BYTES in self.limits and each.total_bytes:
            kept.append(count * self.limits[_BYTES] // each.total_bytes)
        if self.ends_tier and each.tier:
            kept.append(max(each.end_offset - each.tier.local_start_offset, 0))
        return each.end_offset - min(kept)

    def in_words(
        self, starts: Mapping[int, int], lags: Mapping[str, Sequence[GroupLag]] | None
    ) -> list[str]:
        """Sentences on what goes, and who has not read it. Without `lags` that is unknown."""
        name, partitions = self.topic.shown_name, self.topic.partitions
        limits = " and ".join(_limit_in_words(*each) for each in self.limits.items())
        if is_queue(self.topic.config):
            return [
                f"A retention of {limits} deletes the older finished jobs of {name}, and their "
                "events. Unfinished and kept jobs stay."
            ]
        total = sum(each.end_offset - each.start_offset for each in partitions)
        gone = sum(
            starts[p.partition] - p.start_offset for p in partitions if p.partition in starts
        )
        bound = "about" if _BYTES in self.limits else "up to"
        amount = f"{bound} {gone:,}" if gone else "none"
        change = f"A retention of {limits}"
        if self.ends_tier:
            change = f"{change} without the tier" if limits else "Turning the tier off"
        words = [f"{change} deletes {amount} of the {counted(total, 'record')} in {name}."]
        if silent := sum(each.end_offset < 0 for each in partitions):
            words.append(f"That leaves out {counted(silent, 'partition')} without an answer.")
        if gone and lags is None:
            words.append("It is not known whether all groups have read them.")
        return words + self._unread(starts, lags or {})

    def _unread(
        self, starts: Mapping[int, int], lags: Mapping[str, Sequence[GroupLag]]
    ) -> list[str]:
        def unread(lag: GroupLag) -> int:
            topic, number = lag.partition
            if topic != self.topic.name or lag.committed is None or lag.records == 0:
                return 0
            return max(starts.get(number, 0) - max(lag.committed, lag.start_offset or 0), 0)

        counts = ((sum(map(unread, of_group)), group) for group, of_group in lags.items())
        words = [
            f"Group {group!r} has not read {count:,} of them."
            for count, group in sorted(counts, reverse=True)
            if count
        ]
        if more := len(words[_GROUPS_MAX:]):
            words[_GROUPS_MAX:] = [f"{counted(more, 'other group')} would lose records too."]
        return words


def _limits(config: Mapping[str, str]) -> dict[str, int]:
    if "delete" not in config.get("cleanup.policy", ""):
        return {}
    return {name: limit for name in _LIMITS if (limit := int(config.get(name, -1))) >= 0}


def _limit_in_words(name: str, limit: int) -> str:
    if name == _AGE:
        return format_duration(limit)
    return f"{format_size(limit) if name == _BYTES else counted(limit, 'record')} per partition"

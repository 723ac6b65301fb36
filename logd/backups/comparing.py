"""Compares a new backup with the one before, and marks that one for each loss. It blocks.

A node does not remember why a log's start has moved, so a move counts as a trim unless the topic's
retention explains it. In doubt the earlier backup is marked, which costs only space.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Container, Iterator, Mapping
from functools import cache, cached_property, partial
from typing import Final, NamedTuple

from logd_wire import BatchHeader, iter_headers
from logd_wire.errors import (
    CorruptBatchError,
    DataLossError,
    InvalidConfigError,
    InvalidRecordError,
)
from logd_wire.limits import MIB

from logd.backups import loss_marks
from logd.backups.continuity import forgotten_topics
from logd.backups.folder import Backup, Folder, SavedLog, log_name
from logd.backups.job_removals import JobTally
from logd.backups.losses import Loss, LossKind, keeps_less
from logd.backups.omissions import omissions_of
from logd.backups.pruning import known_times
from logd.backups.thinning import HOUR_MS, MINUTE_MS
from logd.metadata import TopicImage
from logd.model.queue_config import QueueConfig
from logd.model.topic_config import TopicConfig, decided_topic_config

#: By this machine's clock, retention removes a record up to this much early, and mostly less late.
_EARLY_MS: Final = MINUTE_MS
_LATE_MS: Final = HOUR_MS
#: A queue that deletes itself is missed only if it has lived this long.
_SHORT_LIVED_MS: Final = HOUR_MS
#: A deleted queue with a larger log is not searched for unfinished jobs, and counts as a loss.
_SEARCHED_BYTES: Final = 16 * MIB
#: A busy queue may leave a doubt in every run, so it marks only one backup in this time.
_UNCERTAIN_MS: Final = 6 * HOUR_MS


def record_losses(
    folder: Folder,
    before: Backup | None,
    after: Backup,
    found: Mapping[str, LossKind],
    recopied: Container[str] = (),
) -> list[Loss]:
    """Call this before `after` is committed. `found` is what copying has noticed, by log name.

    `recopied` names the logs whose copies may not build on those in `before`.
    """
    if before is None:
        return []
    comparison, names = _Comparison(folder, before, after, recopied), defaultdict(list)
    # Messages show only the first names, which should be those that the user knows.
    for topic in sorted(before.image.topics_by_name(), key=lambda each: each.internal):
        for kind in comparison.losses_of(topic, found):
            names[kind].append(before.image.shown_name(topic.name))
    if after.lacking and not before.lacking:
        names[LossKind.UNAVAILABLE] = sorted(
            {x.topic for x in omissions_of(after) if x.cause != "damaged"}
        )
    doubted = set(names.get(LossKind.UNCERTAIN, ()))
    if doubted and doubted <= _recently_doubted(folder, after.began_ms):
        del names[LossKind.UNCERTAIN]
    losses = [Loss(before.number, after.began_ms, x, tuple(names[x])) for x in sorted(names)]
    for loss in losses:
        loss_marks.save(folder, loss)
        if loss.kind is LossKind.SHORTENED:
            # The new backup has the last records that were written under the old settings.
            loss_marks.save(folder, loss._replace(number=after.number))
    return losses


def _recently_doubted(folder: Folder, now_ms: int) -> set[str]:
    recent = (
        mark
        for mark in loss_marks.marks(folder)
        if mark.kind is LossKind.UNCERTAIN and abs(now_ms - mark.noticed_ms) < _UNCERTAIN_MS
    )
    return {name for loss in loss_marks.load(folder, recent) for name in loss.topics}


class _Comparison:
    """Two successive backups, and the folder with their chunks and their predecessors."""

    def __init__(
        self, folder: Folder, before: Backup, after: Backup, recopied: Container[str]
    ) -> None:
        self._recopied = recopied
        self._folder = folder
        self._before = before
        self._after = after
        self._forgotten = forgotten_topics(before.image, after.image)
        self._outline = cache(lambda number: _outline(folder.load(number)))

    def losses_of(self, topic: TopicImage, found: Mapping[str, LossKind]) -> set[LossKind]:
        logs = {name: self._before.logs[name] for name in _log_names(topic)}
        logs = {name: log for name, log in logs.items() if log.end_offset > log.start_offset}
        kinds = {found[name] for name in logs if name in found}
        if (present := self._after.image.topics.get(topic.topic_id)) is None:
            if logs and topic.topic_id in self._forgotten:
                return {LossKind.REWOUND}
            return {LossKind.DELETED} if self._is_missed(topic, logs) else set()
        later = self._after.logs
        if any(x not in later or later[x].end_offset < log.end_offset for x, log in logs.items()):
            return kinds or {LossKind.REWOUND}
        if kinds or topic.internal:
            return kinds
        try:
            old = _configs(topic, self._before.topic_defaults or self._after.topic_defaults)
            new = _configs(present, self._after.topic_defaults)
            has_records = any(later[name].end_offset for name in _log_names(present))
            if has_records and any(x not in old and keeps_less(y, x) for x in new for y in old):
                return {LossKind.SHORTENED}
            removals = {self._removal(name, old) for name in logs}
            removals |= {self._given_up(name, old) for name in logs if name in self._recopied}
            if LossKind.DAMAGED in removals:
                removals.discard(LossKind.UNCERTAIN)
            return {kind for kind in removals if kind}
        except (DataLossError, CorruptBatchError, InvalidRecordError, InvalidConfigError):
            # A chunk or a record is damaged, or the topic has a setting of a later release.
            return {LossKind.UNCERTAIN}

    def _is_missed(self, topic: TopicImage, logs: Mapping[str, SavedLog]) -> bool:
        """Whether a deleted topic had records, and is no queue that has served its purpose."""
        queue = self._before.image.topology.queues_by_id.get(topic.topic_id)
        if not logs or queue is None:
            return bool(logs)
        try:
            deletes_itself = queue.owner or queue.config.auto_delete or queue.config.expires_ms >= 0
            if deletes_itself and self._is_short_lived(logs):
                return False
            return not all(self._is_drained(name, log, queue.config) for name, log in logs.items())
        except DataLossError:
            return True

    def _is_short_lived(self, logs: Mapping[str, SavedLog]) -> bool:
        """Whether the last backup from `_SHORT_LIVED_MS` before, or else the oldest, lacks them."""
        index = max(self._count_before(self._before.began_ms - _SHORT_LIVED_MS) - 1, 0)
        return self._outline(self._numbers[index]).end_offsets.keys().isdisjoint(logs)

    def _is_drained(self, name: str, log: SavedLog, config: QueueConfig) -> bool:
        if config.keep_done.jobs or log.size > _SEARCHED_BYTES:
            return False
        return self._tally(name, log, 0).is_drained

    def _removal(self, name: str, configs: list[TopicConfig]) -> LossKind | None:
        old, new = self._before.logs[name], self._after.logs[name]
        if queue := configs[0].queue:
            # Neither retention nor a trim passes a job that the queue still has.
            return self._tally(name, new, old.decided_end).loss(queue.keep_failed)
        if new.start_offset <= old.start_offset:
            return None
        return None if any(self._is_retention(name, x) for x in configs) else LossKind.TRIMMED

    def _given_up(self, name: str, configs: list[TopicConfig]) -> LossKind | None:
        # Few runs need it, and it loads the code of queues.
        from logd.backups.cleaning import Copies, loss_of_jobs, loss_of_keys

        old, new = self._before.logs[name], self._after.logs[name]
        if new.start_offset >= old.end_offset:
            return None
        copies = Copies(old, new, partial(self._batches, name))
        if configs[0].queue:
            return loss_of_jobs(copies)
        return loss_of_keys(copies) if any(each.compacts for each in configs) else None

    def _is_retention(self, name: str, config: TopicConfig) -> bool:
        """Whether these settings explain the new start of the log."""
        new = self._after.logs[name]
        return config.deletes and (
            0 <= config.retention_records <= new.end_offset - new.start_offset
            or (0 <= config.retention_bytes <= self._size(name, new))
            or (config.retention_ms >= 0 and self._has_expired(name, config.retention_ms))
        )

    def _tally(self, name: str, log: SavedLog, first: int) -> JobTally:
        tally = JobTally(self._before.logs[name].end_offset, has_gap=log.start_offset > first)
        tally.read(self._batches(name, log, first, log.decided_end))
        return tally

    def _size(self, name: str, log: SavedLog) -> int:
        """The bytes from the start on, below which the first chunk may begin."""
        return log.size - sum(x.size for x, _ in self._batches(name, log, 0, log.start_offset))

    def _has_expired(self, name: str, retention_ms: int) -> bool:
        """Whether the last of the saved records that are gone were old enough for that."""
        old, now_ms = self._before.logs[name], self._after.began_ms
        end = min(self._after.logs[name].start_offset, old.end_offset)
        base = max((each.base_offset for each in old.chunks if each.base_offset < end), default=0)
        gone = self._batches(name, old, max(base, old.start_offset), end)
        stamp_ms = max((header.max_timestamp for header, _ in gone), default=-1)
        due_ms, is_in_future = stamp_ms + retention_ms, stamp_ms > now_ms + _LATE_MS
        if due_ms >= now_ms - _LATE_MS and not is_in_future:
            return due_ms <= now_ms + min(_EARLY_MS, retention_ms // 10)
        # Retention counts from the append if the timestamp was in the future or had expired by
        # then. An earlier backup that lacks the record shows that the append was too recent.
        number = self._first_since(max(now_ms - retention_ms, 0 if is_in_future else due_ms))
        return number is None or (
            number > 1 and self._outline(number).end_offsets.get(name, 0) >= end
        )

    def _first_since(self, time_ms: int) -> int | None:
        """The number of the oldest backup that began at this time or later."""
        if time_ms > self._before.began_ms:
            return None
        index = self._count_before(time_ms)
        return self._numbers[index] if index < len(self._numbers) else None

    def _count_before(self, time_ms: int) -> int:
        return bisect_left(self._numbers, time_ms, key=self._began_ms)

    def _began_ms(self, number: int) -> int:
        return self._times.get(number) or self._outline(number).began_ms

    @cached_property
    def _times(self) -> dict[int, int]:
        return known_times(self._folder)

    @cached_property
    def _numbers(self) -> list[int]:
        return self._folder.numbers()

    def _batches(
        self, name: str, log: SavedLog, first: int, end: int
    ) -> Iterator[tuple[BatchHeader, bytes]]:
        """Those with an offset from `first` up to `end`."""
        for chunk in log.chunks:
            if max(chunk.base_offset, first) < min(chunk.end_offset, end):
                data = self._folder.read(name, chunk)
                for position, header in iter_headers(data):
                    if header.next_offset > first and header.base_offset < end:
                        yield header, data[position : position + header.size]


class _Outline(NamedTuple):
    """The part of an older backup that tells how old a record is."""

    began_ms: int
    end_offsets: dict[str, int]


def _outline(backup: Backup) -> _Outline:
    return _Outline(backup.began_ms, {name: log.end_offset for name, log in backup.logs.items()})


def _log_names(topic: TopicImage) -> list[str]:
    return [log_name(topic.topic_id, state.partition) for state in topic.partitions]


def _configs(topic: TopicImage, defaults: tuple[Mapping[str, str], ...]) -> list[TopicConfig]:
    """The settings in force. Nodes may differ in their defaults, and any of them may have led."""
    own, factor = dict(topic.overrides + topic.from_policy), topic.replication_factor
    return [
        decided_topic_config(own, defaults=each, replication_factor=factor)
        for each in defaults or ({},)
    ]

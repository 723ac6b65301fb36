"""What a reader has finished beyond the offset that it can commit. No clock, no lock and no I/O."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final, NamedTuple

from logd_wire.commit_metadata import METADATA_BYTES_MAX, application_metadata

from logd_client._core.consumer.finished_set import FinishedSet, Scope
from logd_client.values import Record

#: Base64 adds a third. The remaining room is for the records that are taken already.
_CROWDED_BYTES: Final = METADATA_BYTES_MAX // 2
#: So many unfinished records fit without measuring, and so do all records of so many keys.
_FEW_RECORDS: Final = 600
_FEW_KEYS: Final = 150
#: Measuring visits every unfinished record, so it waits for changes to this part of them.
_MEASURE_AFTER: Final = 1 / 4


class Committed(NamedTuple):
    """A group's offset in a partition, and what its metadata says."""

    offset: int
    finished: FinishedSet | None = None
    has_application_metadata: bool = False

    @classmethod
    def parse(cls, metadata: str, scope: Scope) -> Committed:
        finished = FinishedSet.parse(metadata, scope)
        return cls(scope.offset, finished, bool(application_metadata(metadata)))


class FinishedAhead:
    """One reader's set of finished records, and whether its group has the latest one.

    It is guarded by the fetcher's lock.
    """

    __slots__ = ("_changes", "_is_crowded", "_kept_at", "_revision", "_sent", "_stored", "records")

    def __init__(self) -> None:
        self.records: FinishedSet | None = None
        #: It stays 0 for a reader that never had a set.
        self._revision = self._sent = self._stored = 0
        #: The committed offset, if an application has stored its own metadata with it.
        self._kept_at: int | None = None
        #: Records taken or finished since `_is_crowded` was measured.
        self._changes = 0
        self._is_crowded = False

    def inherit(self, committed: Committed, *, begins_there: bool) -> None:
        """The group has this. A reader that has sought meanwhile has to erase the group's set."""
        self._kept_at = committed.offset if committed.has_application_metadata else None
        if committed.finished is not None:
            self._revision += 1
            if begins_there:
                self.records, self._stored = committed.finished, self._revision

    def forget(self) -> None:
        """After a seek every record comes again, also to the next reader."""
        self.records = None
        if self._revision:
            self._revision += 1

    def take(self, records: Sequence[Record[Any, Any]], finished: int | None) -> None:
        """These may finish in any order. Everything below `finished` has."""
        start = records[0].offset if finished is None else min(finished, records[0].offset)
        known = self.records
        if known is None or not known.start <= start < max(known.end, known.taken_until):
            known = self.records = FinishedSet(start)
        known.take(records)
        self._changes += len(records)

    def finish(self, offsets: Sequence[int]) -> None:
        if offsets and self.records is not None:
            self.records.finish(offsets)
            self._revision += 1
            self._changes += len(offsets)

    def without_finished(self, records: Sequence[Record[Any, Any]]) -> Sequence[Record[Any, Any]]:
        if self.records is None or not records or records[0].offset >= self.records.end:
            return records
        return self.records.without_finished(records)

    def is_crowded(self, offset: int, position: int) -> bool:
        """Whether records from `position` on could make the set too large to go with `offset`."""
        known = self.records
        if known is None or len(known.unfinished) <= _FEW_RECORDS:
            return False
        # Below its end, a reader only takes records that the set lists already.
        if not offset < known.end <= position:
            return False
        if self._changes >= len(known.unfinished) * _MEASURE_AFTER:
            self._changes = 0
            self._is_crowded = _is_large(known, offset)
        return self._is_crowded

    def needs_commit(self, offset: int) -> bool:
        """Whether to commit `offset` although the group has it."""
        return self._revision != self._stored and offset != self._kept_at

    def begin_commit(self) -> FinishedSet | None:
        """A copy of the set, for a commit. Commits take turns."""
        self._sent = self._revision
        return None if self.records is None else self.records.copy()

    def committed(self) -> None:
        self._stored, self._kept_at = max(self._stored, self._sent), None


def _is_large(finished: FinishedSet, start: int) -> bool:
    end = finished.end
    keys = {key for offset, key in finished.unfinished.items() if offset < end}
    if None not in keys and len(keys) <= _FEW_KEYS:
        return False
    return len(finished.packed(start, end)) > _CROWDED_BYTES

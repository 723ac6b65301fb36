"""The records of a partition that a handler has had, and whose sends are not known to be stored."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Final

from logd_client._core.consumer.owed import Owed
from logd_client._core.sends import Mark, Sends

if TYPE_CHECKING:
    from logd_client._core.producer.batch import ProducerBatch

#: How long a run that stops, or a member that leaves, waits for the sends of its handlers.
SENDS_WAIT_SECONDS: Final = 10.0


class BatchSends:
    """The first and last offset of one call, and what the handler has sent in it."""

    def __init__(self, first: int, last: int, sends: Sends) -> None:
        self.first, self.last, self.sends = first, last, sends
        #: The marks of records that were skipped, or are dead letters, after a send had failed.
        self.dropped: set[Mark] = set()

    def offset_of(self, mark: Mark) -> int:
        """Where the records begin that a send may belong to. After the last, that is all."""
        return mark if mark is not None and self.first < mark <= self.last else self.first

    def withdraw_from(self, offset: int) -> None:
        self.sends.withdraw(lambda mark: self.offset_of(mark) >= offset)

    def pending(self, below: float) -> list[ProducerBatch]:
        """The batches that the records below an offset wait for."""
        if self.last < below:
            return self.sends.pending()
        marks = self.sends.pending_marks() if self.first < below else ()
        return [batch for batch, mark in marks if self.offset_of(mark) < below]

    def first_unstored(self) -> int | None:
        return min(map(self.offset_of, self.sends.unstored() - self.dropped), default=None)


def uncapped(offset: int, _running_from: float) -> int:
    return offset


class Unstored:
    """What holds back the commits of one reader. `run` changes it, and any thread reads it."""

    __slots__ = (
        "_remembered",
        "batches",
        "concurrent_calls",
        "concurrent_sends",
        "give_up_ms",
        "hand_over_ms",
        "owed",
        "repeats_until",
        "requested_until",
        "seek_cap",
        "turns",
    )

    def __init__(self) -> None:
        #: Oldest first. The last one may be with the handler.
        self.batches: list[BatchSends] = []
        #: The same for a plain loop. Its sends may be those of several partitions, so none is
        #: withdrawn.
        self.turns: dict[BatchSends, None] = {}
        #: The calls of a concurrent `run` that wait for sends. That run holds `finished` back.
        self.concurrent_calls = 0
        #: How far the reader had come when it went back for a send.
        self.repeats_until = -1
        #: When commits stop waiting for sends, because the partition goes.
        self.give_up_ms = math.inf
        #: When a rebalance needs the partition; None: none does.
        self.hand_over_ms: float | None = None
        #: The highest offset that the application has tried to commit.
        self.requested_until = -1
        self.concurrent_sends: Callable[[], list[BatchSends]] = list
        #: Lowers an offset to the calls that a seek has passed. Its second argument is the offset
        #: from which a call counts merely because it runs.
        self.seek_cap: Callable[[int, float], int] = uncapped
        #: What the reader has gone back for, and a seek must not skip.
        self.owed: Owed | None = None
        self._remembered: list[BatchSends] = []

    def __bool__(self) -> bool:
        return bool(self.batches or self.turns or self.concurrent_calls)

    def pending(self, below: float = math.inf) -> list[ProducerBatch]:
        calls = [*self.batches, *self.turns]
        return list(dict.fromkeys(batch for each in calls for batch in each.pending(below)))

    def capped(self, offset: int, handed_until: int | None, sought: int) -> int:
        """The part of a commit up to `offset` that loses no send."""
        if (owed := self.owed) and owed.sought != sought and (first := owed.first) is not None:
            offset = min(offset, first)
        if offset <= self.repeats_until and handed_until is not None:
            # The commit may have been asked for before the reader went back.
            offset = min(offset, handed_until)
        for each in [*self.batches, *self.turns]:
            if each.first < offset and (first := each.first_unstored()) is not None:
                offset = min(offset, first)
        return offset

    def remember(self, calls: Iterable[BatchSends]) -> None:
        """Their sends cap no commit, but may have to be withdrawn."""
        self._remembered = [each for each in (*self._remembered, *calls) if each.sends.pending()]

    def under_way(self) -> list[BatchSends]:
        """All calls with sends that a producer may still deliver."""
        calls = (*self.batches, *self.concurrent_sends(), *self._remembered)
        return [each for each in calls if each.sends.pending()]

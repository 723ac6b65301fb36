"""What `on_error` has decided about records that the retry of an earlier send may bring again."""

from __future__ import annotations

from bisect import bisect_left, insort


class Verdicts:
    """The dropped records of one partition, and the attempts that others have used."""

    def __init__(self, starts: int) -> None:
        #: The reader's `starts`. After a seek or a reset every record comes again.
        self.starts = starts
        #: By offset.
        self.failures: dict[int, int] = {}
        self._dropped: list[int] = []

    def __bool__(self) -> bool:
        return bool(self._dropped or self.failures)

    def drop(self, offset: int) -> None:
        """The record was skipped, or is a dead letter."""
        insort(self._dropped, offset)

    def first_dropped(self, first: int, last: int) -> int | None:
        index = bisect_left(self._dropped, first)
        return next((each for each in self._dropped[index : index + 1] if each <= last), None)

    def forget_below(self, offset: int) -> None:
        del self._dropped[: bisect_left(self._dropped, offset)]
        self.failures = {at: count for at, count in self.failures.items() if at >= offset}

"""Commits that wait in a row and share one request."""

from __future__ import annotations

from collections.abc import Container, Mapping

from logd_wire.errors import ErrorCode, LogdError

from logd_client.values import TopicPartition


class MergedCommits:
    """Consecutive calls of `commit_async`. The last offset of each partition is stored."""

    def __init__(self, first: dict[TopicPartition, int], membership: int) -> None:
        self.membership = membership
        #: The kind of dict says what a commit stores beside its offsets.
        self._kind = type(first)
        self.commits = [first]
        #: The lowest offset of a partition that cannot be stored, and why.
        self._refused: dict[TopicPartition, tuple[int, LogdError]] = {}

    def add(self, offsets: dict[TopicPartition, int], membership: int) -> bool:
        """False: this commit needs a request of its own."""
        if type(offsets) is not self._kind or membership != self.membership:
            return False
        self.commits.append(offsets)
        return True

    def latest(self, only: Container[TopicPartition] | None = None) -> dict[TopicPartition, int]:
        """The last offset of each partition, among those that are not refused."""
        return self._kind(
            (tp, offset)
            for offsets in self.commits
            for tp, offset in offsets.items()
            if (only is None or tp in only) and self._refusal(tp, offset) is None
        )

    def refuse(self, tp: TopicPartition, offset: int, error: LogdError) -> None:
        """Only an offset beyond the end leaves the partition's lower ones worth a try."""
        self._refused[tp] = offset if error.code is ErrorCode.OFFSET_OUT_OF_RANGE else 0, error

    def check(self, offsets: Mapping[TopicPartition, int]) -> None:
        """Raise the error of one of the commits, if it has one."""
        for tp, offset in offsets.items():
            if (error := self._refusal(tp, offset)) is not None:
                # The commits share the error, and each would lengthen its traceback.
                raise error.with_traceback(None)

    def _refusal(self, tp: TopicPartition, offset: int) -> LogdError | None:
        lowest, error = self._refused.get(tp, (0, None))
        return error if offset >= lowest else None

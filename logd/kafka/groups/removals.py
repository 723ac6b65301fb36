"""Refuses the last commit of a member that its group has removed.

aiokafka forgets its member id at UNKNOWN_MEMBER_ID, and commits its positions before it joins
again. An empty group takes commits from anybody, so that would overwrite restored offsets.
"""

from __future__ import annotations

from typing import Final

from logd.kafka.edge import KafkaSession
from logd.kafka.errors import Code

#: A consumer that does not join again may go on with partitions that it assigns itself.
_REMEMBERED_MS: Final = 10_000


class LastRemoval:
    """The group that last told a connection's member that it is unknown."""

    def __init__(self, session: KafkaSession) -> None:
        self._now_ms = session.edge.clock.monotonic_ms
        self._group_id = ""
        self._until_ms = 0

    def note(self, group_id: str, code: Code) -> None:
        """A member's request was refused with this code."""
        if code is Code.UNKNOWN_MEMBER_ID:
            self._group_id, self._until_ms = group_id, self._now_ms() + _REMEMBERED_MS

    def forget(self) -> None:
        self._until_ms = 0

    def is_from(self, group_id: str) -> bool:
        return group_id == self._group_id and self._now_ms() < self._until_ms

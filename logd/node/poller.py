"""The read path of a connection whose client asks for each response."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from logd_wire.errors import LogdError, UnknownTopicError

from logd.model.access import Operation
from logd.model.ids import TopicId, TopicPartitionId
from logd.node import limits
from logd.node.access import Access
from logd.node.broker import Broker
from logd.node.caller import Caller
from logd.node.checks import check_count
from logd.runtime.ports import Clock
from logd.runtime.records.fetch_once import Wanted
from logd.runtime.records.fetch_session import SUBSCRIPTIONS_MAX
from logd.runtime.records.outcomes import Chunk

#: A client may know a new topic before this node does.
_NEW_TOPIC_WAIT_MS: Final = 500
_NEW_TOPIC_PAUSE_MS: Final = 25


class Position(NamedTuple):
    """Where to read. `leader_epoch` -1 means any."""

    partition: int
    offset: int
    leader_epoch: int
    bytes_max: int


class Poller:
    """The edge calls `sent` after each `poll`, once the records have left its memory."""

    def __init__(self, caller: Caller, broker: Broker, access: Access, clock: Clock) -> None:
        self._caller = caller
        self._broker = broker
        self._access = access
        self._clock = clock
        self._fetcher = broker.once_fetcher()
        self.sent = self._fetcher.sent

    async def poll(
        self,
        topics: Sequence[tuple[str | bytes, Sequence[Position]]],
        *,
        min_bytes: int,
        max_wait_ms: int,
        bytes_max: int,
    ) -> list[Chunk | LogdError]:
        """One result for each position of each topic (a name or an id). A refusal ends the wait."""
        check_count("partitions", sum(len(each) for _, each in topics), SUBSCRIPTIONS_MAX)
        deadline_ms = self._clock.monotonic_ms() + min(max_wait_ms, _NEW_TOPIC_WAIT_MS)
        rights = self._broker.image.access
        found: list[Wanted | LogdError] = []
        for name_or_id, positions in topics:
            try:
                topic_id = await self._topic_id(name_or_id, deadline_ms)
            except LogdError as error:
                found += [error.with_traceback(None)] * len(positions)
            else:
                found += [self._find(topic_id, position) for position in positions]
        wanted = [each for each in found if isinstance(each, Wanted)]
        wait_ms = min(max_wait_ms, limits.FETCH_WAIT_MS_MAX) if len(wanted) == len(found) else 0
        results = iter(
            await self._fetcher.fetch(
                wanted, min_bytes=min_bytes, max_wait_ms=wait_ms, bytes_max=bytes_max
            )
        )
        answers = [next(results) if isinstance(each, Wanted) else each for each in found]
        if self._broker.image.access is rights:
            return answers
        return [self._refusal(each) or answer for each, answer in zip(found, answers, strict=True)]

    def _refusal(self, wanted: Wanted | LogdError) -> LogdError | None:
        """The right may have ended during the wait."""
        try:
            if isinstance(wanted, Wanted):
                self._access.check_topic(self._caller, Operation.READ, wanted.partition.topic)
        except LogdError as error:
            return error.with_traceback(None)
        return None

    async def _topic_id(self, name_or_id: str | bytes, deadline_ms: int) -> TopicId:
        while True:
            try:
                return self._access.topic(self._caller, Operation.READ, name_or_id).topic_id
            except UnknownTopicError:
                if len(self._broker.image.nodes) == 1 or self._clock.monotonic_ms() >= deadline_ms:
                    raise
            await self._clock.sleep_ms(_NEW_TOPIC_PAUSE_MS)

    def _find(self, topic_id: TopicId, at: Position) -> Wanted | LogdError:
        try:
            partition = self._broker.find(TopicPartitionId(topic_id, at.partition), at.leader_epoch)
        except LogdError as error:
            return error.with_traceback(None)
        return Wanted(partition, at.offset, at.bytes_max)

"""The read path of a connection whose client asks for each response."""

from __future__ import annotations

from functools import partial
from typing import Final

from logd_wire.errors import LogdError, UnknownTopicError

from logd.metadata import ClusterImage, TopicImage
from logd.model.access import Mode, Operation
from logd.model.ids import TopicPartitionId
from logd.node import limits
from logd.node.access import Access
from logd.node.broker import Broker
from logd.node.caller import Caller
from logd.node.checks import check_count
from logd.runtime.ports import Clock
from logd.runtime.records.fetch_once import News, Position
from logd.runtime.records.fetch_session import SUBSCRIPTIONS_MAX
from logd.runtime.records.partition import Partition

#: A client may know a new topic before this node does.
_NEW_TOPIC_WAIT_MS: Final = 500
_NEW_TOPIC_PAUSE_MS: Final = 25
#: In mode `report`, a reader without the right is audited again after this time.
_REPORT_MS: Final = 1_000


class Poller:
    """Authorizes the positions of one caller, and keeps them from one `poll` to the next.

    The edge calls `move` for each position that it has made or changed, `sent` once the records of
    a poll have left its memory, and `clear` at the end.
    """

    def __init__(self, caller: Caller, broker: Broker, access: Access, clock: Clock) -> None:
        self._caller = caller
        self._broker = broker
        self._access = access
        self._clock = clock
        self._fetcher = fetcher = broker.once_fetcher()
        #: The topics that the caller may read, under `_image`.
        self._allowed: dict[str | bytes, TopicImage] = {}
        self._image: ClusterImage | None = None
        self._was_serving = False
        self._checked_ms = 0
        self.positions = fetcher.positions
        self.move = fetcher.move
        self.forget = fetcher.forget
        self.sent = fetcher.sent

    def clear(self) -> None:
        """Forget all positions."""
        for position in list(self.positions):
            self.forget(position)
        self._allowed.clear()

    @staticmethod
    def check_count(count: int) -> None:
        """Refuse more positions than a connection may have."""
        check_count("partitions", count, SUBSCRIPTIONS_MAX)

    async def poll(
        self, *, min_bytes: int, max_wait_ms: int, bytes_max: int, read_committed: bool = False
    ) -> News:
        """What the client has not been told. A refusal ends the wait."""
        now_ms = self._clock.monotonic_ms()
        rights = self._follow_cluster(now_ms).access
        deadline_ms = now_ms + min(max_wait_ms, _NEW_TOPIC_WAIT_MS)
        refusals: dict[str | bytes, LogdError] = {}
        for name_or_id in self._fetcher.pending_topics():
            if name_or_id not in self._allowed:
                try:
                    self._allowed[name_or_id] = await self._topic(name_or_id, deadline_ms)
                except LogdError as error:
                    refusals[name_or_id] = error.with_traceback(None)
        news = await self._fetcher.fetch(
            partial(self._find, refusals),
            min_bytes=min_bytes,
            max_wait_ms=min(max_wait_ms, limits.FETCH_WAIT_MS_MAX),
            bytes_max=bytes_max,
            read_committed=read_committed,
        )
        if self._broker.image.access is not rights:
            self._refuse_revoked(news)
        return news

    def _follow_cluster(self, now_ms: int) -> ClusterImage:
        """Have every position checked again if rights, topics or the node's standing changed."""
        image, serving = self._broker.image, self._broker.serving
        is_due = image.access.mode is Mode.REPORT and now_ms - self._checked_ms >= _REPORT_MS
        if image is not self._image or serving != self._was_serving or is_due:
            self._image, self._was_serving, self._checked_ms = image, serving, now_ms
            self._allowed.clear()
            self._fetcher.touch_all()
        return image

    def _refuse_revoked(self, news: News) -> None:
        """The right may have ended during the wait."""
        refusals: dict[str | bytes, LogdError | None] = {}
        for position in self.positions:
            topic = self._allowed.get(position.topic)
            if topic is not None and position.topic not in refusals:
                refusals[position.topic] = self._refusal(topic)
            if (refusal := refusals.get(position.topic)) is not None:
                news[position] = refusal
                position.high_watermark = -1

    def _refusal(self, topic: TopicImage) -> LogdError | None:
        try:
            self._access.check_topic(self._caller, Operation.READ, topic.name)
        except LogdError as error:
            return error.with_traceback(None)
        return None

    async def _topic(self, name_or_id: str | bytes, deadline_ms: int) -> TopicImage:
        while True:
            try:
                return self._access.topic(self._caller, Operation.READ, name_or_id)
            except UnknownTopicError:
                if len(self._broker.image.nodes) == 1 or self._clock.monotonic_ms() >= deadline_ms:
                    raise
            await self._clock.sleep_ms(_NEW_TOPIC_PAUSE_MS)

    def _find(self, refusals: dict[str | bytes, LogdError], at: Position) -> Partition:
        topic = self._allowed.get(at.topic)
        if topic is None:
            raise refusals[at.topic]
        key = at.partition.id if at.partition else None
        if key is None or key.topic_id != topic.topic_id:
            key = TopicPartitionId(topic.topic_id, at.number)
        return self._broker.find(key, at.leader_epoch)

"""What a leader knows of one partition on one follower's stream.

A feed reads the log for its follower, which finds recent batches in the tail's memory. While the
leader's machine rests, the tail sends them itself, and the feed has no position.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from logd.model.ids import LeaderEpoch, NodeId, TopicPartitionId
from logd.native import compiled
from logd.replication.leader import ShippedTo
from logd.runtime.replica_frames import ReplicaChunk, ReplicaPosition
from logd.runtime.replicas.partition import Partition
from logd.storage import AppendTimes

#: Leader epoch, high watermark, log start and replicated end. A follower forgets with a leadership
#: what it was told in it.
_News = tuple[LeaderEpoch, int, int, int]


@dataclass(slots=True)
class Feeds:
    """What the feeds of one stream share."""

    follower: NodeId
    #: None without the compiled path.
    shipper: compiled.Shipper | None
    #: Called with a feed that may have records or a refusal for its follower.
    on_due: Callable[[Feed], None]
    #: Feeds that have no records and may have news, and since when.
    news: dict[Feed, int]
    #: Called with a feed that is to be among those. The first one sets the timer.
    on_news: Callable[[Feed], None]


class Feed:
    """One partition on one follower's stream. It is a `FollowerFeed` until it is closed."""

    __slots__ = (
        "_exempt_from",
        "_feeds",
        "_leader_epoch",
        "_looked_end",
        "_read_at_bytes",
        "_sent_end",
        "_told",
        "asked",
        "early",
        "had_all",
        "is_being_read",
        "key",
        "partition",
    )

    def __init__(self, key: TopicPartitionId, partition: Partition, feeds: Feeds) -> None:
        self.key = key
        self.partition = partition
        self._feeds = feeds
        #: The position that waits for its chunk.
        self.asked: ReplicaPosition | None = None
        #: A position that came before the leadership that it names has begun here.
        self.early: ReplicaPosition | None = None
        #: Whether the follower had the whole log when it asked, apart from small batches.
        self.had_all = False
        #: Where the log ended when its last chunk was read.
        self._looked_end = partition.log.written_end
        self.is_being_read = False
        self._read_at_bytes = self._exempt_from = partition.appended_bytes
        self._told: _News | None = None
        #: Of the last position that was asked.
        self._leader_epoch = LeaderEpoch(-1)
        #: Where the chunk ends that has answered it; None: there is none.
        self._sent_end: int | None = None
        partition.feeds[feeds.follower] = self

    def close(self) -> None:
        self.forget_position()
        if self.partition.feeds.get(self._feeds.follower) is self:
            del self.partition.feeds[self._feeds.follower]

    def forget_position(self) -> None:
        self.partition.wake()
        self.asked = self.early = self._sent_end = None

    def ask(self, position: ReplicaPosition) -> None:
        """Take a position that fits the log."""
        self._leader_epoch, self.asked = position.leader_epoch, position
        log, tail = self.partition.log, self.partition.tail
        is_in_tail = tail is not None and tail.has_memory
        self.had_all = position.end_offset >= (self._looked_end if is_in_tail else log.written_end)
        self.look()

    def sent_end(self, follower: ShippedTo) -> int | None:
        if self._leader_epoch != self.partition.led_epoch or self.is_being_read:
            return None
        if self.asked is None:
            return self._sent_end
        return follower.end_offset if self.asked.end_offset == follower.end_offset else None

    def hand_over(self) -> compiled.Shipper:
        assert self._feeds.shipper is not None, "there is one wherever there are tails"
        self.asked = self._sent_end = self._told = None
        return self._feeds.shipper

    def take_back(self, follower: ShippedTo, sent_end: int) -> None:
        self._looked_end = end_offset = follower.end_offset
        self._read_at_bytes = self.partition.appended_bytes
        if sent_end > end_offset:
            self._sent_end = sent_end
            return
        epoch, start = self._leader_epoch, follower.start_offset
        self.ask(ReplicaPosition(self.key, epoch, follower.node_epoch, end_offset, epoch, start))

    def look(self) -> None:
        """Say what the follower may have to be sent by now."""
        asked = self.asked
        if asked is None:
            if self.early is not None:
                self._feeds.on_due(self)
        elif self.lacks_records(asked) or self.partition.led_epoch != asked.leader_epoch:
            self._feeds.on_due(self)
        elif self not in self._feeds.news:
            self._feeds.on_news(self)

    @property
    def grown_bytes(self) -> int:
        """What producers have appended since the last chunk that was read."""
        return self.partition.appended_bytes - self._read_at_bytes

    @property
    def exempt_bytes(self) -> int:
        """What a move may send beyond its limit: as much as producers add, or it might not end."""
        return self.partition.appended_bytes - self._exempt_from

    def use_exemption(self, sent_bytes: int) -> int:
        """Returns how many of the bytes count against the limit of moves."""
        exempt = min(sent_bytes, self.exempt_bytes)
        self._exempt_from += exempt
        return sent_bytes - exempt

    def lacks_records(self, asked: ReplicaPosition) -> bool:
        return asked.end_offset < self.partition.log.written_end

    def chunk(
        self, records: bytes, next_offset: int, append_time_ms: int, earlier: AppendTimes
    ) -> ReplicaChunk:
        """Answer the position with records; the follower then sends the next one."""
        self.asked, self._sent_end = None, next_offset
        self._read_at_bytes = self.partition.appended_bytes
        self._looked_end = self.partition.log.written_end
        return self._tell(records, append_time_ms, earlier)

    def news_chunk(self) -> ReplicaChunk | None:
        """A chunk without records, which leaves the position waiting; None: nothing is new."""
        if self.asked is None:
            return None
        told = self._told
        chunk = self._tell(b"", -1, ())
        return None if self._told == told else chunk

    def _tell(self, records: bytes, append_time_ms: int, earlier: AppendTimes) -> ReplicaChunk:
        """A chunk with the news in the leadership of the position, which may be over."""
        partition, leader_epoch = self.partition, self._leader_epoch
        high_watermark, start_offset = partition.high_watermark, partition.log.start_offset
        # Only what compacts has a use for it.
        replicated_end = partition.replicated_end if partition.compacts else 0
        self._told = leader_epoch, high_watermark, start_offset, replicated_end
        fields = (
            self.key,
            leader_epoch,
            records,
            append_time_ms,
            high_watermark,
            start_offset,
            replicated_end,
            partition.forgotten_end,
            None,
            False,
            None,
            earlier,
            None,
        )
        return tuple.__new__(ReplicaChunk, fields)

"""The fetch stream to one node: partitions and credit out, batches in."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Coroutine
from itertools import zip_longest
from typing import Any

from logd_proto.v1 import log_pb2
from logd_wire.errors import LogdError
from logd_wire.http2.frames import Piece
from logd_wire.limits import BATCH_BYTES_MAX

from logd_client._core.consumer.fetch_state import FetchConfig
from logd_client._core.consumer.subscriptions import Subscribe
from logd_client._engine.cluster import NodeConnection
from logd_client._engine.consumer.fetched_records import split_records
from logd_client._engine.conversation import Conversation
from logd_client._transport.methods import FETCH

#: The entries of a response, each with its batches. The entry's own `records` may lack them.
Fetched = list[tuple[log_pb2.FetchedPartition, bytes]]


class FetchLink:
    """One stream. `account` names its credit; it says once when it broke."""

    def __init__(
        self,
        connection: NodeConnection,
        account: str,
        config: FetchConfig,
        on_frames: Callable[[FetchLink, Fetched], None],
        on_broken: Callable[[FetchLink, LogdError], None],
    ) -> None:
        self.connection = connection
        self.account = account
        self._on_frames = on_frames
        self._on_broken = on_broken
        # What takes effect with the first message of the stream.
        self._request = log_pb2.FetchRequest(
            credit_bytes=config.window_bytes,
            min_bytes=config.min_bytes,
            max_wait_ms=config.max_wait_ms,
            partition_max_bytes=config.partition_max_bytes,
            batch_bytes_max=BATCH_BYTES_MAX,
            read_committed=config.read_committed,
        )
        self.is_closed = self._dirty = False
        #: For each response that is received and not heard: the records taken out of it.
        self._taken: deque[list[bytes]] = deque()
        self._conversation = Conversation(
            connection,
            FETCH,
            "fetch",
            due=self._due,
            heard=self._heard,
            ended=self._ended,
            assemble=self._assemble,
        )

    @property
    def broken(self) -> bool:
        return self._conversation.broken

    def subscribe(self, wanted: Subscribe) -> None:
        self._request.add.add(
            subscription_id=wanted.subscription_id,
            topic_id=wanted.leader.topic_id,
            partition=wanted.partition,
            offset=wanted.offset,
            leader_epoch=wanted.leader.epoch,
        )
        self._changed()

    def unsubscribe(self, subscription_id: int) -> None:
        self._request.remove.append(subscription_id)
        self._changed()

    def grant(self, size: int) -> None:
        """Let the node send `size` bytes more."""
        self._request.credit_bytes += size
        self._changed()

    def _changed(self) -> None:
        self._dirty = True
        self._conversation.news()

    def _due(self) -> log_pb2.FetchRequest | None:
        if not self._dirty:
            return None
        request, self._request = self._request, log_pb2.FetchRequest()
        self._dirty = False
        return request

    def _assemble(self, pieces: list[Piece]) -> bytes:
        message, records = split_records(pieces)
        self._taken.append(records)
        return message

    def _heard(self, response: log_pb2.FetchResponse) -> None:
        parts = zip_longest(response.partitions, self._taken.popleft() if self._taken else ())
        self._on_frames(self, [(part, records or part.records) for part, records in parts])

    def _ended(self, error: LogdError) -> None:
        self._taken.clear()
        self._on_broken(self, error)

    def close(self) -> Coroutine[Any, Any, None]:
        """End the stream. It counts as closed before the result is awaited."""
        self.is_closed = True
        return self._conversation.close()

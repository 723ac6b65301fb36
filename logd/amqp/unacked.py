"""The delivery tags of one channel, and the client's answers to them.

Tags count the deliveries of a channel, across all its queues. An ack, nack or reject names a tag,
or all tags up to one. This module finds their deliveries, and passes the answer to the subscription
of each: at once, or in a transaction at its commit.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable
from dataclasses import dataclass
from itertools import chain

from logd_wire.errors import LogdError

from logd.amqp.edge import Handlers
from logd.amqp.errors import AmqpError, Code
from logd.model.topology import QueueRef
from logd.runtime.messages.subscription import Delivered, Delivery, Subscription


@dataclass(slots=True, eq=False)
class Source:
    """A consumer, or the gets from one queue. It lasts until its last delivery is answered."""

    queue: QueueRef
    subscription: Subscription
    #: The consumer's tag; empty for gets.
    tag: bytes = b""
    no_ack: bool = False
    exclusive: bool = False
    priority: int = 0
    #: 0: no limit.
    prefetch: int = 0
    unacked: int = 0
    is_retired: bool = False
    #: The consumer's own timeout, which replaces that of its queue.
    timeout_ms: int | None = None
    #: None of its unanswered deliveries is older.
    oldest_ms: int = 0


#: `Subscription.ack`, `requeue` or `reject`.
Settle = Callable[[Subscription, list[Delivered]], None]
#: The numbers are the tag and the time of the delivery.
_Entry = tuple[Source, Delivered, int, int]


class Unacked:
    """The deliveries of one channel that the client has not answered, by tag.

    `answered` gets each source whose deliveries were answered, how, and how many.
    """

    def __init__(self, answered: Callable[[Source, Settle, int], None]) -> None:
        self._answered = answered
        self._tag = 0
        self._entries: OrderedDict[int, _Entry] = OrderedDict()
        self.is_transactional = False
        self._uncommitted: list[tuple[Settle, list[_Entry]]] = []

    def handlers(self) -> Handlers:
        return {"basic.ack": self._answer, "basic.nack": self._nack, "basic.reject": self._reject}

    def add(self, source: Source, deliveries: list[Delivery], now_ms: int) -> int:
        """Give consecutive tags to new deliveries, and return the first."""
        entries, first = self._entries, self._tag + 1
        self._tag += len(deliveries)
        if not source.no_ack:
            if not source.unacked:
                source.oldest_ms = now_ms
            source.unacked += len(deliveries)
            for tag, (offset, _, earlier, lease) in enumerate(deliveries, first):
                entries[tag] = source, (offset, None, earlier, lease), tag, now_ms
        return first

    def has_older(self, source: Source, than_ms: int) -> bool:
        """Whether a delivery from before that time lacks an answer, or the commit of its answer."""
        if source.oldest_ms < than_ms:
            # Answers do not keep `oldest_ms` exact. One pass does so for all sources.
            oldest = {entry[0]: entry[3] for entry in reversed(self._entries.values())}
            for each, _, _, at_ms in chain.from_iterable(some for _, some in self._uncommitted):
                oldest[each] = min(at_ms, oldest.get(each, at_ms))
            for each, at_ms in oldest.items():
                each.oldest_ms = at_ms
        return source.oldest_ms < than_ms

    def clear(self) -> None:
        self._entries.clear()
        self._uncommitted.clear()

    def requeue_all(self) -> None:
        self._apply(Subscription.requeue, self._take_up_to(self._tag))

    def _reject(self, tag: int, requeue: bool) -> None:
        self._nack(tag, False, requeue)

    def _nack(self, tag: int, multiple: bool, requeue: bool) -> None:
        self._answer(tag, multiple, Subscription.requeue if requeue else Subscription.reject)

    def _answer(
        self, tag: int | list[int], multiple: bool, settle: Settle = Subscription.ack
    ) -> None:
        """A list has the tags of consecutive acks. Those before an unknown one take effect."""
        entries: list[_Entry] = []
        try:
            if isinstance(tag, list):
                entries += map(self._entries.pop, tag)
            elif multiple and (not tag or tag in self._entries):
                entries = self._take_up_to(tag or self._tag)
            else:
                entries = [self._entries.pop(tag)]
        except KeyError as unknown:
            raise AmqpError(Code.PRECONDITION_FAILED, f"unknown delivery tag {unknown}") from None
        finally:
            if not self.is_transactional:
                self._apply(settle, entries)
            elif entries:
                self._uncommitted.append((settle, entries))

    def _take_up_to(self, tag: int) -> list[_Entry]:
        entries, taken = self._entries, []
        while entries and next(iter(entries)) <= tag:
            taken.append(entries.popitem(last=False)[1])
        return taken

    def _apply(self, settle: Settle, entries: list[_Entry]) -> None:
        by_source: dict[Source, list[Delivered]] = {}
        for source, delivery, _, _ in entries:
            if source in by_source:
                by_source[source].append(delivery)
            else:
                by_source[source] = [delivery]
        for source, deliveries in by_source.items():
            settle(source.subscription, deliveries)
            source.unacked -= len(deliveries)
            self._answered(source, settle, len(deliveries))

    async def commit(self) -> None:
        answers, self._uncommitted = self._uncommitted, []
        for settle, entries in answers:
            self._apply(settle, entries)
        for source in {entry[0] for _, entries in answers for entry in entries}:
            try:
                await source.subscription.settled()
            except LogdError:
                if not source.subscription.ended:
                    raise

    def roll_back(self) -> None:
        """The deliveries are unanswered again, and stay with the client."""
        if self._uncommitted:
            self._entries |= {entry[2]: entry for _, some in self._uncommitted for entry in some}
            self._entries = OrderedDict(sorted(self._entries.items()))
            self._uncommitted = []

"""The state that handlers share, at three scopes.

    AmqpEdge (a listener) <- AmqpSession (a connection) <- Context (an open channel)

A handler gets a `Context`, and reaches the wider scopes through it.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Coroutine
from dataclasses import dataclass, field
from typing import Any, Final

from logd_wire.limits import KIB, MIB

from logd.amqp import methods
from logd.amqp.deliveries import DeliveryEncoder
from logd.amqp.errors import AmqpError, Code
from logd.amqp.handshake import Negotiated
from logd.amqp.memory import Unfinished
from logd.amqp.wire import READ_BYTES, Wire
from logd.model.node_config import LimitsSection
from logd.model.quotas import Measure
from logd.node.client_warnings import Warnings
from logd.node.network.scheduler import Share
from logd.node.services.messages import MessageSession
from logd.node.services.services import Services
from logd.runtime.budget import Tally
from logd.runtime.ports import Clock
from logd.runtime.rates import Throttle

#: The pseudo-queue of direct reply-to. A reply address is the prefix and the name of a real queue.
REPLY_TO: Final = "amq.rabbitmq.reply-to"
REPLY_PREFIX: Final = REPLY_TO + "."
#: A message of basic.get up to 1 MiB is on no budget once it is written, so few are under way.
_GETS_MAX: Final = 4
_LARGE_BYTES: Final = 2 * MIB
#: About the memory of a channel or a consumer, and how many a connection may always have.
_OBJECT_BYTES: Final = 8 * KIB
_FREE_OBJECTS: Final = 8

#: What is left of a method that has to wait. The channel's next method starts after it.
Continuation = Coroutine[Any, Any, None]
#: A handler takes the fields of its method.
Handlers = dict[str, Callable[..., Continuation | None]]


class AmqpEdge:
    """The state that the connections of a listener share."""

    def __init__(self, services: Services, clock: Clock, limits: LimitsSection) -> None:
        self.services = services
        self.clock = clock
        self.limits = limits
        self.warn = Warnings(logging.getLogger("logd.amqp"), clock)
        self.buffer = memoryview(bytearray(READ_BYTES))
        self.deliveries = DeliveryEncoder()
        self.unfinished = Unfinished(limits.produce_bytes // 2, clock.monotonic_ms)
        #: Of commands that wait for their turn.
        self.backlog_bytes = 0
        self.published = self.unroutable = self.under_way = 0


@dataclass(slots=True)
class AmqpSession:
    """The state that the channels of a connection share."""

    edge: AmqpEdge
    wire: Wire
    share: Share
    negotiated: Negotiated
    messages: MessageSession
    #: Closes the connection.
    fail: Callable[[AmqpError], None]
    #: Pauses or resumes reading, after the sizes below have changed.
    regulate: Callable[[], None]
    backlog_bytes: int = 0
    #: Of those, the large messages. They keep their place in `AmqpEdge.unfinished`.
    large_backlog_bytes: int = 0
    #: Whether a backlog has advanced since the last sweep, and no queue has run out of room since.
    backlog_moves: bool = False
    #: Copies of messages for further queues, since a publish has last let the loop go on.
    copies: int = 0
    transaction_bytes: int = 0
    subscriptions: int = 0
    channel_count: int = 0
    _objects: Tally = field(init=False)
    gets: asyncio.Semaphore = field(default_factory=lambda: asyncio.Semaphore(_GETS_MAX))
    #: The connection closes, and gets no more messages.
    is_ending: bool = False
    #: Cleared while the connection has lapsed, as `token_watch` describes.
    is_logged_in: asyncio.Event = field(default_factory=asyncio.Event)
    #: For publishes, and for basic.get.
    produced: Throttle = field(init=False)
    got: Throttle = field(init=False)

    def __post_init__(self) -> None:
        self.is_logged_in.set()
        self._objects = self.edge.services.records.tally(
            each_bytes=_OBJECT_BYTES, free=_FREE_OBJECTS
        )
        self.produced = self.throttle(Measure.PRODUCE_RATE)
        self.got = self.throttle(Measure.CONSUME_RATE)

    def throttle(self, measure: Measure) -> Throttle:
        return self.edge.services.quotas.throttle(self.share.user, self.share.client_id, measure)

    def count_objects(self) -> None:
        """Put its channels and consumers on the node's budget, or take them off."""
        self._objects.set(0 if self.is_ending else self.channel_count + self.subscriptions)

    def check_room(self) -> None:
        """Before a new channel or consumer. Raises AmqpError."""
        self.count_objects()
        if not self._objects.has_room:
            text = (
                "the node has no memory for further channels and consumers: close unused ones, or"
                " raise limits.fetch_bytes"
            )
            raise AmqpError(Code.RESOURCE_ERROR, text)

    def add_backlog(self, size: int) -> None:
        self.backlog_bytes += size
        if abs(size) > _LARGE_BYTES:
            self.large_backlog_bytes += size
        else:
            self.edge.backlog_bytes += size


class AbandonedError(Exception):
    """The end of a wait whose result nobody needs any more."""


class Context:
    """The state that the handlers of a channel share. `fail` closes the channel."""

    def __init__(
        self, number: int, session: AmqpSession, fail: Callable[[Exception], None]
    ) -> None:
        self.number = number
        self.session = session
        self.fail = fail
        self.last_queue = ""
        #: The queue of the channel's direct reply-to consumer.
        self.reply_queue = ""
        #: Held during queue.delete, whose reply precedes the basic.cancel that it causes.
        self.deleting = asyncio.Lock()
        self._is_abandoned = False
        self._wait: asyncio.Timeout | None = None

    def reply(self, name: str, *arguments: object, unless: bool = False) -> None:
        if not unless:
            self.session.wire.reply(methods.encode(self.number, name, *arguments))

    def queue_name(self, name: str) -> str:
        """An empty name means the queue that the channel has declared last."""
        if not (name or self.last_queue):
            raise AmqpError(Code.NOT_FOUND, "no previously declared queue")
        return name or self.last_queue

    async def unless_abandoned(self, waiting: Awaitable[object]) -> None:
        """Wait for something that has no deadline; raises AbandonedError after `abandon`."""
        try:
            async with asyncio.timeout(0 if self._is_abandoned else None) as self._wait:
                await waiting
        except TimeoutError:
            raise AbandonedError from None
        finally:
            self._wait = None

    def abandon(self) -> None:
        if self._wait is not None and not self._is_abandoned:
            self._wait.reschedule(0)
        self._is_abandoned = True

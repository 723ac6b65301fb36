"""Publishing to exchanges and consuming from queues, at any node.

    message -> rights -> routing -> produce budget -> each queue -> committed -> `done`

`route` checks a message and finds its queues. `try_send` passes it on without waiting, and `send`
is the path for a message that has to wait. A message is on the budget once for each queue, until
that queue has it or has refused it. Consecutive messages to the same queues travel as one parcel.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Final, Protocol

from logd_wire.errors import InvalidRequestError, LogdError, OutcomeUnknownError
from logd_wire.limits import KIB, MIB
from logd_wire.records import Headers, WireRecord

from logd.model.amqp_properties import USUAL, Handling, handling_of
from logd.model.amqp_values import MalformedError, to_text
from logd.model.messages import Message, delayed, ranked, to_record
from logd.model.routing import DelayedRoute, route
from logd.model.topology import QueueRef, not_found
from logd.model.vhosts import located
from logd.model.work import SessionOptions
from logd.node.access import Access
from logd.node.broker import Broker
from logd.node.caller import Caller, ForbiddenError
from logd.node.large_batches import body_bytes_max
from logd.node.quorum_queues import QuorumQueues
from logd.node.topology import TopologyService
from logd.runtime.messages.outbox import Parcel, is_overflow
from logd.runtime.messages.subscription import Subscription
from logd.runtime.ports import Clock
from logd.runtime.records.large_level import LARGE_LEVEL, admit_jobs
from logd.runtime.signal import Signal

#: What the objects of a message take beside its bytes.
_OVERHEAD_BYTES: Final = 600
#: A larger fan-out takes the budget queue by queue.
_AT_ONCE_BYTES_MAX: Final = 4 * MIB
#: The record of such a message needs no cluster level.
_SURELY_SMALL_BYTES: Final = MIB // 2
#: A parcel grows up to this size. Its messages are confirmed together.
_PARCEL_BYTES_MAX: Final = 128 * KIB
#: `send` lets the loop go on after so many queues.
_QUEUES_PER_STEP: Final = 64
_DESTINATIONS_REMEMBERED_MAX: Final = 100


@dataclass(slots=True)
class RoutedMessage:
    """A published message with the queues that it goes to, and later with its result."""

    record: WireRecord
    queues: Sequence[QueueRef]
    priority: int
    size: int
    #: The exchange and the routing keys.
    destination: tuple[str, ...]
    #: Gets each message that was sent once, when all its queues have answered.
    done: Callable[[list[RoutedMessage]], None]
    #: The edge's own number.
    number: int = 0
    #: Its publisher expects no answer, so it waits for memory instead of being refused.
    is_unconfirmed: bool = False
    is_mandatory: bool = False
    #: By queue id: the record for the queues behind a delayed exchange.
    delayed: Mapping[bytes, WireRecord] | None = None
    #: Why a queue may lack the message.
    error: LogdError | None = None
    #: Its parcels that are under way, and one more during `send`.
    unanswered: int = 0

    @property
    def has_overflowed(self) -> bool:
        """Whether only queues at their maximum length have refused it."""
        return is_overflow(self.error)


class Client(Protocol):
    """An edge's connection, as its session notifies it."""

    def rights_changed(self) -> None:
        """Check the login, and `check_read` for each consumer."""

    def blocked(self, low_on: str | None) -> None:
        """Messages wait for room on a "disk" or in "memory"; None: no longer."""


class MessageService:
    """The service that gives each connection its `MessageSession`."""

    def __init__(
        self, broker: Broker, access: Access, topology: TopologyService, clock: Clock
    ) -> None:
        self._broker = broker
        self._access = access
        self._topology = topology
        self._clock = clock
        self._quorum_queues = QuorumQueues(broker, clock)

    def session(self, caller: Caller, client: Client) -> MessageSession:
        """The state of one connection; the edge closes it."""
        return MessageSession(
            caller,
            client,
            broker=self._broker,
            access=self._access,
            topology=self._topology,
            quorum_queues=self._quorum_queues,
            clock=self._clock,
        )


class _RoutedParcel(Parcel):
    """A parcel with the messages that its records stand for."""

    __slots__ = ("messages", "pending", "queues", "room", "size")
    sender: MessageSession

    def __init__(self, session: MessageSession, queues: Sequence[QueueRef], together: bool) -> None:
        Parcel.__init__(self, session, [], together)
        self.queues = queues
        self.messages: list[RoutedMessage] = []
        #: An ordered set of the ids of the queues that have not answered all messages.
        self.pending: dict[bytes, None] = {}
        #: What is on the budget for each queue, and up to which size later messages may join.
        self.size, self.room = 0, 0 if together else _PARCEL_BYTES_MAX

    def add(self, routed: RoutedMessage, record: WireRecord) -> None:
        routed.unanswered += 1
        self.size += routed.size
        self.messages.append(routed)
        self.records.append(record)

    def waits_for_memory(self) -> bool:
        """Clients that give up must not fill the produce budget with waiting messages."""
        return self.messages[0].is_unconfirmed and not self.sender._is_closed

    def sent(self, queue_id: bytes, start: int, end: int, error: LogdError | None) -> None:
        session, messages = self.sender, self.messages
        if end - start == len(messages) and self.size <= _PARCEL_BYTES_MAX:
            session._budget.release(self.size)
        else:
            session._budget.release_each([routed.size for routed in messages[start:end]])
        if error:
            _refuse(messages[start:end], error)
        if end == len(messages):
            del self.pending[queue_id]
            if session._newest.get(queue_id) is self:
                del session._newest[queue_id]
            session._changed.set()
            if not self.pending:
                _answer(messages)


def _refuse(messages: Sequence[RoutedMessage], error: LogdError) -> None:
    for routed in messages:
        if routed.error is None or routed.has_overflowed:
            routed.error = error


def _answer(messages: Sequence[RoutedMessage]) -> None:
    finished: list[RoutedMessage] = []
    for routed in messages:
        routed.unanswered -= 1
        if not routed.unanswered:
            if finished and routed.done != finished[0].done:
                finished[0].done(finished)
                finished = []
            finished.append(routed)
    if finished:
        finished[0].done(finished)


def _record_for(routed: RoutedMessage, queue: QueueRef) -> WireRecord:
    late = routed.delayed and routed.delayed.get(queue.queue_id)
    return ranked(late or routed.record, routed.priority, queue)


def _variants(routed: RoutedMessage) -> Iterable[tuple[WireRecord, Sequence[QueueRef]]]:
    """The records of a message, each with its queues. Only priorities and delays make several."""
    if not (routed.priority or routed.delayed):
        for queue in routed.queues:
            if queue.config.max_priority > 0:
                break
        else:
            return ((routed.record, routed.queues),)
    variants: dict[Headers, tuple[WireRecord, list[QueueRef]]] = {}
    for queue in routed.queues:
        record = _record_for(routed, queue)
        variants.setdefault(record.headers, (record, []))[1].append(queue)
    return variants.values()


class MessageSession:
    """The publishes and subscriptions of one connection, checked against its caller's rights."""

    def __init__(
        self,
        caller: Caller,
        client: Client,
        *,
        broker: Broker,
        access: Access,
        topology: TopologyService,
        quorum_queues: QuorumQueues,
        clock: Clock,
    ) -> None:
        self.caller = caller
        self.owner = topology.new_owner()
        self._default_exchange = caller.full_name("")
        self.quorum_queues = quorum_queues
        self._client = client
        self._broker = broker
        self._access = access
        self._topology = topology
        self._clock = clock
        self._budget = broker.produce_budget(access.budget_holder(caller))
        #: By queue id: the last parcel, until that queue has answered it.
        self._newest: dict[bytes, _RoutedParcel] = {}
        #: The ids of the queues at which messages wait for room.
        self._blocked: set[bytes] = set()
        self._is_closed = False
        self._changed = Signal()
        #: Destinations that the caller may publish to under `_rights` and `_names`.
        self._allowed: set[str | tuple[str, ...]] = set()
        self._rights: object = None
        self._names: object = None
        access.watchers[client.rights_changed] = None

    async def close(self) -> None:
        """Delete the exclusive queues. Messages under way reach theirs, if those have room."""
        self._is_closed = True
        self._access.watchers.pop(self._client.rights_changed, None)
        await self._topology.release(self.owner)

    # --- publishing --------------------------------------------------------------------------

    def route(
        self,
        message: Message,
        key: str,
        handling: Handling,
        done: Callable[[list[RoutedMessage]], None],
    ) -> RoutedMessage:
        """Check a message, and find its queues by `key`."""
        exchange = to_text(message.exchange) if message.exchange else ""
        more_keys = () if handling is USUAL else handling.more_keys
        destination = (exchange, key, *more_keys)
        self._check(destination)
        record = to_record(message, handling, self._clock.wall_ms())
        exchange = self.caller.full_name(exchange) if exchange else self._default_exchange
        queues = route(self._broker.image.topology, exchange, key, message.properties, more_keys)
        size = _OVERHEAD_BYTES + len(message.properties) + len(message.body) + 64 * len(more_keys)
        routed = RoutedMessage(record, queues, handling.priority, size, destination, done)
        if type(queues) is DelayedRoute:
            ids = [queue.queue_id for queue in queues.delayed]
            routed.delayed = dict.fromkeys(ids, delayed(record))
        return routed

    def body_bytes_max(self, exchange: bytes, key: bytes, properties: bytes) -> int:
        """The largest body that is worth receiving. What else is wrong, `route` says later."""
        queues: Sequence[QueueRef] = ()
        with suppress(LogdError, MalformedError):
            message, handling = Message(exchange, key, properties, b""), handling_of(properties)
            queues = self.route(message, to_text(key), handling, lambda _: None).queues
        return body_bytes_max(self._broker, queues)

    def check_reachable(self, name: str) -> None:
        """Raise unless a message to the default exchange would reach this queue."""
        self._check(("", name))
        if self._topology.current.queue_named(full := self.caller.full_name(name)) is None:
            raise not_found("queue", full)

    def _check(self, destination: tuple[str, ...]) -> None:
        image, allowed = self._broker.image, self._allowed
        if image.access is not self._rights or image.topology is not self._names:
            self._rights, self._names = image.access, image.topology
            allowed.clear()
        subject = destination[0] or destination
        if subject in allowed:
            return
        holds = self._topology.check_publish(self.caller, destination[0], destination[1:])
        if holds and len(destination) == 2:
            if len(allowed) >= _DESTINATIONS_REMEMBERED_MAX:
                allowed.clear()
            allowed.add(subject)

    def try_send(self, routed: RoutedMessage) -> bool:
        """Send a message that was routed just now to one queue or more, unless it has to wait."""
        if routed.priority and self.quorum_queues.lack_type(routed.queues):
            return False
        if routed.size > _SURELY_SMALL_BYTES and self._broker.image.level < LARGE_LEVEL:
            return False
        size = routed.size * len(routed.queues)
        if self._blocked or size > _AT_ONCE_BYTES_MAX or not self._budget.try_acquire(size):
            return False
        for record, queues in _variants(routed):
            parcel = self._newest.get(queues[0].queue_id)
            if (
                parcel is None
                or parcel.is_taken
                or parcel.size + routed.size > parcel.room
                or parcel.messages[0].is_unconfirmed != routed.is_unconfirmed
                or (parcel.queues is not queues and parcel.queues != queues)
            ):
                parcel = self._new_parcel(queues, together=False)
            parcel.add(routed, record)
        return True

    async def send(self, messages: Sequence[RoutedMessage], *, together: bool = False) -> None:
        """Wait for room, not for the results. `together`: a queue gets its messages in one batch.

        After an exception or a cancellation, the messages are done with an error.
        """
        by_queue: dict[bytes, tuple[QueueRef, list[RoutedMessage]]] = {}
        for routed in messages:
            routed.unanswered += 1
            for queue in routed.queues:
                by_queue.setdefault(queue.queue_id, (queue, []))[1].append(routed)
        error: LogdError | None = OutcomeUnknownError("its channel was closed")
        try:
            for number, (target, some) in enumerate(by_queue.values(), 1):
                if number % _QUEUES_PER_STEP == 0:
                    await self._clock.sleep_ms(0)
                has_priority = any(routed.priority for routed in some)
                queue = await self.quorum_queues.with_type(target) if has_priority else target
                await admit_jobs(self._broker, (ranked(m.record, m.priority, queue) for m in some))
                await self._admit(some)
                parcel = self._new_parcel((queue,), together=together)
                for routed in some:
                    parcel.add(routed, _record_for(routed, queue))
            error = None
        except LogdError as refusal:
            error = refusal
            raise
        finally:
            if error:
                _refuse(messages, error)
            _answer(messages)

    async def _admit(self, messages: Sequence[RoutedMessage]) -> None:
        while self._blocked:
            await self._changed.next.wait()
        sizes = [routed.size for routed in messages]
        await self._budget.acquire_each(sizes)
        try:
            for routed in messages:
                self._check(routed.destination)
        except LogdError:
            self._budget.release_each(sizes)
            raise

    def _new_parcel(self, queues: Sequence[QueueRef], *, together: bool) -> _RoutedParcel:
        """Send a parcel, which the caller fills before the loop goes on."""
        parcel, newest = _RoutedParcel(self, queues, together), self._newest
        for queue in queues:
            queue_id = queue.queue_id
            if queue_id in newest:
                # A message that joined the older parcel would overtake this one.
                newest[queue_id].room = 0
            newest[queue_id], parcel.pending[queue_id] = parcel, None
        self._broker.messages.send(parcel.pending, parcel)
        return parcel

    def blocked(self, queue_id: bytes, is_blocked: bool, /) -> None:
        """See `Sender`."""
        was_blocked = bool(self._blocked)
        (self._blocked.add if is_blocked else self._blocked.discard)(queue_id)
        if is_blocked and not was_blocked:
            queue = self._topology.current.queue_by_id(queue_id)
            self._client.blocked("disk" if queue and queue.durable else "memory")
        elif was_blocked and not self._blocked:
            self._client.blocked(None)
        self._changed.set()

    async def flushed(self, name: str, *, to_count: bool = False) -> None:
        """Wait until the queue has what this session has sent to it.

        A lack of room ends the wait, so that the caller can go on to empty the queue. A count
        in memory waits on: the publisher would take it for a loss, and not notice the block.
        """
        queue = self._topology.current.queue_named(self.caller.full_name(name))
        if queue and (parcel := self._newest.get(queue.queue_id)):
            queue_id, waits_on = queue.queue_id, to_count and not queue.durable
            while queue_id in parcel.pending and (waits_on or queue_id not in self._blocked):
                await self._changed.next.wait()

    # --- consuming ---------------------------------------------------------------------------

    def readable_queue(self, name: str) -> QueueRef:
        return self._topology.readable_queue(self.caller, self.owner, name)

    def check_read(self, queue: QueueRef) -> None:
        self._topology.check_read(self.caller, queue.plain_name)

    async def subscribe(self, queue: QueueRef, options: SessionOptions) -> Subscription:
        """`queue` is from `readable_queue`. The edge closes the result."""
        rights, worker = self._broker.image.access, f"amqp {self.caller.peer}"
        try:
            subscription = await self._broker.messages.subscribe(queue, options, worker)
        except InvalidRequestError as error:
            text = f"{located('queue', queue.name)} in exclusive use"
            raise ForbiddenError(text, hint=error.hint) from None
        try:
            if rights is not self._broker.image.access:
                self.check_read(queue)
        except LogdError:
            subscription.stop(leave=True)
            raise
        return subscription

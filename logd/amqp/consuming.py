"""The consumers and gets of one channel.

A consumer's task takes the next messages from its queue only when the socket has taken the last
ones. A client that does not read thus leaves its messages in the queue.
"""

from __future__ import annotations

import asyncio
import secrets
from operator import attrgetter
from typing import Final

from logd_wire.errors import LogdError, UnknownTopicError
from logd_wire.limits import BASE_RECORD_BYTES_MAX

from logd.amqp import methods
from logd.amqp.deliveries import message_of
from logd.amqp.edge import REPLY_TO, Context, Handlers
from logd.amqp.errors import AmqpError, Code
from logd.amqp.frames import with_content
from logd.amqp.prefetch import Prefetch
from logd.amqp.publishing import Publishing
from logd.amqp.unacked import Settle, Source, Unacked
from logd.amqp.unused_arguments import warn_of_unused
from logd.model.amqp_values import Table, plain, to_text
from logd.model.node_status import ChannelStatus, ConsumerStatus
from logd.model.quotas import Measure
from logd.model.topology import QueueRef
from logd.model.vhosts import located
from logd.model.work import SessionOptions
from logd.node.services.consumer_timeouts import TIMEOUT_ARGUMENT, timeout_ms_of
from logd.runtime.messages.subscription import Delivery, Subscription
from logd.runtime.pacing import gather_paced

SUBSCRIPTIONS_MAX: Final = 4_096
#: For so many queues a channel keeps its subscription between two gets.
_GETTERS_MAX: Final = 16
#: The library under kombu. Celery changes its prefetch through it, without `global`.
_PY_AMQP: Final = "py-amqp"
_EARLIER: Final = attrgetter("earlier")


class Consuming:
    """The handlers of one channel for consumers, gets and their limits."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._session = context.session
        self._messages = context.session.messages
        self._topology = context.session.edge.services.topology
        self._timeouts = context.session.edge.services.messages.consumer_timeouts
        self.unacked = Unacked(self._answered)
        self._sources: set[Source] = set()
        self._consumers: dict[bytes, Source] = {}
        self._tasks: dict[Source, asyncio.Task[None]] = {}
        #: By queue id and `no_ack`, which the queue counts apart.
        self._getters: dict[tuple[bytes, bool], Source] = {}
        #: The queues of getters to which the channel has requeued nothing since the last get.
        self._unchanged: set[bytes] = set()
        self._prefetch = Prefetch(self._consumers)
        self._next_prefetch = 0
        self._is_halted = False

    def handlers(self) -> Handlers:
        return {
            **self.unacked.handlers(),
            "basic.qos": self._qos,
            "basic.consume": self._consume,
            "basic.cancel": self._cancel,
            "basic.cancel-ok": lambda _: None,
            "basic.get": self._get,
            "basic.recover": self._recover,
            "basic.recover-async": lambda requeue: self._recover(requeue, no_wait=True),
            "channel.flow": self._flow,
        }

    def check_rights(self) -> None:
        try:
            for source in self._sources:
                if source.tag or source.unacked:
                    self._messages.check_read(source.queue)
        except LogdError as error:
            self._context.fail(error)

    def check_timeouts(self, now_ms: int) -> None:
        """Close the channel if it has held a message for longer than its consumer timeout."""
        for source in self._sources:
            if source.unacked and not self._is_halted:
                timeout_ms = source.timeout_ms or self._timeouts.of(source.queue.queue_id)
                if timeout_ms and self.unacked.has_older(source, now_ms - timeout_ms):
                    self._time_out(source.queue, timeout_ms)

    def _time_out(self, queue: QueueRef, timeout_ms: int) -> None:
        text = (
            f"delivery acknowledgement on channel {self._context.number} timed out after "
            f"{timeout_ms} ms, for {located('queue', queue.name)}: acknowledge sooner, lower the "
            "prefetch, or raise the consumer timeout"
        )
        self._context.fail(AmqpError(Code.PRECONDITION_FAILED, text))
        # The close may wait behind a blocked publish, and the messages must not.
        for source in self._sources:
            source.subscription.stop(leave=True)

    @property
    def subscriptions(self) -> int:
        return len(self._sources)

    def status(self, publishing: Publishing) -> ChannelStatus:
        return ChannelStatus(
            number=self._context.number,
            confirms=publishing.confirms,
            transactional=publishing.is_transactional,
            prefetch=self._next_prefetch,
            global_prefetch=self._prefetch.limit,
            unacknowledged=sum(each.unacked for each in self._sources),
            unconfirmed=publishing.unconfirmed,
            consumers=tuple(map(self._consumer_status, self._consumers.values())),
        )

    def _consumer_status(self, source: Source) -> ConsumerStatus:
        return ConsumerStatus(
            tag=source.tag.decode(errors="replace"),
            queue=source.queue.name,
            no_ack=source.no_ack,
            exclusive=source.exclusive,
            prefetch=source.prefetch,
            timeout_ms=source.timeout_ms or self._timeouts.of(source.queue.queue_id) or 0,
            priority=source.priority,
            active=bool(source.unacked) or not source.queue.config.single_active_consumer,
        )

    def halt(self) -> None:
        """Deliver nothing more."""
        self._is_halted = True
        for source in list(self._consumers.values()):
            self._stop(source)

    async def close(self) -> None:
        self.halt()
        sources, self._sources = self._sources, set()
        self._session.subscriptions -= len(sources)
        self.unacked.clear()
        closing = (source.subscription.close() for source in sources)
        await gather_paced(self._session.edge.clock, closing)

    @property
    def _delivers(self) -> bool:
        return not (self._is_halted or self._session.is_ending)

    # --- limits and answers ------------------------------------------------------------------

    def _qos(self, size: int, count: int, is_global: bool) -> None:
        if size:
            raise AmqpError(Code.NOT_IMPLEMENTED, f"prefetch_size!=0 ({size})")
        if is_global:
            self._prefetch.set_global(count)
        else:
            self._next_prefetch = count
            if self._session.negotiated.software == _PY_AMQP:
                self._prefetch.adjust(count)
        self._context.reply("basic.qos-ok")

    def _flow(self, active: bool) -> None:
        self._prefetch.flows = active
        self._prefetch.offer()
        self._context.reply("channel.flow-ok", active)

    def _recover(self, requeue: bool, *, no_wait: bool = False) -> None:
        if not requeue:
            raise AmqpError(Code.NOT_IMPLEMENTED, "requeue=false")
        self.unacked.requeue_all()
        self._context.reply("basic.recover-ok", unless=no_wait)

    def _answered(self, source: Source, settle: Settle, count: int) -> None:
        if settle is Subscription.requeue:
            self._unchanged.discard(source.queue.queue_id)
        if source.tag:
            self._prefetch.release(count)
        if source.is_retired:
            self._retire(source)

    async def _subscribe(self, queue: QueueRef, options: SessionOptions) -> Source:
        if self._session.subscriptions >= SUBSCRIPTIONS_MAX:
            text = f"a connection has at most {SUBSCRIPTIONS_MAX} consumers"
            raise AmqpError(Code.NOT_ALLOWED, text)
        self._session.check_room()
        source = Source(queue, await self._messages.subscribe(queue, options))
        self._sources.add(source)
        self._session.subscriptions += 1
        return source

    def _retire(self, source: Source) -> None:
        source.is_retired = True
        if not source.unacked:
            self._sources.remove(source)
            self._session.subscriptions -= 1
            source.subscription.stop(leave=True)

    # --- consumers ---------------------------------------------------------------------------

    async def _consume(
        self,
        name: str,
        tag: bytes,
        no_local: bool,
        no_ack: bool,
        exclusive: bool,
        no_wait: bool,
        arguments: Table,
    ) -> None:
        if tag in self._consumers:
            raise AmqpError(Code.NOT_ALLOWED, f"attempt to reuse consumer tag {to_text(tag)!r}")
        if not no_ack:
            self._prefetch.before_consume()
        options = SessionOptions(priority=_priority(arguments), exclusive=exclusive, no_ack=no_ack)
        if name == REPLY_TO:
            name = await self._declare_reply_queue(no_ack)
        queue = self._messages.readable_queue(self._context.queue_name(name))
        source = await self._subscribe(queue, options)
        given = {"no-local": True, **arguments} if no_local else arguments
        source.timeout_ms = timeout_ms_of(arguments)
        used = ["x-priority", TIMEOUT_ARGUMENT] if source.timeout_ms else ["x-priority"]
        warn_of_unused(self._context, "basic.consume", queue.plain_name, given, used)
        source.tag = tag or f"amq.ctag-{secrets.token_urlsafe(16)}".encode()
        source.no_ack, source.prefetch = no_ack, 0 if no_ack else self._next_prefetch
        source.exclusive, source.priority = exclusive, options.priority
        self._context.reply("basic.consume-ok", source.tag, unless=no_wait)
        if self._delivers:
            self._consumers[source.tag] = source
            self._tasks[source] = asyncio.create_task(self._session.share.run(self._serve, source))
            self._prefetch.offer()

    async def _declare_reply_queue(self, no_ack: bool) -> str:
        if not no_ack:
            raise AmqpError(Code.PRECONDITION_FAILED, "reply consumer cannot acknowledge")
        if self._context.reply_queue:
            raise AmqpError(Code.PRECONDITION_FAILED, "reply consumer already set")
        queue = await self._topology.declare_queue(
            self._messages.caller,
            self._messages.owner,
            "",
            exclusive=True,
            auto_delete=True,
            for_replies=True,
        )
        self._context.reply_queue = queue.plain_name
        return queue.plain_name

    async def _cancel(self, tag: bytes, no_wait: bool) -> None:
        if source := self._consumers.get(tag):
            self._stop(source)
            self._prefetch.offer()
            await source.subscription.cancel()
            self._retire(source)
        self._context.reply("basic.cancel-ok", tag, unless=no_wait)

    def _stop(self, source: Source) -> None:
        del self._consumers[source.tag]
        self._tasks.pop(source).cancel()
        self._prefetch.stop_waiting(source)
        source.subscription.set_window(0)
        if source.queue.plain_name == self._context.reply_queue:
            self._context.reply_queue = ""

    async def _serve(self, source: Source) -> None:
        # Each consumer has its own, so that those of one connection take turns.
        throttle = self._session.throttle(Measure.CONSUME_RATE)
        try:
            while self._delivers:
                await self._session.wire.drained()
                if throttle.delay_ms:
                    source.subscription.sent()
                    await throttle.wait()
                if not self._session.is_logged_in.is_set():
                    source.subscription.sent()
                    await self._session.is_logged_in.wait()
                deliveries = source.subscription.receive(throttle.read_bytes_max)
                throttle.charge(self._deliver(source, await deliveries))
                if source.subscription.has_deliveries:
                    await asyncio.sleep(0)
        except UnknownTopicError:
            async with self._context.deleting:
                self._stop(source)
            self._retire(source)
            self._prefetch.offer()
            if "consumer_cancel_notify" in self._session.negotiated.capabilities:
                self._context.reply("basic.cancel", source.tag, True)
        except Exception as error:
            self._context.fail(error)

    def _deliver(self, source: Source, deliveries: list[Delivery]) -> int:
        """Returns the bytes that it has sent."""
        may_deliver = self._delivers and self._session.is_logged_in.is_set()
        count = self._prefetch.admit(source, len(deliveries)) if may_deliver else 0
        if count < len(deliveries):
            source.subscription.give_back(deliveries[count:])
            source.subscription.give_back_inbox()
        frames = self._frames(source, deliveries[:count]) if count else b""
        if frames:
            self._session.wire.push(frames)
        if self._prefetch.limit:
            self._prefetch.offer()
        return len(frames)

    def _frames(self, source: Source, deliveries: list[Delivery], waiting: int = 0) -> bytes:
        """Hand the messages over to the client, and return what tells it so."""
        channel, frame_max = self._context.number, self._session.negotiated.frame_max
        now_ms = self._session.edge.clock.monotonic_ms()
        name, tag = source.queue.plain_name, self.unacked.add(source, deliveries, now_ms)
        again = any(map(_EARLIER, deliveries))
        counted = again and self._messages.counts_deliveries(source.queue)
        if source.tag:
            frames = self._session.edge.deliveries.encode(
                deliveries,
                name,
                source.tag,
                first_tag=tag,
                channel=channel,
                frame_max=frame_max,
                counted=counted,
            )
        else:
            exchange, key, properties, body = message_of(deliveries[0], name, counted=counted)
            method = methods.encode(channel, "basic.get-ok", tag, again, exchange, key, waiting)
            frames = with_content(method, channel, properties, body, frame_max)
        if source.no_ack:
            source.subscription.ack(deliveries)
        return frames

    # --- gets --------------------------------------------------------------------------------

    async def _get(self, name: str, no_ack: bool) -> None:
        session = self._session
        if not session.is_logged_in.is_set():
            await self._context.unless_abandoned(session.is_logged_in.wait())
        if session.got.delay_ms:
            await self._context.unless_abandoned(session.got.wait(unless=lambda: session.is_ending))
        queue = self._messages.readable_queue(self._context.queue_name(name))
        source = self._getters.get((queue.queue_id, no_ack)) or await self._new_getter(
            queue, no_ack
        )
        await self._messages.flushed(queue.plain_name)
        if queue.queue_id not in self._unchanged:
            await self._topology.counts(queue)
            self._unchanged.add(queue.queue_id)
        async with self._session.gets:
            await self._context.unless_abandoned(self._session.wire.drained())
            await self._context.unless_abandoned(source.subscription.until_within_budget())
            delivery, waiting = await source.subscription.get()
        try:
            self._messages.check_read(queue)
            if delivery is None:
                self._context.reply("basic.get-empty", "")
            elif self._delivers:
                size = len(delivery.record.value or b"")
                frames = self._frames(source, [delivery], waiting)
                self._session.got.charge(len(frames))
                self._session.wire.reply(frames)
                del delivery, frames
                if size > BASE_RECORD_BYTES_MAX:
                    await self._context.unless_abandoned(self._session.wire.drained())
            else:
                source.subscription.give_back([delivery])
        finally:
            source.subscription.sent()

    async def _new_getter(self, queue: QueueRef, no_ack: bool) -> Source:
        idle = [key for key, each in self._getters.items() if not each.unacked]
        for key in idle[: 1 - _GETTERS_MAX]:
            self._unchanged.discard(key[0])
            self._retire(self._getters.pop(key))
        source = self._getters[queue.queue_id, no_ack] = await self._subscribe(
            queue, SessionOptions(consumes=False, no_ack=no_ack)
        )
        source.no_ack = no_ack
        return source


def _priority(arguments: Table) -> int:
    priority = plain(arguments.get("x-priority", 0))
    if type(priority) is not int or priority >= 2**63:
        raise AmqpError(Code.PRECONDITION_FAILED, "invalid arg 'x-priority': expected an integer")
    return priority

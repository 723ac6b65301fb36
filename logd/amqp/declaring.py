"""The methods of exchanges, queues and bindings: each becomes a call of the topology service.

A declare, purge or delete of a queue first waits for the connection's publishes to it, because
programs expect its count to include their own messages.
"""

from __future__ import annotations

from functools import partial

from logd_wire.errors import UnknownTopicError

from logd.amqp.edge import REPLY_PREFIX, REPLY_TO, Context, Continuation, Handlers
from logd.amqp.unused_arguments import warn_of_unused
from logd.model.amqp_values import Table
from logd.model.declarations import QUEUE_ARGUMENTS, binding_arguments
from logd.model.topology import DELAYED, Binding
from logd.node.services.consumer_timeouts import TIMEOUT_ARGUMENT, timeout_ms_of


class Declaring:
    """The handlers of one channel for exchanges, queues and bindings."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._topology = context.session.edge.services.topology
        self._timeouts = context.session.edge.services.messages.consumer_timeouts
        self._quorum_queues = context.session.edge.services.messages.quorum_queues
        self._messages = context.session.messages
        self._caller, self._owner = self._messages.caller, self._messages.owner

    def handlers(self) -> Handlers:
        return {
            "exchange.declare": self._declare_exchange,
            "exchange.delete": self._delete_exchange,
            "exchange.bind": partial(self._change_binding, "exchange.bind"),
            "exchange.unbind": partial(self._change_binding, "exchange.unbind"),
            "queue.declare": self._declare_queue,
            "queue.delete": self._delete_queue,
            "queue.purge": self._purge,
            "queue.bind": partial(self._change_binding, "queue.bind"),
            "queue.unbind": self._unbind_queue,
        }

    async def _declare_exchange(
        self,
        name: str,
        kind: str,
        passive: bool,
        durable: bool,
        auto_delete: bool,
        internal: bool,
        no_wait: bool,
        arguments: Table,
    ) -> None:
        if passive:
            self._topology.exchange(self._caller, name)
        else:
            await self._topology.declare_exchange(
                self._caller,
                name,
                kind,
                durable=durable,
                auto_delete=auto_delete,
                internal=internal,
                arguments=arguments,
            )
            used = ["alternate-exchange", *["x-delayed-type"] * (kind == DELAYED)]
            warn_of_unused(self._context, "exchange.declare", name, arguments, used)
        self._context.reply("exchange.declare-ok", unless=no_wait)

    async def _delete_exchange(self, name: str, if_unused: bool, no_wait: bool) -> None:
        await self._topology.delete_exchange(self._caller, name, if_unused=if_unused)
        self._context.reply("exchange.delete-ok", unless=no_wait)

    async def _declare_queue(
        self,
        name: str,
        passive: bool,
        durable: bool,
        exclusive: bool,
        auto_delete: bool,
        no_wait: bool,
        arguments: Table,
    ) -> None:
        if name == REPLY_TO or name.startswith(REPLY_PREFIX):
            if name != REPLY_TO:
                self._messages.check_reachable(name.removeprefix(REPLY_PREFIX))
            self._context.reply("queue.declare-ok", name, 0, 1, unless=no_wait)
            return
        # A queue that expires or loses its last consumer meanwhile is declared once more.
        for is_last in (passive, True):
            if passive:
                queue = self._topology.queue(
                    self._caller, self._owner, self._context.queue_name(name)
                )
            else:
                before = self._topology.current
                queue = await self._topology.declare_queue(
                    self._caller,
                    self._owner,
                    name,
                    durable=durable,
                    exclusive=exclusive,
                    auto_delete=auto_delete,
                    arguments=arguments,
                )
                used = {*QUEUE_ARGUMENTS, "x-queue-type"}
                if timeout_ms := timeout_ms_of(arguments):
                    used.add(TIMEOUT_ARGUMENT)
                    await self._timeouts.declared(queue, timeout_ms)
                warn_of_unused(self._context, "queue.declare", queue.plain_name, arguments, used)
                is_new = before.queue_by_id(queue.queue_id) is None
                asked = arguments.get("x-queue-type")
                await self._quorum_queues.declared(queue, asked, is_new=is_new)
            flushed = self._messages.flushed(queue.plain_name, to_count=True)
            await self._context.unless_abandoned(flushed)
            try:
                waiting, consumers = await self._topology.counts(queue)
                break
            except UnknownTopicError:
                if is_last:
                    raise
        name = self._context.last_queue = queue.plain_name
        self._context.reply("queue.declare-ok", name, waiting, consumers, unless=no_wait)

    async def _delete_queue(
        self, name: str, if_unused: bool, if_empty: bool, no_wait: bool
    ) -> None:
        name = self._context.queue_name(name)
        await self._messages.flushed(name)
        async with self._context.deleting:
            count = await self._topology.delete_queue(
                self._caller, self._owner, name, if_unused=if_unused, if_empty=if_empty
            )
            self._context.reply("queue.delete-ok", count, unless=no_wait)

    async def _purge(self, name: str, no_wait: bool) -> None:
        name = self._context.queue_name(name)
        await self._messages.flushed(name)
        count = await self._topology.purge(self._caller, self._owner, name)
        self._context.reply("queue.purge-ok", count, unless=no_wait)

    def _unbind_queue(self, name: str, exchange: str, key: str, arguments: Table) -> Continuation:
        return self._change_binding("queue.unbind", name, exchange, key, False, arguments)

    async def _change_binding(
        self, method: str, destination: str, source: str, key: str, no_wait: bool, arguments: Table
    ) -> None:
        to_exchange = method.startswith("exchange.")
        if not (to_exchange or destination):
            destination = self._context.queue_name("")
            key = key or destination
        binding = Binding(source, destination, key, binding_arguments(arguments), to_exchange)
        change = self._topology.bind if method.endswith(".bind") else self._topology.unbind
        await change(self._caller, self._owner, binding)
        self._context.reply(f"{method}-ok", unless=no_wait)

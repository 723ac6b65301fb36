"""Listing and declaring exchanges, queues and bindings; routing and publishing single messages."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Final

from logd_proto.v1 import admin_pb2
from logd_wire.errors import InvalidRequestError
from logd_wire.limits import KIB

from logd.model.amqp_properties import checked_properties
from logd.model.amqp_values import TABLE_BYTES_MAX, decode_table, plain, short_string
from logd.model.declarations import binding_arguments
from logd.model.topology import Binding, Exchange
from logd.model.vhosts import DEFAULT_VHOST, check_full_name, check_vhost, split_name
from logd.node.caller import Caller
from logd.node.checks import INT32_MAX, check_range
from logd.node.services.single_publish import publish
from logd.rpc.edge import Edge
from logd.runtime.pacing import Pacer

PAGE_BYTES: Final = 256 * KIB
ROUTE_ENTRIES_MAX: Final = 1_000
PAGE_QUEUES_MAX: Final = 500


class ExchangeHandlers:
    """The calls of this family."""

    def __init__(self, edge: Edge) -> None:
        self._topology = edge.services.topology
        self._clock = edge.clock
        self._messages = edge.services.messages

    async def list_exchanges(
        self, _request: admin_pb2.ListExchangesRequest, caller: Caller
    ) -> admin_pb2.ListExchangesResponse:
        return admin_pb2.ListExchangesResponse(
            exchanges=[
                self._summary(each, len(self._topology.bindings_of(caller, each)))
                async for each in Pacer(self._clock).each(self._topology.exchanges(caller))
            ]
        )

    async def list_memory_queues(
        self, request: admin_pb2.ListMemoryQueuesRequest, caller: Caller
    ) -> admin_pb2.ListMemoryQueuesResponse:
        every = self._topology.memory_queues(caller, request.contains)
        check_range("skip", request.skip, 0, INT32_MAX)
        check_range("limit", request.limit, 0, PAGE_QUEUES_MAX)
        page = every[request.skip : request.skip + request.limit]
        response = admin_pb2.ListMemoryQueuesResponse(total=len(every))
        for queue, counts in zip(page, await self._topology.quick_counts(page), strict=True):
            summary = response.queues.add(
                name=queue.name,
                node_id=queue.node_id,
                exclusive=bool(queue.owner),
                auto_delete=queue.config.auto_delete,
            )
            if counts is not None:
                summary.waiting, summary.consumers = counts
        return response

    async def clear_memory_queue(
        self, request: admin_pb2.ClearMemoryQueueRequest, caller: Caller
    ) -> admin_pb2.ClearMemoryQueueResponse:
        vhost, name = split_name(check_full_name(request.name))
        count = await self._topology.clear_memory_queue(
            replace(caller, vhost=vhost), name, delete=request.delete_queue
        )
        return admin_pb2.ClearMemoryQueueResponse(messages=count)

    async def delete_exchange(
        self, request: admin_pb2.DeleteExchangeRequest, caller: Caller
    ) -> admin_pb2.DeleteExchangeResponse:
        vhost, name = split_name(request.name)
        await self._topology.delete_exchange(replace(caller, vhost=vhost), name)
        return admin_pb2.DeleteExchangeResponse()

    async def describe_exchange(
        self, request: admin_pb2.DescribeExchangeRequest, caller: Caller
    ) -> admin_pb2.DescribeExchangeResponse:
        check_range("skip", request.skip, 0, INT32_MAX)
        exchange = self._topology.describe_exchange(caller, request.name)
        bindings = self._topology.bindings_of(caller, exchange)
        response = admin_pb2.DescribeExchangeResponse(
            exchange=self._summary(exchange, len(bindings))
        )
        size = 0
        async for binding in Pacer(self._clock).each(bindings[request.skip :]):
            response.bindings.append(described := _binding(binding))
            size += described.ByteSize()
            if size >= PAGE_BYTES:
                break
        return response

    async def declare(
        self, request: admin_pb2.DeclareRequest, caller: Caller
    ) -> admin_pb2.DeclareResponse:
        check_vhost(vhost := request.vhost or DEFAULT_VHOST)
        caller, owner = replace(caller, vhost=vhost), self._topology.new_owner()
        arguments = decode_table(request.arguments)[0] if request.arguments else {}
        exchange, queue, binding = request.exchange, request.queue, request.binding
        if exchange.name:
            await self._topology.declare_exchange(
                caller,
                exchange.name,
                exchange.type,
                durable=exchange.durable,
                auto_delete=exchange.auto_delete,
                internal=exchange.internal,
                arguments=arguments,
            )
        elif queue.name:
            is_new = caller.full_name(queue.name) not in self._topology.current.queues
            declared = await self._topology.declare_queue(
                caller,
                owner,
                queue.name,
                durable=True,
                auto_delete=queue.auto_delete,
                arguments=arguments,
            )
            asked = arguments.get("x-queue-type")
            await self._messages.quorum_queues.declared(declared, asked, is_new=is_new)
        elif binding.source and binding.destination:
            route = binding.source, binding.destination, binding.routing_key
            asked = Binding(*route, binding_arguments(arguments), binding.to_exchange)
            await self._topology.bind(caller, owner, asked)
        else:
            raise InvalidRequestError("the declaration names no exchange, queue or binding")
        return admin_pb2.DeclareResponse()

    async def route_message(
        self, request: admin_pb2.MessageRequest, caller: Caller
    ) -> admin_pb2.MessageResponse:
        self._topology.describe_exchange(caller, request.exchange)
        return self._route(request, _properties(request), caller)

    async def publish_message(
        self, request: admin_pb2.MessageRequest, caller: Caller
    ) -> admin_pb2.MessageResponse:
        properties = _properties(request)
        where = caller, request.exchange, request.routing_key
        queues = await publish(self._messages, *where, properties=properties, body=request.body)
        route = self._route(request, properties, caller)
        route.routed = bool(queues)
        return route

    def _summary(self, exchange: Exchange, binding_count: int) -> admin_pb2.ExchangeSummary:
        topology = self._topology.current
        policy = topology.exchange_policy(exchange.name)
        return admin_pb2.ExchangeSummary(
            name=exchange.name,
            kind=exchange.kind,
            durable=exchange.durable,
            auto_delete=exchange.auto_delete,
            internal=exchange.internal,
            alternate=topology.alternate_of(exchange),
            binding_count=binding_count,
            policy=policy.name if policy else "",
        )

    def _route(
        self, request: admin_pb2.MessageRequest, properties: bytes, caller: Caller
    ) -> admin_pb2.MessageResponse:
        queues, bindings = self._topology.trace(
            caller, request.exchange, request.routing_key, properties
        )
        route = admin_pb2.MessageResponse(
            queues=queues[:ROUTE_ENTRIES_MAX], queue_count=len(queues), routed=bool(queues)
        )
        size = 0
        for each in bindings[:ROUTE_ENTRIES_MAX]:
            size += route.steps.add(source=each.source, binding=_binding(each)).ByteSize()
            if size >= PAGE_BYTES:
                break
        return route


def _properties(request: admin_pb2.MessageRequest) -> bytes:
    short_string(request.routing_key)
    check_range("the size of the properties", len(request.properties_json), 0, TABLE_BYTES_MAX)
    try:
        values = json.loads(request.properties_json or "{}")
    except (ValueError, RecursionError):
        values = None
    if not isinstance(values, dict):
        raise InvalidRequestError("the properties are not a JSON object")
    return checked_properties({"delivery_mode": 2} | values)


def _binding(binding: Binding) -> admin_pb2.ExchangeBinding:
    arguments = plain(decode_table(binding.arguments)[0]) if binding.arguments else {}
    return admin_pb2.ExchangeBinding(
        destination=binding.destination,
        to_exchange=binding.to_exchange,
        routing_key=binding.key,
        arguments_json=json.dumps(arguments),
    )

"""The admin client's calls on exchanges and policies."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

from logd_proto.v1 import admin_pb2, exchange_pb2
from logd_wire.errors import ConfigError, RecordTooLargeError
from logd_wire.limits import MIB

from logd_client._engine.retrying_calls import RetryingCalls
from logd_client._transport import methods
from logd_client.exchange_values import (
    BindingInfo,
    ExchangeDescription,
    ExchangeInfo,
    MemoryQueueInfo,
    MessageRoute,
    PolicyInfo,
)


def policy_message(definition: Mapping[str, Any], **fields: Any) -> exchange_pb2.Policy:
    try:
        return exchange_pb2.Policy(definition_json=json.dumps({**definition}), **fields)
    except (TypeError, ValueError, RecursionError) as error:
        raise ConfigError(
            f"the policy cannot be sent: {error}",
            hint="pass Unicode text, a dict as the definition, and an integer as the priority",
        ) from None


class ExchangeAdmin:
    """The admin client's calls on exchanges. It runs on the loop; raises what the node answers."""

    def __init__(self, calls: RetryingCalls) -> None:
        self._calls = calls

    async def list_exchanges(self) -> list[ExchangeInfo]:
        answer = await self._calls.read(methods.LIST_EXCHANGES, admin_pb2.ListExchangesRequest())
        return [_exchange(each) for each in answer.exchanges]

    async def set_policy(self, definition: Mapping[str, Any], **fields: Any) -> bool:
        policy = policy_message(definition, **fields)
        request = admin_pb2.SetPolicyRequest(policy=policy, request_id=self._calls.new_id())
        return bool((await self._calls.change_once(methods.SET_POLICY, request)).changed)

    async def delete_policy(self, vhost: str, name: str) -> bool:
        try:
            request = admin_pb2.DeletePolicyRequest(vhost=vhost, name=name)
        except (TypeError, ValueError):
            raise ConfigError(f"{name!a:.64} in {vhost!a:.64} cannot name a policy") from None
        request.request_id = self._calls.new_id()
        return bool((await self._calls.change_once(methods.DELETE_POLICY, request)).existed)

    async def list_policies(self, vhost: str | None) -> list[PolicyInfo]:
        found: list[PolicyInfo] = []
        request = admin_pb2.ListPoliciesRequest()
        while True:
            answer = await self._calls.read(methods.LIST_POLICIES, request)
            found += map(_policy, answer.policies)
            if not answer.more:
                return [each for each in found if vhost in (None, each.vhost)]
            request.after_vhost, request.after_name = found[-1].vhost, found[-1].name

    async def memory_queues(
        self, contains: str, skip: int, limit: int
    ) -> tuple[list[MemoryQueueInfo], int]:
        if not all(type(each) is int and 0 <= each < 2**31 for each in (skip, limit)):
            raise ConfigError(f"skip is {skip!r} and limit is {limit!r}", hint="pass whole numbers")
        request = admin_pb2.ListMemoryQueuesRequest(
            contains=str(contains).encode(errors="replace").decode(),
            skip=skip,
            limit=limit,
        )
        answer = await self._calls.read(methods.LIST_MEMORY_QUEUES, request)
        return list(map(_memory_queue, answer.queues)), answer.total

    async def clear_memory_queue(self, name: str, *, delete: bool) -> int:
        try:
            request = admin_pb2.ClearMemoryQueueRequest(name=name, delete_queue=delete)
        except (TypeError, ValueError):
            raise ConfigError(f"{name!a:.64} cannot name a queue") from None
        answer = await self._calls.change_at_most_once(methods.CLEAR_MEMORY_QUEUE, request)
        return int(answer.messages)

    async def delete(self, name: str) -> None:
        _check_name(name)
        request = admin_pb2.DeleteExchangeRequest(name=name)
        await self._calls.change_again(methods.DELETE_EXCHANGE, request)

    async def describe(self, name: str) -> ExchangeDescription:
        _check_name(name)
        bindings: list[BindingInfo] = []
        while True:
            request = admin_pb2.DescribeExchangeRequest(name=name, skip=len(bindings))
            answer = await self._calls.read(methods.DESCRIBE_EXCHANGE, request)
            bindings += map(_binding, answer.bindings)
            if not answer.bindings or len(bindings) >= answer.exchange.binding_count:
                return ExchangeDescription(_exchange(answer.exchange), tuple(bindings))

    async def route(self, name: str, key: str, headers: Mapping[str, Any] | None) -> MessageRoute:
        request = _request(name, key, headers, None)
        return _route(await self._calls.read(methods.ROUTE_MESSAGE, request))

    async def publish(
        self,
        name: str,
        key: str,
        body: bytes,
        headers: Mapping[str, Any] | None,
        properties: Mapping[str, Any] | None,
    ) -> MessageRoute:
        if not isinstance(body, bytes | bytearray | memoryview):
            raise ConfigError(f"the body is of type {type(body).__name__}", hint="pass bytes")
        request = _request(name, key, headers, properties)
        request.body = bytes(body)
        if (size := request.ByteSize()) > MIB:
            raise RecordTooLargeError(
                f"the message has {size} bytes, more than {MIB}",
                hint="publish larger ones with an AMQP client",
            )
        return _route(await self._calls.change_at_most_once(methods.PUBLISH_MESSAGE, request))


def _check_name(name: str) -> None:
    if not name.isprintable():
        raise ConfigError(f"{name[:64]!a} cannot name an exchange")


def _request(
    name: str, key: str, headers: Mapping[str, Any] | None, properties: Mapping[str, Any] | None
) -> admin_pb2.MessageRequest:
    _check_name(name)
    try:
        values = {**(properties or {}), **({"headers": dict(headers)} if headers else {})}
        text = json.dumps(values, ensure_ascii=False)
        return admin_pb2.MessageRequest(exchange=name, routing_key=key, properties_json=text)
    except (TypeError, ValueError, RecursionError) as error:
        raise ConfigError(
            f"the routing key, headers or properties cannot be sent: {error}",
            hint="use Unicode text, and the types of JSON",
        ) from None


def _route(found: admin_pb2.MessageResponse) -> MessageRoute:
    bindings = tuple((step.source, _binding(step.binding)) for step in found.steps)
    return MessageRoute(tuple(found.queues), found.queue_count, bindings, found.routed)


def _exchange(found: admin_pb2.ExchangeSummary) -> ExchangeInfo:
    flags = found.durable, found.auto_delete, found.internal
    kind, _, delayed_type = found.kind.partition(":")
    return ExchangeInfo(
        found.name,
        kind,
        *flags,
        found.alternate or None,
        found.binding_count,
        delayed_type or None,
        found.policy or None,
    )


def _policy(found: admin_pb2.PolicySummary) -> PolicyInfo:
    policy = found.policy
    return PolicyInfo(
        policy.vhost,
        policy.name,
        policy.pattern,
        json.loads(policy.definition_json),
        policy.priority,
        policy.apply_to,
        found.queue_count,
        found.exchange_count,
    )


def _memory_queue(found: admin_pb2.MemoryQueueSummary) -> MemoryQueueInfo:
    counts = (found.waiting, found.consumers) if found.HasField("waiting") else (None, None)
    return MemoryQueueInfo(found.name, found.node_id, found.exclusive, found.auto_delete, *counts)


def _binding(found: admin_pb2.ExchangeBinding) -> BindingInfo:
    return BindingInfo(
        found.destination,
        "exchange" if found.to_exchange else "queue",
        found.routing_key,
        json.loads(found.arguments_json, parse_constant=str),
    )

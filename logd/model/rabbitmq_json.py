"""Queues, exchanges, bindings and policies in the JSON of RabbitMQ's definitions and HTTP API."""

from __future__ import annotations

import math
from typing import Any

from logd.model import declarations
from logd.model.amqp_values import decode_table, plain
from logd.model.policies import Policy
from logd.model.topology import DELAYED, Binding, Exchange, QueueRef
from logd.model.vhosts import plain_name, split_name

JsonObject = dict[str, Any]


def queue_json(queue: QueueRef) -> JsonObject:
    vhost, name = split_name(queue.name)
    return {
        "name": name,
        "vhost": vhost,
        "type": declarations.queue_type(queue),
        "durable": queue.durable,
        "auto_delete": declarations.declaration_of(queue).auto_delete,
        "arguments": _finite(declarations.queue_arguments(queue)),
    }


def exchange_json(exchange: Exchange) -> JsonObject:
    vhost, name = split_name(exchange.name)
    return {
        "name": name,
        "vhost": vhost,
        "type": DELAYED if exchange.is_delayed else exchange.kind,
        "durable": exchange.durable,
        "auto_delete": exchange.auto_delete,
        "internal": exchange.internal,
        "arguments": _finite(declarations.exchange_arguments(exchange)),
    }


def binding_json(binding: Binding) -> JsonObject:
    vhost, source = split_name(binding.source)
    arguments = plain(decode_table(binding.arguments)[0]) if binding.arguments else {}
    return {
        "source": source,
        "vhost": vhost,
        "destination": plain_name(binding.destination),
        "destination_type": "exchange" if binding.to_exchange else "queue",
        "routing_key": binding.key,
        "arguments": _finite(arguments),
    }


def policy_json(policy: Policy) -> JsonObject:
    return {
        "vhost": policy.vhost,
        "name": policy.name,
        "pattern": policy.pattern,
        "apply-to": policy.apply_to,
        "definition": policy.definition,
        "priority": policy.priority,
    }


def _finite(value: Any) -> Any:
    """JSON has no NaN and no infinity. One such argument would make a whole list unreadable."""
    if isinstance(value, dict):
        return {name: _finite(each) for name, each in value.items()}
    if isinstance(value, list):
        return [_finite(each) for each in value]
    return str(value) if isinstance(value, float) and not math.isfinite(value) else value

"""The documents of AMQP's exchanges."""

from __future__ import annotations

import json
from dataclasses import asdict
from typing import TYPE_CHECKING, Any

from logd.model.queue_config import DEFAULT_EXCHANGE
from logd.model.vhosts import beside, plain_name

if TYPE_CHECKING:
    from logd_client import ExchangeDescription, ExchangeInfo, MessageRoute


def shown_name(exchange: str) -> str:
    """The name that people type: the default exchange of each host is `amq.default`."""
    return exchange + DEFAULT_EXCHANGE if is_default(exchange) else exchange


def is_default(exchange: str) -> bool:
    """Whether it is the default exchange of a host, which has a binding for each queue."""
    return not plain_name(exchange)


def alternate_of(info: ExchangeInfo) -> str | None:
    """The full name of its alternate exchange."""
    return beside(info.name, info.alternate_exchange) if info.alternate_exchange else None


def features(info: ExchangeInfo) -> list[str]:
    """The flags that are set."""
    flags = {"durable": info.durable, "auto-delete": info.auto_delete, "internal": info.internal}
    return [name for name, is_set in flags.items() if is_set]


def table_of(text: str) -> dict[str, Any]:
    """Headers or properties as a person writes them. Raises ValueError with a sentence's end."""
    try:
        table = json.loads(text.strip() or "{}")
    except (ValueError, RecursionError):
        table = None
    if isinstance(table, dict):
        return table
    raise ValueError("""must be a JSON object, such as {"format": "pdf"}""")


def route_document(route: MessageRoute) -> dict[str, Any]:
    """Where a message goes."""
    bindings = [{"source": source, **asdict(each)} for source, each in route.bindings]
    return asdict(route) | {"queues": list(route.queues), "bindings": bindings}


def exchange_document(info: ExchangeInfo) -> dict[str, Any]:
    """An exchange in a list."""
    return asdict(info)


def description_document(found: ExchangeDescription) -> dict[str, Any]:
    """An exchange with its bindings."""
    return exchange_document(found.exchange) | {
        "bindings": [asdict(each) for each in found.bindings]
    }

"""Where each setting of a queue comes from: a client's declaration, an operator or a policy."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from logd.model.declarations import (
    declaration_of,
    declared_settings,
    kind_defaults,
    queue_arguments,
    queue_kind,
    queue_type,
)
from logd.model.policies import policy_settings
from logd.model.queue_config import AMQP_KIND, CONSUMER_TIMEOUT, QUEUE_KIND, QUEUE_NAME, QUEUE_TYPE
from logd.model.topic_config import TopicConfigEntry
from logd.model.topology import QueueRef


def with_origins(
    entries: Iterable[TopicConfigEntry], own: Mapping[str, str], queue: QueueRef
) -> Iterator[TopicConfigEntry]:
    """Yield the entries of a queue's `own` settings, with their origins and its policy's values."""
    policy, kind = queue.policy, queue_type(queue)
    from_policy = policy_settings(policy, own, kind, durable=queue.durable) if policy else {}
    declared, defaults = _declared(queue), kind_defaults(queue)
    for entry in entries:
        name = entry.name
        if policy and name in from_policy:
            origin = f"policy {policy.name}"
            yield entry._replace(value=from_policy[name], source="policy", origin=origin)
        elif name in defaults and name not in own:
            yield entry._replace(value=defaults[name])
        elif name == QUEUE_KIND and name not in own and queue_kind(queue) == AMQP_KIND:
            yield entry._replace(value=AMQP_KIND, origin="declaration")
        elif declared and name in own and name.startswith("queue"):
            is_declared = name in (QUEUE_NAME, QUEUE_TYPE) or declared.get(name) == own[name]
            yield entry._replace(origin="declaration" if is_declared else "operator")
        else:
            yield entry


def restored_settings(queue: QueueRef, deleted: Iterable[str]) -> dict[str, str]:
    """The declared values that return when an operator deletes those that replaced them."""
    own, declared = dict(queue.overrides), _declared(queue)
    both = (name for name in deleted if name in own and name in declared)
    return {name: declared[name] for name in both if own[name] != declared[name]}


def _declared(queue: QueueRef) -> dict[str, str]:
    """Empty for a job queue."""
    settings = declared_settings(queue) if declaration_of(queue).by_amqp else {}
    timeout_ms = queue_arguments(queue).get("x-consumer-timeout")
    if type(timeout_ms) is int and timeout_ms > 0:
        settings[CONSUMER_TIMEOUT] = str(timeout_ms)
    return settings

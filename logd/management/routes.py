"""The routes about queues, exchanges, bindings, policies and the cluster."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from typing import Final

from logd.management.calls import Call, RefusalError
from logd.management.fields import counts, message_stats, node_name, queue_fields
from logd.management.lists import encode, encode_one, select
from logd.model.access import USER_PREFIX
from logd.model.ids import format_id
from logd.model.queue_stats import QueueStats, summed
from logd.model.rabbitmq_json import JsonObject, binding_json, exchange_json, policy_json
from logd.model.topology import Exchange, QueueRef, not_found
from logd.model.vhosts import located
from logd.runtime.pacing import SMALL_ITEMS_AT_ONCE, slices

Route = Callable[[Call], Awaitable[bytes]]

#: The release of RabbitMQ whose API this one follows. Tools choose their requests by it.
API_VERSION: Final = "4.2.0"
_FEATURES: Final = {
    "implicit_default_bindings": "enabled",
    "quorum_queue": "enabled",
    "stream_queue": "disabled",
}


# --- queues ----------------------------------------------------------------------------------


async def queues(call: Call) -> bytes:
    visible = await call.services.monitoring.queues(call.caller, call.vhost)
    chosen, page = await select(call, visible)
    return await encode(call, await _measured(call, chosen, needs_all=page is not None), page)


async def queue(call: Call) -> bytes:
    found = call.services.monitoring.queue(call.caller, call.full_name)
    if (fields := next(await _measured(call, [found], needs_all=True), None)) is None:
        raise not_found("queue", found.name)
    return encode_one(call, fields)


async def _measured(
    call: Call, chosen: Sequence[QueueRef], *, needs_all: bool
) -> Iterator[JsonObject]:
    """`needs_all` is for the routes of KEDA, which would read a missing count as 0."""
    monitoring = call.services.monitoring
    stats, wall_ms = await monitoring.stats(chosen), call.clock.wall_ms()
    down = _down(call, chosen, stats)
    if needs_all and down:
        raise RefusalError(
            503,
            f"the counts of {located('queue', min(down))} are unknown: its node does not answer "
            "for it; try again, and see `logd cluster health`",
        )
    return (
        queue_fields(each, monitoring.node_of(each), stats.get(each.queue_id), wall_ms)
        for each in chosen
        if each.queue_id in stats or each.name in down
    )


def _down(call: Call, asked: Sequence[QueueRef], stats: Mapping[bytes, QueueStats]) -> set[str]:
    """The names of the queues that have no stats, and were not deleted meanwhile."""
    existing = call.services.topology.current.queues
    return {each.name for each in asked if each.queue_id not in stats and each.name in existing}


# --- definitions -----------------------------------------------------------------------------


async def exchanges(call: Call) -> bytes:
    visible = await call.services.monitoring.exchanges(call.caller, call.vhost)
    chosen, page = await select(call, visible)
    return await encode(call, (_exchange_fields(call, each) for each in chosen), page)


async def exchange(call: Call) -> bytes:
    found = call.services.monitoring.exchange(call.caller, call.full_name)
    return encode_one(call, _exchange_fields(call, found))


def _exchange_fields(call: Call, exchange: Exchange) -> JsonObject:
    policy = call.services.topology.current.exchange_policy(exchange.name)
    return exchange_json(exchange) | ({"policy": policy.name} if policy else {})


async def bindings(call: Call) -> bytes:
    found = await call.services.monitoring.bindings(call.caller, call.vhost)
    return await encode(call, map(binding_json, found))


async def queue_bindings(call: Call) -> bytes:
    found = await call.services.monitoring.bindings_to(call.caller, call.full_name)
    return await encode(call, map(binding_json, found))


async def policies(call: Call) -> bytes:
    visible = call.services.policies.visible(call.caller)
    found = (policy_json(each) for each in visible if call.vhost in (None, each.vhost))
    return await _all_or_named(call, "policy", found)


async def vhosts(call: Call) -> bytes:
    found = call.services.security.vhosts(call.caller)
    return await _all_or_named(call, "virtual host", (each._asdict() for each in found))


async def _all_or_named(call: Call, what: str, items: Iterable[JsonObject]) -> bytes:
    if not call.name:
        return await encode(call, items)
    if (found := next((each for each in items if each["name"] == call.name), None)) is None:
        raise RefusalError(404, f"no {what} {call.name[:255]!r}")
    return encode_one(call, found)


# --- the cluster -----------------------------------------------------------------------------


async def overview(call: Call) -> bytes:
    """Its totals are of what the caller may see, and absent while a part of them is unknown."""
    monitoring = call.services.monitoring
    identity, visible = monitoring.identity, await monitoring.queues(call.caller, None)
    exchange_count = len(await monitoring.exchanges(call.caller, None))
    fields: JsonObject = {
        "product_name": "logd",
        "product_version": identity.version,
        "rabbitmq_version": API_VERSION,
        "management_version": API_VERSION,
        "cluster_name": format_id(identity.cluster_id),
        "node": node_name(identity.node_id),
        "rates_mode": "basic",
        "object_totals": {"queues": len(visible), "exchanges": exchange_count},
    }
    stats, total = await monitoring.stats(visible), QueueStats()
    if not _down(call, visible, stats):
        for some in slices(stats.values(), SMALL_ITEMS_AT_ONCE):
            total = summed([total, *some])
            await call.clock.sleep_ms(0)
        fields["object_totals"]["consumers"] = total.consumers
        fields.update(queue_totals=counts(total), message_stats=message_stats(total))
    return encode_one(call, fields)


async def cluster_name(call: Call) -> bytes:
    return encode_one(call, {"name": format_id(call.services.monitoring.identity.cluster_id)})


async def whoami(call: Call) -> bytes:
    name = call.caller.principal.removeprefix(USER_PREFIX)
    return encode_one(call, {"name": name, "tags": call.services.monitoring.tags(call.caller)})


async def nodes(call: Call) -> bytes:
    found = (
        {"name": node_name(each.node_id), "type": "disc", "running": not each.fenced}
        for each in call.services.monitoring.nodes(call.caller)
    )
    return await _all_or_named(call, "node", found)


async def feature_flags(call: Call) -> bytes:
    return await encode(call, ({"name": name, "state": on} for name, on in _FEATURES.items()))


PAGED: Final = (queues, exchanges)
#: By the path below `/api`. The first that matches counts.
ROUTES: Final[Mapping[str, Route]] = {
    "queues": queues,
    "queues/detailed": queues,
    "queues/{vhost}": queues,
    "queues/{vhost}/{name}": queue,
    "queues/{vhost}/{name}/bindings": queue_bindings,
    "exchanges": exchanges,
    "exchanges/{vhost}": exchanges,
    "exchanges/{vhost}/{name}": exchange,
    "bindings": bindings,
    "bindings/{vhost}": bindings,
    "policies": policies,
    "policies/{vhost}": policies,
    "policies/{vhost}/{name}": policies,
    "vhosts": vhosts,
    "vhosts/{name}": vhosts,
    "nodes": nodes,
    "nodes/{name}": nodes,
    "overview": overview,
    "cluster-name": cluster_name,
    "whoami": whoami,
    "feature-flags": feature_flags,
}

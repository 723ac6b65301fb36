"""The routes about queues, exchanges, bindings, policies and the cluster."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

from logd.management.calls import Call, RefusalError, Route
from logd.management.clients import CLIENT_ROUTES, channels, connections
from logd.management.fields import counts, message_stats, node_fields, node_name, queue_fields
from logd.management.lists import encode, encode_one, filtered, page_of, select
from logd.metadata import NodeImage
from logd.model.access import USER_PREFIX
from logd.model.announced_versions import RABBITMQ_VERSION
from logd.model.ids import format_id
from logd.model.queue_stats import QueueStats, summed
from logd.model.rabbitmq_json import JsonObject, binding_json, exchange_json, policy_json
from logd.model.topology import Exchange, QueueRef, not_found
from logd.model.vhosts import located
from logd.runtime.pacing import SMALL_ITEMS_AT_ONCE, Pacer, slices

_COUNTS: Final = ("messages", "messages_ready", "messages_unacknowledged", "consumers")
_FEATURES: Final = {
    "implicit_default_bindings": "enabled",
    "quorum_queue": "enabled",
    "stream_queue": "disabled",
}


# --- queues ----------------------------------------------------------------------------------


async def queues(call: Call) -> bytes:
    monitoring = call.services.monitoring
    visible = await monitoring.queues(call.caller, call.vhost)
    if (count := call.parameters.get("sort", "")) in _COUNTS:
        measured = await _measured(call, await filtered(call, visible), needs_all=True)
        rows = [each async for each in Pacer(call.clock).each(measured)]
        some, page = page_of(call, sorted(rows, key=lambda row: row[count]), len(visible))
        fields, is_empty = iter(some), not some
    else:
        chosen, page = await select(call, visible)
        fields, is_empty = await _measured(call, chosen, needs_all=page is not None), not chosen
    if is_empty and (call.vhost or "name" in call.parameters):
        await monitoring.check_sees_every_queue(call.caller, call.vhost)
    return await encode(call, fields, page)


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
        raise _unknown(down)
    return (
        queue_fields(each, monitoring.node_of(each), stats.get(each.queue_id), wall_ms)
        for each in chosen
        if each.queue_id in stats or each.name in down
    )


def _unknown(down: set[str]) -> RefusalError:
    return RefusalError(
        503,
        f"the counts of {located('queue', min(down))} are unknown: its node does not answer "
        "for it; try again, and see `logd cluster health`",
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


async def bindings_from_exchange(call: Call) -> bytes:
    name = call.services.monitoring.exchange(call.caller, call.full_name).name
    found = await call.services.monitoring.bindings(call.caller, call.vhost)
    return await encode(call, (binding_json(each) for each in found if each.source == name))


async def bindings_to_exchange(call: Call) -> bytes:
    name = call.services.monitoring.exchange(call.caller, call.full_name).name
    found = await call.services.monitoring.bindings(call.caller, call.vhost)
    incoming = (each for each in found if each.to_exchange and each.destination == name)
    return await encode(call, map(binding_json, incoming))


async def users(call: Call) -> bytes:
    found = call.services.security.users(call.caller)
    return await _all_or_named(
        call, "user", ({"name": each.name, "tags": each.tags} for each in found)
    )


async def policies(call: Call) -> bytes:
    call.services.monitoring.check_may_list(call.caller, call.vhost)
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
        raise RefusalError.missing(what, call.name)
    return encode_one(call, found)


# --- the cluster -----------------------------------------------------------------------------


async def overview(call: Call) -> bytes:
    identity = call.services.monitoring.identity
    fields: JsonObject = {
        "product_name": "logd",
        "product_version": identity.version,
        "rabbitmq_version": RABBITMQ_VERSION,
        "management_version": RABBITMQ_VERSION,
        "cluster_name": format_id(identity.cluster_id),
        "node": node_name(identity.node_id),
        "rates_mode": "basic",
        "erlang_version": "",
        "erlang_full_version": "",
    }
    columns = set(call.parameters.get("columns", "").split(","))
    if not columns <= fields.keys():
        totals, (clients, listeners) = await asyncio.gather(_totals(call), _of_nodes(call))
        fields.update(totals, listeners=listeners)
        fields["object_totals"].update(clients)
    return encode_one(call, fields)


async def _totals(call: Call) -> JsonObject:
    """The sums are absent while a part of them is unknown. An error would fail probes."""
    monitoring = call.services.monitoring
    counted, exchange_count = await monitoring.counted(call.caller)
    stats, total = await monitoring.stats(counted), QueueStats()
    objects = {"queues": len(counted), "exchanges": exchange_count}
    if _down(call, counted, stats):
        return {"object_totals": objects}
    for some in slices(stats.values(), SMALL_ITEMS_AT_ONCE):
        total = summed([total, *some])
        await call.clock.sleep_ms(0)
    return {
        "object_totals": objects | {"consumers": total.consumers},
        "queue_totals": counts(total),
        "message_stats": message_stats(total),
    }


async def _of_nodes(call: Call) -> tuple[JsonObject, list[JsonObject]]:
    """The totals of connections and channels if all nodes tell theirs, and the listeners."""
    if not call.services.status.sees_all(call.caller):
        return {}, []
    asked = await call.services.status.nodes(call.caller, [each.node_id for each in _nodes(call)])
    told = {node_id: status for node_id, status in asked.items() if status}
    listeners = [
        {
            "node": node_name(node_id),
            "protocol": "amqp/ssl" if each.tls else "amqp",
            "ip_address": each.host,
            "port": each.port,
        }
        for node_id, status in told.items()
        for each in status.listeners
    ]
    totals = {
        "connections": sum(each.connection_count for each in told.values()),
        "channels": sum(each.channel_count for each in told.values()),
    }
    return totals if len(told) == len(asked) else {}, listeners


async def cluster_name(call: Call) -> bytes:
    return encode_one(call, {"name": format_id(call.services.monitoring.identity.cluster_id)})


async def whoami(call: Call) -> bytes:
    name = call.caller.principal.removeprefix(USER_PREFIX)
    return encode_one(call, {"name": name, "tags": call.services.monitoring.tags(call.caller)})


def _nodes(call: Call) -> list[NodeImage]:
    """All, or the named one. Nagios puts `rabbit@` before any name."""
    found = call.services.monitoring.nodes(call.caller)
    if name := call.name.replace("rabbit@", "logd@"):
        found = [each for each in found if node_name(each.node_id) == name]
        if not found:
            raise RefusalError.missing("node", call.name)
    return found


async def nodes(call: Call) -> bytes:
    chosen = _nodes(call)
    told = await call.services.status.nodes(call.caller, [each.node_id for each in chosen])
    found = [
        {"name": node_name(each.node_id), "type": "disc", "running": not each.fenced}
        | (node_fields(status) if (status := told.get(each.node_id)) else {})
        for each in chosen
    ]
    return encode_one(call, found[0]) if call.name else await encode(call, found)


async def node_memory(call: Call) -> bytes:
    node_id = _nodes(call)[0].node_id
    if (status := (await call.services.status.nodes(call.caller, [node_id])).get(node_id)) is None:
        raise RefusalError(503, f"node {node_id} is down; see `logd cluster health`")
    memory = {"strategy": "rss", "total": {"rss": status.resident_bytes}}
    return encode_one(call, {"memory": memory if status.resident_bytes else None})


async def federation_links(call: Call) -> bytes:
    """logd does not federate. Telegraf asks by default."""
    return await encode(call, ())


async def feature_flags(call: Call) -> bytes:
    return await encode(call, ({"name": name, "state": on} for name, on in _FEATURES.items()))


PAGED: Final = (queues, exchanges, connections, channels)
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
    "exchanges/{vhost}/{name}/bindings/source": bindings_from_exchange,
    "exchanges/{vhost}/{name}/bindings/destination": bindings_to_exchange,
    "bindings": bindings,
    "bindings/{vhost}": bindings,
    "policies": policies,
    "policies/{vhost}": policies,
    "policies/{vhost}/{name}": policies,
    "vhosts": vhosts,
    "vhosts/{name}": vhosts,
    "nodes": nodes,
    "nodes/{name}": nodes,
    "nodes/{name}/memory": node_memory,
    "users": users,
    "users/{name}": users,
    "federation-links": federation_links,
    "overview": overview,
    "cluster-name": cluster_name,
    "whoami": whoami,
    "feature-flags": feature_flags,
    **CLIENT_ROUTES,
}

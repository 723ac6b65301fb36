"""A cluster's definitions in RabbitMQ's format."""

from __future__ import annotations

from typing import NamedTuple

from logd_client import Admin

from logd.definitions import access
from logd.definitions.cluster import read_image
from logd.definitions.document import SECTIONS, Document
from logd.definitions.originals import original_digests, with_originals
from logd.model import declarations
from logd.model.queue_config import field_of
from logd.model.rabbitmq_json import (
    JsonObject,
    binding_json,
    exchange_json,
    policy_json,
    queue_json,
)
from logd.model.topology import RESERVED_PREFIX, QueueRef, Topology, built_in
from logd.model.vhosts import is_in, located
from logd.reports.errors import NotFound


class Export(NamedTuple):
    """The content of a definitions file, and what it lacks."""

    #: All sections, in the order of the file.
    lists: dict[str, list[JsonObject]]
    notes: list[str]
    original_digests: list[str]


def export_definitions(admin: Admin, vhost: str | None, *, in_use: bool = False) -> Export:
    """Read the definitions of one virtual host, or of all. `in_use` leaves out the originals."""
    notes: list[str] = []
    image = read_image(admin)
    lists = used = _of_topology(image.topology, vhost, notes) | access.export(admin, notes)
    if not in_use:
        lists = with_originals(lists, image.topology.originals, notes)
    if vhost is not None:
        lists = _of_vhost(lists, vhost)
    digests = original_digests(lists, used) if image.topology.originals and not in_use else []
    return Export({section: lists.get(section, []) for section in SECTIONS}, notes, digests)


def _of_topology(
    topology: Topology, vhost: str | None, notes: list[str]
) -> dict[str, list[JsonObject]]:
    queues = {}
    for name, queue in sorted(topology.queues.items()):
        if queue.owner or not is_in(vhost, name):
            continue
        if reason := _why_left_out(queue, is_bound=(name, False) in topology.incoming):
            notes.append(f"{located('queue', name)} is not exported: {reason}")
            continue
        queues[name] = queue_json(queue)
        # Without it, RabbitMQ would give a classic queue the default type of its virtual host.
        queues[name]["arguments"]["x-queue-type"] = queues[name]["type"]
        if altered := _altered_settings(queue):
            notes.append(f"{located('queue', name)} is exported without its altered {altered}")
    exchanges = sorted(each for each in topology.exchanges.values() if not built_in(each.name))
    bindings = sorted(each for led in topology.incoming.values() for each in led)
    policies = [each for of_host in topology.policies.values() for each in of_host.values()]
    policies.sort(key=lambda each: (each.vhost, each.name))
    return {
        "policies": [policy_json(each) for each in policies],
        "exchanges": [exchange_json(each) for each in exchanges],
        "queues": list(queues.values()),
        "bindings": [
            binding_json(it) for it in bindings if it.to_exchange or it.destination in queues
        ],
    }


def _why_left_out(queue: QueueRef, *, is_bound: bool) -> str:
    if not queue.durable:
        return "it is not durable"
    if queue.plain_name.startswith(RESERVED_PREFIX):
        return "its name is reserved"
    return "" if is_bound or declarations.declaration_of(queue).by_amqp else "it is a job queue"


def _altered_settings(queue: QueueRef) -> str:
    """The settings of arguments that an operator has changed since the declaration."""
    declared = declarations.config_of(tuple(declarations.declared_settings(queue).items()))
    own = declarations.config_of(queue.overrides)
    return ", ".join(
        setting
        for setting, _ in declarations.QUEUE_ARGUMENTS.values()
        if getattr(own, field_of(setting)) != getattr(declared, field_of(setting))
    )


def _of_vhost(lists: dict[str, list[JsonObject]], vhost: str) -> dict[str, list[JsonObject]]:
    if all(each["name"] != vhost for each in lists["vhosts"]):
        raise NotFound(f"there is no virtual host {vhost!r}; an export without --vhost lists them")
    document = Document(lists, vhost)
    return {name: [entry.fields for entry in document.entries(name)] for name in SECTIONS}

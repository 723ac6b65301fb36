"""Planning the import of policies, and naming the parameters, which logd does not have."""

from __future__ import annotations

from functools import partial
from typing import Any, Final

from logd_client import Admin
from logd_wire.errors import InvalidRequestError

from logd.definitions.document import Document, Entry
from logd.definitions.plan import Plan, check_room
from logd.model.name_patterns import compile_name_pattern, is_well_formed
from logd.model.policies import (
    ALTERNATE,
    POLICIES_MAX,
    POLICY_KEYS,
    WITHOUT_EFFECT,
    Policy,
    checked_policy,
)
from logd.model.topology import Topology

_FIELDS: Final = ("vhost", "name", "pattern", "definition", "priority", "apply-to")
#: RabbitMQ applies a policy with such a key to streams only.
_STREAM_KEYS: Final = ("max-age", "stream-", "initial-cluster-size")
#: A definition without effect, for a policy that only keeps lower ones from its queues.
_PLACEHOLDER: Final = {"queue-leader-locator": "balanced"}
_PARAMETERS: Final = {
    "operator_policy": "logd has no operator policies; add its limits to the queues' policies",
    "shovel": "logd runs no shovels; RabbitMQ's can read from and write to logd",
    "vhost-limits": "all virtual hosts share one set of limits",
}
#: They only identify RabbitMQ's cluster.
_IDENTITY: Final = ("cluster_name", "cluster_tags", "internal_cluster_id")


def plan_policies(admin: Admin, topology: Topology, document: Document, plan: Plan) -> None:
    entries = document.unique("policies", "vhost", "name")
    lowest = {each.vhost: _priority(each) for each in sorted(entries, key=_priority, reverse=True)}
    count = sum(map(len, topology.policies.values()))
    for entry in entries:
        plan.omit_other_fields(entry, _FIELDS)
        policy = _policy(entry, plan, outranks_others=_priority(entry) > lowest[entry.vhost])
        if policy is None:
            continue
        current = topology.policies.get(policy.vhost, {}).get(policy.name)
        if current == policy:
            plan.keep(entry)
        else:
            count += current is None
            check_room(entry, count, POLICIES_MAX)
            plan.add(entry, "update" if current else "create", partial(_set, admin, policy))


def _set(admin: Admin, policy: Policy) -> None:
    admin.set_policy(
        policy.name,
        policy.pattern,
        policy.definition,
        vhost=policy.vhost,
        priority=policy.priority,
        apply_to=policy.apply_to,
    )


def _priority(entry: Entry) -> int:
    return int(entry.get("priority", int, 0))


def _policy(entry: Entry, plan: Plan, *, outranks_others: bool) -> Policy | None:
    """Return as much of the policy as logd supports."""
    given, apply_to = entry.get("definition", dict), entry.get("apply-to", str, "all")
    if apply_to == "streams" or any(key.startswith(_STREAM_KEYS) for key in given):
        plan.omit(entry, "it applies only to streams, which are not imported")
        return None
    if problem := _unsupported(pattern := entry.get("pattern", str)):
        plan.omit(entry, problem + "; lower policies apply in its place" * outranks_others)
        return None
    definition = _supported_keys(entry, plan)
    if given and not definition:
        if not outranks_others:
            return None
        definition = _PLACEHOLDER
    if "ha-mode" in given and apply_to in ("all", "queues") and ALTERNATE not in given:
        # RabbitMQ does not apply a mirroring policy to quorum queues.
        apply_to = "classic_queues"
    with entry.checking():
        name = entry.get("name", str)
        return checked_policy(entry.vhost, name, pattern, definition, _priority(entry), apply_to)


def _unsupported(pattern: str) -> str:
    """Why logd cannot match a well-formed pattern. A malformed one is a fault of the file."""
    try:
        compile_name_pattern(pattern)
    except InvalidRequestError as error:
        if is_well_formed(pattern):
            return error.text
    return ""


def _supported_keys(entry: Entry, plan: Plan) -> dict[str, Any]:
    definition = {}
    for key, value in entry.get("definition", dict).items():
        if key.startswith("ha-"):
            plan.omit(entry, f"the key {key!r} is not needed: every durable queue is replicated")
        elif key not in POLICY_KEYS:
            plan.omit(entry, f"the key {key[:64]!r} is not supported")
        elif (key, value) == ("overflow", "reject-publish-dlx"):
            definition[key] = "reject-publish"
            plan.omit(entry, f"{value} becomes reject-publish: refusals are not dead-lettered")
        else:
            definition[key] = value
            if key in WITHOUT_EFFECT:
                plan.omit(entry, f"the key {key!r} has no effect")
    return definition


def omit_parameters(document: Document, plan: Plan) -> None:
    """Their values are never shown, because URIs have passwords."""
    for entry in document.entries("parameters"):
        component = entry.get("component", str)
        plan.omit(entry, _PARAMETERS.get(component, f"logd has no component {component[:64]!r}"))
    for entry in document.entries("global_parameters"):
        if entry.get("name", str) not in _IDENTITY:
            plan.omit(entry, "logd has no global parameters")

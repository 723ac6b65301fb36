"""DescribeAcls, CreateAcls and DeleteAcls. Every rule is for the host `*`."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Final, TypeVar

from logd_wire.errors import InvalidRequestError, LogdError

from logd.kafka.codec import Fields
from logd.kafka.commands import refusal_of
from logd.kafka.edge import Api, KafkaCall
from logd.kafka.errors import Code
from logd.model.access import (
    ANY_NAME,
    RULES_MAX,
    RULES_PER_CHANGE_MAX,
    Mode,
    Operation,
    Pattern,
    Permission,
    Resource,
    Rule,
)
from logd.node.checks import check_count
from logd.runtime.pacing import Pacer

T = TypeVar("T")

_OPERATIONS: Final = dict(enumerate(Operation, 2))
_RESOURCES: Final = dict(enumerate(Resource, 2))
_PATTERNS: Final = {3: Pattern.LITERAL, 4: Pattern.PREFIXED}
_PERMISSIONS: Final = {2: Permission.DENY, 3: Permission.ALLOW}
_CODES: Final = {
    value: code
    for table in (_OPERATIONS, _RESOURCES, _PATTERNS, _PERMISSIONS)
    for code, value in table.items()
}
#: In a filter: any value, and the pattern type that finds all rules that cover a name.
_ANY, _MATCH = 1, 2
_ANY_HOST: Final = "*"
_DONE: Final[Fields] = {"error_message": None}


async def describe_acls(call: KafkaCall, request: Fields) -> Fields:
    try:
        rules = call.edge.services.security.rules(call.caller)
        matches = _matcher(request)
    except LogdError as error:
        return refusal_of(error)
    resources: dict[object, Fields] = {}
    async for rule in Pacer(call.edge.clock).each(rules):
        if not matches(rule):
            continue
        key = (rule.resource, rule.name, rule.pattern)
        resources.setdefault(key, {**_resource(rule), "acls": []})["acls"].append(_entry(rule))
    return {**_DONE, "resources": list(resources.values())}


async def create_acls(call: KafkaCall, request: Fields) -> Fields:
    creations = request["creations"]
    check_count("creations", len(creations), RULES_MAX)
    rules, invalid = {}, {}
    for index, creation in enumerate(creations):
        try:
            rules[index] = _rule(creation)
        except LogdError as error:
            invalid[index] = refusal_of(error)
    results = await _change(call, list(rules.values()), adds=True)
    return {"results": [invalid.get(n) or results[rules[n]] for n in range(len(creations))]}


async def delete_acls(call: KafkaCall, request: Fields) -> Fields:
    security, filters = call.edge.services.security, request["filters"]
    check_count("filters", len(filters), RULES_MAX)
    matches: list[list[Rule]] = []
    try:
        # After an empty change, this node has every rule that the filters may match.
        await security.change_acls(call.caller)
        rules, count = security.rules(call.caller), 0
        for each in filters:
            matches.append(list(filter(_matcher(each), rules)))
            check_count("matching rules", count := count + len(matches[-1]), RULES_MAX)
            await call.edge.clock.sleep_ms(0)
    except LogdError as error:
        return {"filter_results": [refusal_of(error)] * len(filters)}
    results = await _change(call, [rule for found in matches for rule in found], adds=False)
    shown = {rule: result | _resource(rule) | _entry(rule) for rule, result in results.items()}
    return {
        "filter_results": [
            {**_DONE, "matching_acls": [shown[rule] for rule in found]} for found in matches
        ]
    }


async def _change(call: KafkaCall, rules: Sequence[Rule], *, adds: bool) -> dict[Rule, Fields]:
    """The result for each rule. The first refusal stands for all that follow."""
    results = dict.fromkeys(rules, _DONE)
    distinct, security = list(results), call.edge.services.security
    for at in range(0, len(distinct), RULES_PER_CHANGE_MAX):
        part = distinct[at : at + RULES_PER_CHANGE_MAX]
        added, removed = (part, []) if adds else ([], part)
        try:
            await security.change_acls(call.caller, added, removed)
        except LogdError as error:
            refusal = refusal_of(error)
            if adds and security.mode is Mode.OPEN and isinstance(error, InvalidRequestError):
                refusal |= {"error_code": Code.SECURITY_DISABLED}
            return results | dict.fromkeys(distinct[at:], refusal)
    return results


def _rule(creation: Fields) -> Rule:
    if creation["host"] != _ANY_HOST:
        raise InvalidRequestError("logd has no rules by host", hint=f"use the host {_ANY_HOST}")
    return Rule(
        creation["principal"],
        _value(creation, "operation", _OPERATIONS),
        _value(creation, "resource_type", _RESOURCES),
        creation["resource_name"],
        _value(creation, "resource_pattern_type", _PATTERNS),
        _value(creation, "permission_type", _PERMISSIONS),
    )


def _value(creation: Fields, name: str, table: Mapping[int, T]) -> T:
    if creation[name] not in table:
        raise InvalidRequestError(
            f"a rule cannot have the {name} {creation[name]}",
            hint=f"use one of {', '.join(map(str, table.values()))}",
        )
    return table[creation[name]]


def _matcher(wanted: Fields) -> Callable[[Rule], bool]:
    for field in ("resource_type_filter", "pattern_type_filter", "operation", "permission_type"):
        if wanted[field] < _ANY:
            raise InvalidRequestError(f"the filter's {field} is UNKNOWN", hint="use ANY")
    name, pattern = wanted["resource_name_filter"], wanted["pattern_type_filter"]

    def has_name(rule: Rule) -> bool:
        if name is None or pattern != _MATCH:
            return name in (None, rule.name)
        if rule.pattern is Pattern.PREFIXED:
            return bool(name.startswith(rule.name))
        return rule.name in (name, ANY_NAME)

    return lambda rule: (
        wanted["principal_filter"] in (None, rule.principal)
        and wanted["host_filter"] in (None, _ANY_HOST)
        and wanted["resource_type_filter"] in (_ANY, _CODES[rule.resource])
        and wanted["operation"] in (_ANY, _CODES[rule.operation])
        and wanted["permission_type"] in (_ANY, _CODES[rule.permission])
        and pattern in (_ANY, _MATCH, _CODES[rule.pattern])
        and has_name(rule)
    )


def _resource(rule: Rule) -> Fields:
    return {
        "resource_type": _CODES[rule.resource],
        "resource_name": rule.name,
        "pattern_type": _CODES[rule.pattern],
    }


def _entry(rule: Rule) -> Fields:
    return {
        "principal": rule.principal,
        "host": _ANY_HOST,
        "operation": _CODES[rule.operation],
        "permission_type": _CODES[rule.permission],
    }


APIS: Final = {
    "DescribeAcls": Api(describe_acls),
    "CreateAcls": Api(create_acls),
    "DeleteAcls": Api(delete_acls),
}

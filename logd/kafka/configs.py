"""DescribeConfigs, AlterConfigs and IncrementalAlterConfigs."""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence
from functools import partial
from typing import Final

from logd_wire.errors import InvalidConfigError, InvalidRequestError, LogdError

from logd.kafka.broker_settings import broker_settings
from logd.kafka.codec import Fields
from logd.kafka.commands import each_of, refusal_of
from logd.kafka.config_entries import ConfigInForce, group_entries, throttle_entries, topic_entries
from logd.kafka.edge import Api, KafkaCall
from logd.model.group_config import GROUP_SETTINGS
from logd.model.ignored_settings import IGNORED_SETTINGS
from logd.model.throttle_rates import ALL_BROKERS, THROTTLE_RATES, check_rate_names
from logd.model.tier_settings import TOPIC_TIER_SETTINGS
from logd.model.topic_config import (
    ALL_TOPIC_SETTINGS,
    TOPIC_SETTINGS,
)
from logd.model.topic_spellings import LISTS
from logd.node.checks import check_count
from logd.node.limits import TOPICS_MAX

_TOPIC, _BROKER, _GROUP = 2, 4, 32
_SET, _DELETE, _APPEND, _SUBTRACT = range(4)
#: What AlterConfigs replaces; a queue keeps its own settings.
_REPLACED: Final = (
    *(setting.name for setting in TOPIC_SETTINGS),
    *IGNORED_SETTINGS,
    *TOPIC_TIER_SETTINGS,
)
_KNOWN: Final = frozenset(setting.name for setting in ALL_TOPIC_SETTINGS)
_NAMING: Final = ("resource_type", "resource_name")

#: The values to set, and the names to give back to their defaults.
_Changes = tuple[dict[str, str], list[str]]


async def describe_configs(call: KafkaCall, request: Fields) -> Fields:
    check_count("resources", len(request["resources"]), TOPICS_MAX)
    synonyms, documentation = request["include_synonyms"], request["include_documentation"]
    results = []
    for asked in request["resources"]:
        result = {name: asked[name] for name in _NAMING} | {"error_message": None}
        keys = set(asked["configuration_keys"] or ())
        try:
            result["configs"] = [
                entry.described(synonyms=synonyms, documentation=documentation)
                for entry in _entries(call, asked["resource_type"], asked["resource_name"])
                if not keys or entry.name in keys
            ]
        except LogdError as error:
            result |= refusal_of(error)
        results.append(result)
        # A UI asks for all topics at once; other requests run in between.
        await call.edge.clock.sleep_ms(0)
    return {"results": results}


def _entries(call: KafkaCall, resource_type: int, name: str) -> list[ConfigInForce]:
    topics, cluster = call.edge.services.topics, call.edge.services.cluster
    if resource_type == _TOPIC:
        return topic_entries(topics.settings(call.caller, name))
    if resource_type == _GROUP:
        return group_entries(call.edge.services.groups.settings(call.caller, name))
    if resource_type != _BROKER:
        raise InvalidRequestError("only topics, groups and brokers have settings in logd")
    rates = call.edge.services.throttle_rates
    defaults = rates.of(call.caller, ALL_BROKERS)
    own_id = cluster.hello(call.caller, "", "").node_id
    if name == ALL_BROKERS:
        return throttle_entries(defaults, {})
    if name != str(own_id):
        raise InvalidRequestError(f"this is node {own_id}, not {name[:20]!a}", hint="ask that node")
    return broker_settings(call) + throttle_entries(defaults, rates.of(call.caller, name))


def given_settings(configs: Sequence[Fields]) -> dict[str, str]:
    """The given topic settings by name."""
    for config in configs:
        if config["value"] is None:
            raise InvalidConfigError(f"topic setting {config['name'][:64]!a} has no value")
    return {config["name"]: config["value"] for config in configs}


async def _alter(call: KafkaCall, request: Fields, *, replaces: bool) -> Fields:
    async def alter(asked: Fields) -> Fields:
        if asked["resource_type"] not in {_TOPIC, _GROUP, _BROKER}:
            raise InvalidRequestError("only topics, groups and brokers have settings in logd")
        if len({config["name"] for config in asked["configs"]}) < len(asked["configs"]):
            raise InvalidRequestError("a setting is named more than once")
        if asked["resource_type"] == _BROKER:
            check_rate_names(config["name"] for config in asked["configs"])
            changes = _changes("broker", THROTTLE_RATES, asked["configs"], replaces=replaces)
            await call.edge.services.throttle_rates.alter(
                call.caller, _broker_of(asked), *changes, validate_only=request["validate_only"]
            )
            return {}
        if asked["resource_type"] == _GROUP:
            changes = _changes("group", GROUP_SETTINGS, asked["configs"], replaces=replaces)
            await call.edge.services.groups.configure(
                call.caller,
                asked["resource_name"],
                *changes,
                validate_only=request["validate_only"],
            )
            return {}
        values, deleted = (_replacement if replaces else _increment)(call, asked)
        await call.edge.services.topics.alter(
            call.caller,
            asked["resource_name"],
            set_config=values,
            delete_config=deleted,
            validate_only=request["validate_only"],
            about_settings=True,
        )
        return {}

    return {"responses": await each_of(call, request["resources"], _NAMING, alter)}


def _broker_of(asked: Fields) -> str:
    name: str = asked["resource_name"]
    if not re.fullmatch("(0|[1-9][0-9]{0,9})?", name):
        raise InvalidRequestError(
            f"{name[:20]!a} is no broker", hint="give a node's id, or an empty name for all"
        )
    return name


def _changes(
    owner: str, known: Collection[str], configs: Sequence[Fields], *, replaces: bool
) -> _Changes:
    """For settings that are no lists."""
    values, deleted = {}, set(known if replaces else ())
    for config in configs:
        name, operation = config["name"], config.get("config_operation", _SET)
        if operation == _DELETE:
            deleted.add(name)
        elif operation == _SET and config["value"] is not None:
            values[name] = config["value"]
        else:
            raise InvalidConfigError(
                f"{owner} setting {name[:64]!a} can only be set to a value, or deleted"
            )
    return values, [name for name in known if name in deleted and name not in values]


def _replacement(call: KafkaCall, asked: Fields) -> _Changes:
    values = given_settings(asked["configs"])
    deleted = [name for name in _REPLACED if name not in values]
    topics = call.edge.services.topics
    return topics.replacing(call.caller, asked["resource_name"], values, deleted), deleted


def _increment(call: KafkaCall, asked: Fields) -> _Changes:
    configs, deleted = [], []
    for config in asked["configs"]:
        operation = config["config_operation"]
        if operation == _SET:
            configs.append(config)
        elif operation in {_APPEND, _SUBTRACT}:
            configs.append(config | {"value": _edited_list(call, asked["resource_name"], config)})
        elif operation != _DELETE:
            raise InvalidRequestError(f"{operation} is no operation on a setting")
        elif config["name"] in _KNOWN:
            # Kafka takes the deletion of any name, and MirrorMaker sends all that its source has.
            deleted.append(config["name"])
    return given_settings(configs), deleted


def _edited_list(call: KafkaCall, topic: str, config: Fields) -> str:
    name = config["name"]
    if name not in LISTS:
        raise InvalidConfigError(f"{name[:64]!a} is not a list", hint="set its value")
    settings = call.edge.services.topics.settings(call.caller, topic)
    present = next((each.value for each in settings if each.name == name), "").split(",")
    given = dict.fromkeys(item.strip() for item in (config["value"] or "").split(","))
    if config["config_operation"] == _APPEND:
        return ",".join(filter(None, dict.fromkeys(present) | given))
    return ",".join(item for item in present if item not in given)


APIS: Final = {
    "DescribeConfigs": Api(describe_configs),
    "AlterConfigs": Api(partial(_alter, replaces=True)),
    "IncrementalAlterConfigs": Api(partial(_alter, replaces=False)),
}

"""The settings of one group: for members with Kafka's `group.protocol=consumer`, or for shares."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Final, NamedTuple, cast

from logd_wire.errors import InvalidConfigError

from logd.model.settings import Kind, StoredSetting, did_you_mean, format_value
from logd.model.share_settings import (
    OFFSET_RESET,
    SHARE_GROUP_SETTINGS,
    SHARE_HEARTBEAT_INTERVAL,
    SHARE_SESSION_TIMEOUT,
    reset_age_ms,
    share_values,
)

if TYPE_CHECKING:
    from logd.model.node_config import GroupsSection, NodeConfig

SESSION_TIMEOUT: Final = StoredSetting(
    "consumer.session.timeout.ms",
    Kind.DURATION,
    "45s",
    "How long a member with group.protocol=consumer may be silent before it is removed.",
    dynamic=True,
    minimum=100,
    maximum=3_600_000,
)
HEARTBEAT_INTERVAL: Final = StoredSetting(
    "consumer.heartbeat.interval.ms",
    Kind.DURATION,
    "1s",
    "How often a member with group.protocol=consumer asks for its assignment.",
    dynamic=True,
    minimum=50,
    maximum=1_800_000,
)
_OF_CONSUMERS: Final = (SESSION_TIMEOUT, HEARTBEAT_INTERVAL)
GROUP_SETTINGS: Final = {each.name: each for each in (*_OF_CONSUMERS, *SHARE_GROUP_SETTINGS)}
#: Kafka's heartbeats are never held back, because commits share their connection. The interval
#: therefore bounds how soon a member hears of a new assignment.
_INTERVAL_MS: Final = cast("int", HEARTBEAT_INTERVAL.parse(HEARTBEAT_INTERVAL.default))


class GroupConfig(NamedTuple):
    """The values in force for a consumer group, in the order of their settings."""

    session_timeout_ms: int
    heartbeat_interval_ms: int


class GroupConfigEntry(NamedTuple):
    """One value in force, as text, with its `source`: `group` or `default`."""

    name: str
    value: str
    source: str
    doc: str


def group_setting(name: str) -> StoredSetting:
    """Raises InvalidConfigError for an unknown name."""
    if name not in GROUP_SETTINGS:
        raise InvalidConfigError(
            f"unknown group setting {name[:64]!a}", hint=did_you_mean(name, GROUP_SETTINGS)
        )
    return GROUP_SETTINGS[name]


def plain_values(given: Mapping[str, str]) -> dict[str, str]:
    """The values as they are stored, with times in milliseconds. Raises InvalidConfigError."""
    plain = {
        name: format_value(group_setting(name).parse(it.strip())) for name, it in given.items()
    }
    if OFFSET_RESET.name in plain:
        reset_age_ms(plain[OFFSET_RESET.name])
    return plain


def group_config(stored: Mapping[str, str], node: GroupsSection) -> GroupConfig:
    """Values are kept within the node's bounds, which may have changed since they were stored."""
    session_ms = int(stored.get(SESSION_TIMEOUT.name, node.session_timeout_ms_default))
    session_ms = min(max(session_ms, node.session_timeout_ms_min), node.session_timeout_ms_max)
    interval_ms = int(stored.get(HEARTBEAT_INTERVAL.name, min(session_ms // 6, _INTERVAL_MS)))
    return GroupConfig(session_ms, min(interval_ms, session_ms // 2))


def group_config_entries(stored: Mapping[str, str], node: NodeConfig) -> list[GroupConfigEntry]:
    names = (each.name for each in _OF_CONSUMERS)
    of_consumers = zip(names, group_config(stored, node.groups), strict=True)
    return [
        GroupConfigEntry(
            name,
            format_value(value),
            "group" if name in stored else "default",
            GROUP_SETTINGS[name].doc,
        )
        for name, value in (*of_consumers, *share_values(stored, node.shares).items())
    ]


def check_group_config(stored: Mapping[str, str], node: NodeConfig) -> None:
    """Raise InvalidConfigError for a value that would not be in force on this node."""
    bounds = {
        SESSION_TIMEOUT.name: "groups.session_timeout_ms_min and _max of the node set the bounds",
        HEARTBEAT_INTERVAL.name: f"it is at most half of {SESSION_TIMEOUT.name}",
        SHARE_HEARTBEAT_INTERVAL.name: f"it is at most half of {SHARE_SESSION_TIMEOUT.name}",
    }
    for name, value, _, _ in group_config_entries(stored, node):
        if stored.get(name, value) != value:
            raise InvalidConfigError(
                f"{name}: {stored[name]} is beyond the bound of {value}", hint=bounds[name]
            )

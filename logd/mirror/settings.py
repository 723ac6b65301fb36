"""The settings that a copy gets from those in force on the source."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final, NamedTuple

from logd_wire.errors import InvalidConfigError
from logd_wire.limits import BATCH_BYTES_MAX

from logd.mirror.source_types import SourceSetting
from logd.model.compression import (
    AS_PRODUCED,
    COMPRESSION_ENFORCED,
    COMPRESSION_TYPE,
    is_enforced,
    names_codec,
)
from logd.model.ignored_settings import IGNORED_SETTINGS
from logd.model.mirror_source import MIRROR_SETTINGS
from logd.model.protection import PROTECTION
from logd.model.tier_settings import TOPIC_TIER_SETTINGS
from logd.model.topic_config import BEFORE_MAX_MS, FLUSH, MIN_ISR, canonical_topic_config
from logd.model.units import INT64_MAX, format_size

_BATCH_BYTES: Final = "max.message.bytes"
_TIME_BOUNDS: Final = (BEFORE_MAX_MS, "message.timestamp.after.max.ms")
#: Kafka 3's one setting for both bounds.
_TIME_DIFFERENCE: Final = "message.timestamp.difference.max.ms"
_FORMAT: Final = "message.format.version"
_OLD_FORMATS: Final = re.compile(r"0\.(8|9|10)\b")

#: These decide which records a topic takes and keeps, so the source's defaults count too.
_ALWAYS: Final = frozenset(
    {
        "cleanup.policy",
        "delete.retention.ms",
        "max.compaction.lag.ms",
        "message.timestamp.type",
        "min.cleanable.dirty.ratio",
        "min.compaction.lag.ms",
        "retention.bytes",
        "retention.ms",
        "retention.records",
        "segment.ms",
        "validate",
        _BATCH_BYTES,
        *_TIME_BOUNDS,
    }
)
#: The source's defaults for these suit its own brokers.
_IF_OWN: Final = frozenset(
    {"file.delete.delay.ms", "index.interval.bytes", "segment.bytes", FLUSH, PROTECTION.name}
)
_REASONS: Final = {
    **dict.fromkeys(IGNORED_SETTINGS, "it has no effect in logd"),
    **dict.fromkeys((MIN_ISR, "flush.messages", "flush.ms"), "this cluster's durability applies"),
    COMPRESSION_TYPE.name: "the source does not enforce it",
    **dict.fromkeys(TOPIC_TIER_SETTINGS, "set it on the copy to use this cluster's tier"),
}


class Settings(NamedTuple):
    """The settings of a copy, as a topic stores them."""

    config: dict[str, str]
    #: A sentence for each setting in which the copy differs from the source.
    notes: tuple[str, ...]


def translate(in_force: Mapping[str, SourceSetting]) -> Settings:
    config: dict[str, str] = {}
    notes = []
    for name, (value, own) in sorted(_with_time_bounds(in_force).items()):
        is_codec = name == COMPRESSION_TYPE.name
        is_chosen = own or (is_codec and value != AS_PRODUCED)
        is_wanted = _applies_codec(in_force) if is_codec else name in _IF_OWN
        if name in _ALWAYS or (is_chosen and is_wanted):
            try:
                config.update(canonical_topic_config({name: value}))
            except InvalidConfigError as error:
                notes.append(f"{name}={value} is not copied: {error.message}")
        elif name == _FORMAT and _OLD_FORMATS.match(value):
            notes.append(
                f"{name}={value}: the copy stops at the first record in a format from before "
                "Kafka 0.11; move this topic with MirrorMaker"
            )
        elif is_chosen and name not in MIRROR_SETTINGS:
            reason = _REASONS.get(name, "logd has no such setting")
            notes.append(f"{name}={value} is not copied: {reason}")
    if int(config.get(_BATCH_BYTES, 0)) > BATCH_BYTES_MAX:
        notes.append(
            f"{_BATCH_BYTES}={config[_BATCH_BYTES]} exceeds logd's limit: a batch above "
            f"{format_size(BATCH_BYTES_MAX)} can be neither copied nor written"
        )
    return Settings(config, tuple(notes))


def changes(wanted: Mapping[str, str], stored: Mapping[str, str]) -> dict[str, str]:
    """What to set on a copy that has the `stored` settings."""
    if is_enforced(stored) and names_codec(stored):
        # Once the source has dropped its codec, it may have readers that lack it.
        wanted = {COMPRESSION_TYPE.name: AS_PRODUCED, **wanted}
    return {name: value for name, value in wanted.items() if stored.get(name) != value}


def _applies_codec(in_force: Mapping[str, SourceSetting]) -> bool:
    """Whether `compression.type` says what the source stores. In Kafka it always does."""
    if enforced := in_force.get(COMPRESSION_ENFORCED.name):
        return enforced.value == "true"
    is_logd = FLUSH in in_force
    return not is_logd or in_force[COMPRESSION_TYPE.name].value == AS_PRODUCED


def _with_time_bounds(in_force: Mapping[str, SourceSetting]) -> dict[str, SourceSetting]:
    """Kafka 3 uses the difference in place of a bound that is missing or unlimited."""
    settings = dict(in_force)
    difference = settings.pop(_TIME_DIFFERENCE, None)
    for name in _TIME_BOUNDS:
        if difference and (name not in settings or settings[name].value == str(INT64_MAX)):
            settings[name] = difference
    return settings

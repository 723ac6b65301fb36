"""The cluster levels that stored settings, their values and the names of topics need."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from typing import Final

from logd_wire.limits import BASE_BATCH_BYTES_MAX, BATCH_HEADER_BYTES

from logd.metadata.image import ClusterImage, TopicImage
from logd.metadata.records import LevelRaised, Overrides
from logd.metadata.settings import MetadataSettings
from logd.model.group_config import GROUP_SETTINGS
from logd.model.levels import (
    BASE_LEVEL,
    KAFKA_TOPICS_LEVEL,
    QUEUE_LEVEL,
    TIER_LEVEL,
)
from logd.model.names import INTERNAL_PREFIX
from logd.model.tier_settings import REMOTE_STORAGE
from logd.model.topic_config import ALL_TOPIC_SETTINGS, MIN_ISR, lags_contradict

_YEAR_MS: Final = 365 * 86_400_000
#: For each level that added values: whether the releases below it read a value, in plain form.
_WAS_READ: Final[Mapping[int, Mapping[str, Callable[[str], object]]]] = {
    KAFKA_TOPICS_LEVEL: {
        "compression.type": lambda text: text == "producer",
        "file.delete.delay.ms": lambda text: int(text) <= _YEAR_MS,
        "max.message.bytes": lambda text: BATCH_HEADER_BYTES <= int(text) <= BASE_BATCH_BYTES_MAX,
        "message.timestamp.type": lambda text: text == "CreateTime",
        "min.cleanable.dirty.ratio": re.compile(r"[01](\.[0-9]{1,6})?").fullmatch,
        "retention.bytes": lambda text: int(text) >= -1,
    },
    TIER_LEVEL: {REMOTE_STORAGE.name: lambda text: text != "true"},
}
_SETTING_LEVELS: Final = {
    setting.name: setting.level for setting in (*ALL_TOPIC_SETTINGS, *GROUP_SETTINGS.values())
}
#: How an older controller refuses a setting that this release has -> what that controller lacks.
UNKNOWN_SETTINGS: Final = {
    f"unknown {kind} setting {each.name!a}": "queues" if each.level == QUEUE_LEVEL else each.name
    for kind, settings in (("topic", ALL_TOPIC_SETTINGS), ("group", GROUP_SETTINGS.values()))
    for each in settings
}


def level_of_settings(overrides: Overrides) -> int:
    """The lowest level at which every node reads these stored names and values."""
    levels = [BASE_LEVEL]
    for name, text in overrides:
        levels.append(_SETTING_LEVELS.get(name, BASE_LEVEL))
        levels += (level for level, old in _WAS_READ.items() if name in old and not old[name](text))
    return max(levels)


def level_for(
    image: ClusterImage, settings: MetadataSettings, topic: TopicImage
) -> tuple[LevelRaised, ...]:
    """Return the record that a topic's name or its combination of values needs first, if any."""
    if image.level >= KAFKA_TOPICS_LEVEL:
        return ()
    config = topic.config
    is_new = (
        (topic.name.startswith(INTERNAL_PREFIX) and not topic.internal)
        or int(config.get(MIN_ISR, 1)) > topic.replication_factor
        or lags_contradict(config, settings.topic_defaults)
    )
    return (LevelRaised(KAFKA_TOPICS_LEVEL),) if is_new else ()

"""Which names and settings of a topic need more than the level of its records."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from typing import Final

from logd_wire.limits import BASE_BATCH_BYTES_MAX, BATCH_HEADER_BYTES

from logd.metadata.image import ClusterImage, TopicImage
from logd.metadata.records import LevelRaised
from logd.metadata.settings import MetadataSettings
from logd.model.ignored_settings import IGNORED_SETTINGS
from logd.model.levels import (
    CONSUMER_TIMEOUT_LEVEL,
    FAIRNESS_LEVEL,
    KAFKA_TOPICS_LEVEL,
    PROTECTION_LEVEL,
    TOPIC_RESTORE_LEVEL,
)
from logd.model.names import INTERNAL_PREFIX
from logd.model.protection import PROTECTION
from logd.model.queue_config import CONSUMER_TIMEOUT, FAIR, RATE_PER_KEY
from logd.model.restore_source import RESTORE_SOURCE
from logd.model.topic_config import BEFORE_MAX_MS, MIN_ISR, lags_contradict

_YEAR_MS: Final = 365 * 86_400_000
#: Whether older releases read a value, which is in plain form.
_WAS_READ: Final[Mapping[str, Callable[[str], object]]] = {
    **dict.fromkeys((*IGNORED_SETTINGS, BEFORE_MAX_MS), lambda _text: False),
    "compression.type": lambda text: text == "producer",
    "file.delete.delay.ms": lambda text: int(text) <= _YEAR_MS,
    "max.message.bytes": lambda text: BATCH_HEADER_BYTES <= int(text) <= BASE_BATCH_BYTES_MAX,
    "message.timestamp.type": lambda text: text == "CreateTime",
    "min.cleanable.dirty.ratio": re.compile(r"[01](\.[0-9]{1,6})?").fullmatch,
    "retention.bytes": lambda text: int(text) >= -1,
}


def level_for(
    image: ClusterImage, settings: MetadataSettings, topic: TopicImage
) -> tuple[LevelRaised, ...]:
    """Return the record that has to precede those of a new or altered topic, if there is one."""
    if image.level < FAIRNESS_LEVEL and (FAIR in topic.config or RATE_PER_KEY in topic.config):
        return (LevelRaised(FAIRNESS_LEVEL),)
    if image.level < CONSUMER_TIMEOUT_LEVEL and CONSUMER_TIMEOUT in topic.config:
        return (LevelRaised(CONSUMER_TIMEOUT_LEVEL),)
    if image.level < TOPIC_RESTORE_LEVEL and RESTORE_SOURCE.name in topic.config:
        return (LevelRaised(TOPIC_RESTORE_LEVEL),)
    if image.level < PROTECTION_LEVEL and PROTECTION.name in topic.config:
        return (LevelRaised(PROTECTION_LEVEL),)
    if image.level >= KAFKA_TOPICS_LEVEL:
        return ()
    config = topic.config
    is_new = (
        (topic.name.startswith(INTERNAL_PREFIX) and not topic.internal)
        or not all(_WAS_READ[name](text) for name, text in config.items() if name in _WAS_READ)
        or int(config.get(MIN_ISR, 1)) > topic.replication_factor
        or lags_contradict(config, settings.topic_defaults)
    )
    return (LevelRaised(KAFKA_TOPICS_LEVEL),) if is_new else ()

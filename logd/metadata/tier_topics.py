"""Decides whether a topic may have its settings of tiered storage. The rules are Kafka's."""

from __future__ import annotations

from logd_wire.errors import InvalidConfigError

from logd.metadata.image import ClusterImage, TopicImage
from logd.metadata.settings import MetadataSettings
from logd.model.protection import check_unprotected
from logd.model.tier_settings import (
    AS_RETENTION,
    COPY_DISABLE,
    DELETE_ON_DISABLE,
    LOCAL_BYTES,
    LOCAL_MS,
    REMOTE_STORAGE,
    is_tiered,
)
from logd.model.topic_config import TopicConfig, decided_topic_config


def check_tiered_topic(
    image: ClusterImage,
    settings: MetadataSettings,
    topic: TopicImage,
    before: TopicImage | None,
    *,
    by_mirror: bool = False,
) -> None:
    """Raise InvalidConfigError unless a topic may become `topic`. `before` is None for a new one.

    A mirror copies the source's retention, which must not be refused for a local one.
    """
    was_tiered = before is not None and is_tiered(before.config)
    if not is_tiered(topic.config):
        if before is not None and was_tiered:
            _check_may_end(topic, before)
        return
    config = decided_topic_config(
        topic.config, defaults=settings.topic_defaults, replication_factor=topic.replication_factor
    )
    if config.is_cleaned or topic.internal:
        kind = "a queue" if config.queue else "a compacted or internal topic"
        raise InvalidConfigError(
            f"topic {topic.name}: {kind} cannot have {REMOTE_STORAGE.name}=true",
            hint="only streams with cleanup.policy=delete can be tiered",
        )
    if not was_tiered:
        _check_location(image, settings, topic.name)
    if not by_mirror:
        _check_retention(topic.name, config)


def _check_may_end(topic: TopicImage, before: TopicImage) -> None:
    if topic.config.get(DELETE_ON_DISABLE.name) != "true":
        raise InvalidConfigError(
            f"topic {topic.name}: turning {REMOTE_STORAGE.name} off deletes the records that only "
            "the tier has",
            hint=f"if you mean it, set {DELETE_ON_DISABLE.name}=true too; "
            f"{COPY_DISABLE.name}=true stops uploads and keeps the records",
        )
    check_unprotected(topic.name, before.config, "trimmed to its local records")


def _check_location(image: ClusterImage, settings: MetadataSettings, name: str) -> None:
    if not settings.tier_location:
        raise InvalidConfigError(
            f"topic {name}: {REMOTE_STORAGE.name}=true needs a bucket for tiered storage",
            hint="set tier.location on all nodes, and restart them",
        )
    if image.tier.generations and image.tier.claim.location != settings.tier_location:
        raise InvalidConfigError(
            f"topic {name}: the controller's tier.location is not that of the other tiered topics",
            hint="it cannot change by a restart alone; `logd cluster health` has the remedy",
        )


def _check_retention(name: str, config: TopicConfig) -> None:
    assert config.tier is not None
    for setting, local, whole in (
        (LOCAL_BYTES.name, config.tier.local_bytes, config.retention_bytes),
        (LOCAL_MS.name, config.tier.local_ms, config.retention_ms),
    ):
        if local in (AS_RETENTION, whole):
            continue
        other = setting.removeprefix("local.")
        if not config.tier.uploads:
            raise InvalidConfigError(
                f"topic {name}: with {COPY_DISABLE.name}=true, {setting} must equal {other}",
                hint=f"set {setting}=-2 too: records that are not uploaded have to stay local",
            )
        if whole >= 0 and not 0 <= local <= whole:
            raise InvalidConfigError(
                f"topic {name}: {setting} is {local}, which keeps more than {other}, {whole}",
                hint=f"lower {setting}, or raise {other}",
            )

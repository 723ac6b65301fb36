"""Decides when a topic's `compression.type` begins to take effect."""

from __future__ import annotations

from collections.abc import Mapping

from logd.metadata.commands import AlterTopic, CreateTopic
from logd.metadata.image import ClusterImage
from logd.metadata.records import Overrides
from logd.model.compression import COMPRESSION_ENFORCED, COMPRESSION_TYPE, is_enforced, names_codec
from logd.model.queue_config import is_queue
from logd.model.restore_source import RESTORE_SOURCE


def initial_compression(
    image: ClusterImage, defaults: Mapping[str, str], command: CreateTopic, overrides: Overrides
) -> Overrides:
    """The settings of a new topic. A restored one behaves as it did when it was saved."""
    config = dict(overrides)
    is_restored = image.is_restoring or config.get(RESTORE_SOURCE.name)
    if is_restored or command.internal or COMPRESSION_ENFORCED.name in config:
        return _stored(config, enforced=is_enforced(config))
    return _stored(config, enforced=_can_enforce(defaults, config))


def altered_compression(
    defaults: Mapping[str, str], command: AlterTopic, config: Mapping[str, str]
) -> Overrides:
    """The settings of a topic whose `config` already has the command's changes."""
    enforced = is_enforced(config)
    if COMPRESSION_ENFORCED.name not in command.set_config and (
        COMPRESSION_TYPE.name in command.set_config
        or (enforced and COMPRESSION_TYPE.name in command.delete_config)
    ):
        enforced = _can_enforce(defaults, config)
    return _stored(config, enforced=enforced)


def _can_enforce(defaults: Mapping[str, str], config: Mapping[str, str]) -> bool:
    return not is_queue(config) and names_codec({**defaults, **config})


def _stored(config: Mapping[str, str], *, enforced: bool) -> Overrides:
    """`false` is the default, and is left out."""
    stored = {**config, COMPRESSION_ENFORCED.name: "true"}
    if not enforced:
        del stored[COMPRESSION_ENFORCED.name]
    return tuple(sorted(stored.items()))

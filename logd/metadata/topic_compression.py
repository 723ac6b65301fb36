"""Decides when a topic's `compression.type` begins to take effect.

Naming a codec neither needs level 20 nor raises the cluster to it. Earlier releases accept the
setting, and an application that repeats it at each start must not rule out a rollback.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from logd.metadata.commands import AlterTopic, CreateTopic
from logd.metadata.image import ClusterImage
from logd.metadata.records import Overrides
from logd.model.compression import COMPRESSION_ENFORCED, COMPRESSION_TYPE, is_enforced, names_codec
from logd.model.levels import COMPRESSION_LEVEL
from logd.model.queue_config import is_queue
from logd.model.restore_source import RESTORE_SOURCE
from logd.model.topic_config import canonical_topic_config


def for_any_controller(
    image: ClusterImage, given: Mapping[str, str], deleted: Sequence[str] = ()
) -> tuple[dict[str, str], tuple[str, ...]]:
    """What a request sets and deletes, without turning off what an older node keeps off anyway.

    Programs send back the settings that a node has described, and an older controller would
    refuse `compression.enforced`.
    """
    name, sent = COMPRESSION_ENFORCED.name, dict(given)
    has_older = any(node.reads < COMPRESSION_LEVEL for node in image.nodes.values())
    if image.level >= COMPRESSION_LEVEL or not has_older:
        return sent, tuple(deleted)
    if name in sent and not is_enforced(dict(canonical_topic_config({name: sent[name]}))):
        del sent[name]
    return sent, tuple(each for each in deleted if each != name)


def initial_compression(
    image: ClusterImage, defaults: Mapping[str, str], command: CreateTopic, overrides: Overrides
) -> Overrides:
    """The settings of a new topic. A restored one behaves as it did when it was saved."""
    config = dict(overrides)
    is_restored = image.is_restoring or config.get(RESTORE_SOURCE.name)
    if is_restored or command.internal or COMPRESSION_ENFORCED.name in config:
        return _stored(config, enforced=is_enforced(config))
    return _stored(config, enforced=_can_enforce(image, defaults, config))


def altered_compression(
    image: ClusterImage, defaults: Mapping[str, str], command: AlterTopic, config: Mapping[str, str]
) -> Overrides:
    """The settings of a topic whose `config` already has the command's changes."""
    enforced = is_enforced(config)
    if COMPRESSION_ENFORCED.name not in command.set_config and (
        COMPRESSION_TYPE.name in command.set_config
        or (enforced and COMPRESSION_TYPE.name in command.delete_config)
    ):
        enforced = _can_enforce(image, defaults, config)
    return _stored(config, enforced=enforced)


def _can_enforce(
    image: ClusterImage, defaults: Mapping[str, str], config: Mapping[str, str]
) -> bool:
    has_codec = not is_queue(config) and names_codec({**defaults, **config})
    return has_codec and image.level >= COMPRESSION_LEVEL


def _stored(config: Mapping[str, str], *, enforced: bool) -> Overrides:
    """`false` is left out, so that it needs no level."""
    stored = {**config, COMPRESSION_ENFORCED.name: "true"}
    if not enforced:
        del stored[COMPRESSION_ENFORCED.name]
    return tuple(sorted(stored.items()))

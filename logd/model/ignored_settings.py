"""Topic settings that Kafka's tools send, and that the Kafka port accepts without keeping them."""

from __future__ import annotations

from typing import Final

from logd.model.units import INT64_MAX

_OFF: Final = ("false",)
_UNLIMITED: Final = (str(INT64_MAX),)

#: The values that are ignored; None: all. Any other value goes to the usual checks.
IGNORED_SETTINGS: Final[dict[str, tuple[str, ...] | None]] = {
    "compression.gzip.level": None,
    "compression.lz4.level": None,
    "compression.type": ("uncompressed", "gzip", "snappy", "lz4", "zstd"),
    "compression.zstd.level": None,
    "flush.messages": None,
    "flush.ms": None,
    "follower.replication.throttled.replicas": ("",),
    "leader.replication.throttled.replicas": ("",),
    "local.retention.bytes": None,
    "local.retention.ms": None,
    "message.downconversion.enable": None,
    "message.format.version": None,
    "message.timestamp.before.max.ms": _UNLIMITED,
    "message.timestamp.difference.max.ms": _UNLIMITED,
    "preallocate": None,
    "remote.log.copy.disable": _OFF,
    "remote.log.delete.on.disable": _OFF,
    "remote.storage.enable": _OFF,
    "segment.index.bytes": None,
    "segment.jitter.ms": None,
    "unclean.leader.election.enable": _OFF,
}


def is_ignored(name: str, value: str) -> bool:
    values = IGNORED_SETTINGS.get(name, ())
    return values is None or value.strip().lower() in values

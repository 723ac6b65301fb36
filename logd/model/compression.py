"""The settings with which a topic chooses the codec of its stored batches.

Releases below level 20 store `compression.type` and ignore it, so the readers of such a topic may
lack the codec. It therefore takes effect only together with `compression.enforced`.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from logd.model.levels import BASE_LEVEL, COMPRESSION_LEVEL
from logd.model.queue_config import is_queue
from logd.model.settings import Kind, StoredSetting

AS_PRODUCED: Final = "producer"

COMPRESSION_TYPE: Final = StoredSetting(
    "compression.type",
    Kind.CHOICE,
    AS_PRODUCED,
    "The codec in which new batches are stored, while `compression.enforced` is true. `producer` "
    "keeps each batch as it is sent. No effect on a queue.",
    level=BASE_LEVEL,
    dynamic=True,
    choices=(AS_PRODUCED, "uncompressed", "gzip", "snappy", "lz4", "zstd"),
)
COMPRESSION_ENFORCED: Final = StoredSetting(
    "compression.enforced",
    Kind.BOOLEAN,
    "false",
    "Whether `compression.type` takes effect. Setting that, even to its present value, turns this "
    f"on if the cluster has level {COMPRESSION_LEVEL}. It has no node default.",
    level=COMPRESSION_LEVEL,
    dynamic=True,
)


def names_codec(config: Mapping[str, str]) -> bool:
    """Whether these settings ask for anything but the producer's compression."""
    return config.get(COMPRESSION_TYPE.name, AS_PRODUCED).strip() != AS_PRODUCED


def is_enforced(config: Mapping[str, str]) -> bool:
    """Whether `compression.type` takes effect on a topic with these stored settings."""
    return config.get(COMPRESSION_ENFORCED.name) == "true"


def unmet_compression(given: Mapping[str, str], result: Mapping[str, str]) -> str:
    """A warning if the `given` codec has no effect on the topic, whose settings are `result`."""
    # The result is empty for a caller who may not read settings.
    is_unmet = names_codec(given) and names_codec(result) and not is_enforced(result)
    if not is_unmet or COMPRESSION_ENFORCED.name in given:
        return ""
    if is_queue(result):
        return f"{COMPRESSION_TYPE.name} has no effect on a queue"
    return (
        f"{COMPRESSION_TYPE.name} has no effect below cluster level {COMPRESSION_LEVEL}: once "
        f"every node is upgraded, set {COMPRESSION_ENFORCED.name}=true, which raises the level"
    )

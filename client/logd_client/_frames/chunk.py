"""Records, taken apart into the lists that become a frame's columns."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from logd_client.values import Record


class Chunk:
    """It keeps no record. The codec then fills the same few again, within the processor's cache."""

    def __init__(self) -> None:
        self.topics: list[str] = []
        self.partitions: list[int] = []
        self.offsets: list[int] = []
        self.timestamps: list[int] = []
        self.keys: list[Any] = []
        self.values: list[Any] = []

    def __len__(self) -> int:
        return len(self.values)

    def add(self, records: Sequence[Record[Any, Any]]) -> None:
        self.topics += [each.topic for each in records]
        self.partitions += [each.partition for each in records]
        self.offsets += [each.offset for each in records]
        self.timestamps += [each.timestamp_ms for each in records]
        self.keys += [each.key for each in records]
        self.values += [each.value for each in records]

"""The part of an image that describes tiered storage, and its replay."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from types import MappingProxyType
from typing import Final, TypeVar

from logd.metadata.table import Table
from logd.metadata.tier_records import (
    TierAttached,
    TierClaimed,
    TierMoved,
    TierOpened,
    TierPointer,
    TierRecord,
    TierRetired,
    TierSource,
)
from logd.model.ids import TopicId, TopicPartitionId

K = TypeVar("K")
V = TypeVar("V")

_NO_POINTER: Final = TierPointer()


def _empty() -> Mapping[K, V]:
    return MappingProxyType({})


@dataclass(frozen=True, slots=True)
class TierImage:
    """The tier of a cluster. Replay keeps the same object until a record is about the tier."""

    claim: TierClaimed = field(default_factory=TierClaimed)
    #: Of each tiered topic.
    generations: Mapping[TopicId, int] = field(default_factory=_empty)
    pointers: Mapping[TopicPartitionId, TierPointer] = field(default_factory=_empty)
    #: By topic and generation.
    retired: Mapping[tuple[TopicId, int], TierRetired] = field(default_factory=_empty)
    #: By topic and generation, until that is forgotten.
    sources: Mapping[tuple[TopicId, int], tuple[TierSource, ...]] = field(default_factory=_empty)

    @property
    def is_used(self) -> bool:
        """Whether the bucket may have records of this cluster."""
        return bool(self.generations or self.retired)

    @property
    def is_empty(self) -> bool:
        """Whether its location may change. Without a token, no node has ever uploaded there."""
        has_objects = self.retired or any(each.end_offset for each in self.pointers.values())
        return not (self.claim.tokens and has_objects)

    def pointer(self, key: TopicPartitionId) -> TierPointer:
        return self.pointers.get(key, _NO_POINTER)

    def records(self) -> Iterator[TierRecord]:
        """The records that rebuild it."""
        if self.claim.location:
            yield self.claim
        yield from self.retired.values()
        yield from (TierOpened(*each) for each in self.generations.items())
        yield from (TierMoved(*key, pointer) for key, pointer in self.pointers.items())
        yield from (TierAttached(*key, sources) for key, sources in self.sources.items())


class TierDraft:
    """A `TierImage` that is being changed."""

    def __init__(self, image: TierImage) -> None:
        self._claim = image.claim
        self._generations = Table(image.generations)
        self._pointers = Table(image.pointers)
        self._retired = Table(image.retired)
        self._sources = Table(image.sources)

    def freeze(self) -> TierImage:
        return TierImage(
            self._claim,
            self._generations.now,
            self._pointers.now,
            self._retired.now,
            self._sources.now,
        )

    def apply(self, record: TierRecord) -> None:
        """Raises KeyError for a record that contradicts those before it."""
        match record:
            case TierClaimed():
                if record.location != self._claim.location:
                    # No node can reach the earlier bucket any more.
                    self._retired.own.clear()
                    self._sources.own.clear()
                self._claim = record
            case TierOpened() if record.topic_id not in self._generations.now:
                self._generations.own[record.topic_id] = record.generation
            case TierMoved() if record.topic_id in self._generations.now:
                key = TopicPartitionId(record.topic_id, record.partition)
                self._pointers.own[key] = record.pointer
            case TierAttached():
                self._sources.own[record.topic_id, record.generation] = record.sources
            case TierRetired():
                self._retire(record)
            case _:
                raise KeyError(record.topic_id.hex())

    def _retire(self, record: TierRetired) -> None:
        topic_id = record.topic_id
        if self._generations.now.get(topic_id) == record.generation:
            del self._generations.own[topic_id]
            for key in [key for key in self._pointers.now if key.topic_id == topic_id]:
                del self._pointers.own[key]
        if record.emptied:
            del self._retired.own[topic_id, record.generation]
            self._sources.own.pop((topic_id, record.generation), None)
        else:
            self._retired.own[topic_id, record.generation] = record

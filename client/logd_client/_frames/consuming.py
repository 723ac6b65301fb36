"""A consumer's way from records to data frames."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Final, cast

from logd_wire.time_range import TimeRange

from logd_client._core.consumer.deserializing import deserializer
from logd_client._engine.consumer.engine import ConsumerEngine
from logd_client._frames.chunk import Chunk
from logd_client._frames.reading import FrameReader
from logd_client._runtime import Lifecycle
from logd_client.schemas import SchemaDeserializer, SchemaRegistry
from logd_client.serializers import json_deserializer
from logd_client.values import Record

if TYPE_CHECKING:
    import polars

Records = Sequence[Record[Any, Any]]

#: Polars parses about so much at a time. It is all that a read needs beyond its frame.
CHUNK_BYTES: Final = 4 * 2**20
RECORD_BYTES: Final = 200


class Frames:
    """What a consumer's frames share: its deserializers, and the schemas that it has fetched."""

    def __init__(self, life: Lifecycle[ConsumerEngine], of_key: Any, of_value: Any) -> None:
        #: A registry makes its calls through the `_life` of its source.
        self._life = life
        self._of_key = of_key
        has_registry = type(of_value) is SchemaDeserializer
        self._registry = of_value._registry if has_registry else SchemaRegistry(cast(Any, self))
        # Polars does the work of these two, and keeps the types that they would lose.
        self._of_value = None if has_registry or of_value is json_deserializer else of_value
        self._deserialize = deserializer(of_key, self._of_value, can_await=True)

    def _reader(self, schema: Mapping[str, Any] | None, *, has_topic: bool = False) -> FrameReader:
        return FrameReader(
            schema,
            self._registry,
            converts_keys=self._of_key is not None,
            converts_values=self._of_value is not None,
            has_topic=has_topic,
        )

    def read(
        self, schema: Mapping[str, Any] | None, times: TimeRange, topics: Collection[str]
    ) -> FrameRead:
        return FrameRead(self, self._reader(schema, has_topic=len(topics) > 1), times)

    def of_batch(
        self, raw: Records, given: Records, schema: Mapping[str, Any] | None
    ) -> polars.DataFrame:
        """The frame of a handler's records, which it was `given` after the deserializers."""
        reader = self._reader(schema)
        return reader.frame(self.deserialized(raw) if self._of_value is None else given)

    def deserialized(self, raw: Records) -> Records:
        """The records as a reader takes them. Raises what a deserializer does."""
        return raw if self._deserialize is None else list(map(self._deserialize, raw))


class FrameRead:
    """One call of `read_dataframe`, which gathers records and converts them in chunks."""

    def __init__(self, frames: Frames, reader: FrameReader, times: TimeRange) -> None:
        self._frames, self._reader, self._times = frames, reader, times
        self._chunk = Chunk()
        self._chunk_bytes = 0
        self._parts: list[polars.DataFrame] = []

    def add(self, raw: Records) -> bool:
        """Keep those that are in the range of times. True: it is time to `convert`."""
        if self._times != TimeRange():
            raw = [each for each in raw if self._times.holds(each.timestamp_ms)]
        self._chunk.add(self._frames.deserialized(raw))
        if raw:
            sample = raw[:: len(raw) // 8 + 1]
            size = sum(len(each.value or b"") for each in sample) // len(sample)
            self._chunk_bytes += len(raw) * (size + RECORD_BYTES)
        return self._chunk_bytes >= CHUNK_BYTES

    def convert(self) -> None:
        if self._chunk:
            self._parts.append(self._reader.of_chunk(self._chunk))
            self._chunk, self._chunk_bytes = Chunk(), 0

    def whole(self) -> polars.DataFrame:
        return self._reader.joined(self._parts)

"""A node's compiled steps for a small produce request.

Each returns None for whatever is wrong, large or unusual, and always without the extension. The
caller then runs the Python code that defines the step.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, TypeVar

from logd_wire._codec import CODEC
from logd_wire.batch import BatchHeader
from logd_wire.records import Buffer

__all__ = ["produced_header", "read_kafka_produce", "write_kafka_produced"]

R = TypeVar("R", bound=tuple[Any, ...])

if TYPE_CHECKING or CODEC == "pure":

    def produced_header(_batch: Buffer, /) -> BatchHeader | None:
        """Return what `verify_produced_batch` does."""
        return None

    def read_kafka_produce(_frame: Buffer, _request: type[R], _transactional: type, /) -> R | None:
        """Return the request in a frame, as `logd.kafka.produce_codec` reads it."""
        return None

    def write_kafka_produced(
        _request: tuple[Any, ...], _outcomes: Sequence[tuple[Any, ...]], /
    ) -> bytes | None:
        """Return the frame of its response, as `logd.kafka.produce_codec` writes it."""
        return None

else:
    from logd_wire._speed import produced_header, read_kafka_produce, write_kafka_produced

"""Reading and writing the records of a machine in its partition.

A decision is one batch, so that all of it is in the log, or nothing. Of one that is larger than a
batch may be a failover may find a part: the machine makes up for the rest when it is loaded.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from functools import partial
from typing import Any, Final, Generic, TypeVar

from logd_wire import WireRecord, decode_rows, decode_span, encode_batch, read_header
from logd_wire.errors import LogdError
from logd_wire.limits import MIB

from logd.runtime.ports import Disk
from logd.runtime.replicas.partition import Partition
from logd.storage import LogView

#: Keys and values of one batch, about; a single record may exceed it.
BATCH_BYTES: Final = 4 * MIB
RECORD_OVERHEAD_BYTES: Final = 16
#: Read and replayed in one go on a reader thread.
CHUNK_BYTES: Final = MIB
#: The records and bytes that are decoded in one call, during which the event loop stands still.
_SPAN: Final = (1_000, CHUNK_BYTES)

R = TypeVar("R")


class _Row(tuple[Any, ...]):
    """A record as `decode_span` makes it."""

    __slots__ = ()


@dataclass(frozen=True, slots=True)
class RecordFormat(Generic[R]):
    """How a machine's records are stored: each as a key and a value."""

    encode: Callable[[R], tuple[bytes, bytes | None]]
    #: Raises LogdError.
    decode: Callable[[bytes | None, bytes | None], R]


def encode_decision(stored: RecordFormat[R], records: Iterable[R], now_ms: int) -> Iterator[bytes]:
    """Return the batches of a decision: one, unless it is larger than a batch may be."""
    some: list[WireRecord] = []
    room = BATCH_BYTES
    for record in records:
        key, value = stored.encode(record)
        room -= len(key) + len(value or b"") + RECORD_OVERHEAD_BYTES
        if room < 0 and some:
            yield encode_batch(some)
            some, room = [], BATCH_BYTES
        some.append(WireRecord(len(some), now_ms, key, value))
    yield encode_batch(some)


async def load(
    partition: Partition,
    disk: Disk,
    end_offset: int,
    stored: RecordFormat[R],
    replay: Callable[[R], None],
    *,
    goes_on: Callable[[], bool],
) -> bool:
    """Replay everything below `end_offset`, off the loop; False: `goes_on` said no.

    Raises LogdError for what cannot be read, DataLossError for a lost part; what `replay` raises
    passes.
    """
    offset = partition.view.start_offset
    while offset < end_offset:
        offset = await disk.read(
            partial(_load_chunk, partition.view, offset, end_offset, stored, replay)
        )
        if not goes_on():
            return False
    return True


def _load_chunk(
    view: LogView,
    offset: int,
    end_offset: int,
    stored: RecordFormat[R],
    replay: Callable[[R], None],
) -> int:
    """Replay the records of one read; returns where to go on."""
    read = view.read(offset, bytes_max=CHUNK_BYTES, limit_offset=end_offset)
    for record in _records_in(stored, read.records, offset):
        replay(record)
    return read.next_offset


def _records_in(stored: RecordFormat[R], batches: bytes, start: int) -> Iterator[R]:
    for row in _rows_in(batches, start):
        try:
            yield stored.decode(row[1], row[2])
        except LogdError as error:
            error.message = f"offset {row[0]}: {error.message}"
            raise


def _rows_in(batches: bytes, start: int) -> Iterator[tuple[Any, ...]]:
    """Offset, key, value and more of each record. Most batches have one, so a call takes many."""
    position = 0
    while position < len(batches):
        rows, end, behind = decode_span(batches, (position, start), _Row, (), _SPAN)
        if end == position:
            header = read_header(batches, position)
            whole = decode_rows(batches, position, _Row, (), (header.leader_epoch, None))
            rows = [row for row in whole if row[0] >= start]
            end, behind = position + header.size, header.next_offset
        yield from rows
        position, start = end, behind

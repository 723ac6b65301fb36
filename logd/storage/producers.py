"""Producer state of one partition: the last batches of each producer id.

The rules are Kafka's (idempotent producers): of each id the last batches are remembered, 32 where
Kafka has five; a batch whose first and last sequence equal one of them is a duplicate and gets that
one's offset; anything else must follow the last sequence; a new producer epoch starts at sequence
0; a lower one is fenced; an id without state may start anywhere. Forgetting an id beyond the cap
opens the window for duplicates of that id again.

`check` decides and changes no window, `record` changes: a failed write has nothing to roll back.
The ids that are idle longest may be spilled to `idle_producers`. They count like the others, and
come back when a batch names them.

    <offset>.producers   sidecar frame · {producer id i64 · epoch i16 · last ms i64 · count u8
                         · count x {first i32 · last i32 · base offset i64 · append ms i64}}

In version 2, which only a log with transactions has, `open_transactions` puts its part first. A
marker that raises the epoch empties the window. Ids with an open transaction are never forgotten,
and do not count towards the cap.

A snapshot speaks of all batches below the offset in its name; ids stand in the order of their
last use. Without a usable one the state is rebuilt from batch headers.
"""

from __future__ import annotations

import struct
from collections import OrderedDict
from collections.abc import Iterable, Iterator, Mapping
from itertools import chain, islice
from typing import Final, NamedTuple

from logd_wire import BatchHeader
from logd_wire.batch import APPEND_TIME_BIT, TRANSACTIONAL_BIT
from logd_wire.errors import (
    ErrorCode,
    FencedError,
    LogdError,
    OutOfOrderSequenceError,
)
from logd_wire.limits import PRODUCER_WINDOW_BATCHES
from logd_wire.runs import Sequenced

from logd.storage.files import Files, read_all
from logd.storage.idle_producers import IdleProducers
from logd.storage.open_transactions import OpenTransactions
from logd.storage.sidecar import (
    TRANSACTIONS_VERSION,
    VERSION,
    decode_sidecar,
    encode_sidecar,
    version_of,
)

SNAPSHOT_MAGIC = b"logd-pr\0"
_ID = struct.Struct(">qhqB")
_BATCH = struct.Struct(">iiqq")
#: What stays of a full window when a batch is added.
_KEPT_BYTES: Final = (PRODUCER_WINDOW_BATCHES - 1) * _BATCH.size
_SEQUENCE_MASK = 0x7FFFFFFF


class RememberedBatch(NamedTuple):
    """One batch of a window; sequences are of its first and last record."""

    first_sequence: int
    last_sequence: int
    base_offset: int
    append_time_ms: int


class KnownProducer(NamedTuple):
    """What a partition remembers of a producer id."""

    producer_id: int
    epoch: int
    #: -1: it has no batch in this epoch.
    last_sequence: int
    last_ms: int
    #: The first offset of its open transaction; -1: it has none.
    open_from: int


_NO_BATCH: Final = RememberedBatch(-1, -1, -1, -1)


class _Producer:
    """One id. Its window, oldest batch first, is kept as in a snapshot: a node may know many."""

    __slots__ = ("epoch", "last_ms", "window")

    def __init__(self, epoch: int, last_ms: int, window: bytes) -> None:
        self.epoch = epoch
        self.last_ms = last_ms
        self.window = window

    def __len__(self) -> int:
        return len(self.window) // _BATCH.size

    def __iter__(self) -> Iterator[RememberedBatch]:
        return map(RememberedBatch._make, _BATCH.iter_unpack(self.window))

    def newest(self) -> RememberedBatch:
        window = self.window
        return RememberedBatch(*_BATCH.unpack_from(window, -_BATCH.size)) if window else _NO_BATCH

    def encode(self, producer_id: int) -> bytes:
        return _ID.pack(producer_id, self.epoch, self.last_ms, len(self)) + self.window


def _decode_entries(data: bytes, position: int = 0) -> Iterator[tuple[int, _Producer]]:
    while position < len(data):
        producer_id, epoch, last_ms, count = _ID.unpack_from(data, position)
        position += _ID.size
        end = position + count * _BATCH.size
        yield producer_id, _Producer(epoch, last_ms, data[position:end])
        position = end


class ProducerState:
    """All producer ids of a partition, the longest idle first; at most `ids_max`."""

    def __init__(self, ids_max: int) -> None:
        self.ids_max = ids_max
        self._producers: OrderedDict[int, _Producer] = OrderedDict()
        #: For `stamp_run`, which reads the `epoch` and `window` of each.
        self.by_id: Mapping[int, _Producer] = self._producers
        self.transactions = OpenTransactions()
        self._open = self.transactions.by_producer
        #: Whether it was replayed over damage, and may therefore lack batches.
        self.is_incomplete = False
        #: None: all ids stay in memory.
        self.idle: IdleProducers | None = None

    def __len__(self) -> int:
        return len(self._producers) + (self.idle.count if self.idle else 0)

    @property
    def cached(self) -> int:
        """How many ids are in memory. Any thread."""
        return len(self._producers)

    def spill_to(self, idle: IdleProducers | None) -> None:
        """Take a file over, and use it at once if the node's memory has no room. Raises OSError."""
        self.idle = idle
        if idle:
            idle.remove()
            if self.cached > idle.budget.room:
                self.spill(self.cached)
            idle.budget.room -= self.cached

    def close(self) -> None:
        """Unlink the file, after the last snapshot. Raises OSError."""
        if self.idle:
            self.idle.remove()

    def spill(self, count: int) -> bool:
        """Move up to so many ids to the file; False: none could be moved. Raises OSError."""
        ids = self._idlest(count)
        entries = [self._producers[each].encode(each) for each in ids]
        if not (entries and self.idle and self.idle.add(entries)):
            return False
        for producer_id in ids:
            del self._producers[producer_id]
        # A dictionary keeps its table when it loses keys.
        self.by_id = self._producers = OrderedDict(self._producers)
        return True

    def recall(self, producer_ids: Iterable[int]) -> bool:
        """Bring these ids into memory.

        Returns whether any was spilled. Raises OSError, and WouldWait on the loop.
        """
        idle, cached = self.idle, self._producers
        if not (idle and idle.count):
            return False
        entries = idle.take([each for each in producer_ids if each not in cached])
        if entries:
            cached.update(_decode_entries(b"".join(entries)))
            idle.budget.room -= len(entries)
        return bool(entries)

    def _recalled(self, producer_id: int) -> _Producer | None:
        self.recall([producer_id])
        return self._producers.get(producer_id)

    def _spilled(self) -> bytes:
        return b"".join(self.idle.entries()) if self.idle else b""

    def _all(self) -> Iterator[tuple[int, _Producer]]:
        return chain(_decode_entries(self._spilled()), self._producers.items())

    def _idlest(self, count: int) -> list[int]:
        return list(islice((each for each in self._producers if each not in self._open), count))

    def check(self, header: BatchHeader) -> RememberedBatch | None:
        """Return the batch that `header` repeats, None if it is a new one that may be appended.

        Raises FencedError, OutOfOrderSequenceError, TransactionStateError, LogdError with
        PRODUCER_ID_LIMIT.
        """
        if self.ids_max <= 0:
            raise LogdError(
                "this partition keeps no producer state",
                code=ErrorCode.PRODUCER_ID_LIMIT,
                retriable=False,
                hint="raise producer.ids.max, or produce without idempotence",
            )
        if self._open:
            self.transactions.check(header)
        producer = self._producers.get(header.producer_id)
        if producer is None and (producer := self._recalled(header.producer_id)) is None:
            return None
        first = header.base_sequence
        if header.producer_epoch != producer.epoch or not producer.window:
            _check_new_epoch(header, producer.epoch)
            return None
        expected = (_BATCH.unpack_from(producer.window, -_BATCH.size)[1] + 1) & _SEQUENCE_MASK
        if first == expected:
            return None
        last = header.last_sequence
        for batch in producer:
            if batch.first_sequence == first and batch.last_sequence == last:
                return batch
        raise OutOfOrderSequenceError(
            f"producer {header.producer_id} sent sequence {first}, expected is {expected}",
            hint="a batch before it was lost or given up: start a new producer",
        )

    def record(self, header: BatchHeader, base_offset: int, append_time_ms: int) -> None:
        """Remember a batch that was appended."""
        # A copied or recovered batch may know its time better than the caller does.
        time_ms = header.max_timestamp if header.attributes & APPEND_TIME_BIT else append_time_ms
        batch = _BATCH.pack(header.base_sequence, header.last_sequence, base_offset, time_ms)
        if header.attributes & TRANSACTIONAL_BIT:
            self.transactions.add_batch(header, base_offset, append_time_ms)
        if self.idle and header.producer_id not in self._producers:
            self.recall([header.producer_id])
        self.remember(((header.producer_id, header.producer_epoch, batch),), append_time_ms)

    def remember(self, batches: Iterable[Sequenced], append_time_ms: int) -> None:
        """Put batches that were appended into the windows of their producers, after `recall`."""
        producers = self._producers
        for producer_id, epoch, batch in batches:
            producer = producers.get(producer_id)
            if producer is None:
                producers[producer_id] = _Producer(epoch, append_time_ms, batch)
                if self.idle:
                    self.idle.budget.room -= 1
                if len(self) > self.ids_max:
                    self._forget_idle(1)
                continue
            if producer.epoch == epoch:
                producer.window = producer.window[-_KEPT_BYTES:] + batch
            else:
                producer.epoch = epoch
                producer.window = batch
            producer.last_ms = append_time_ms
            producers.move_to_end(producer_id)

    def record_marker(self, header: BatchHeader, offset: int, append_time_ms: int) -> None:
        """Remember a marker that was appended. An id without state stays without."""
        producer = self._recalled(header.producer_id)
        if producer is not None:
            if header.producer_epoch > producer.epoch:
                producer.epoch, producer.window = header.producer_epoch, b""
            producer.last_ms = append_time_ms
            self._producers.move_to_end(header.producer_id)
        self.transactions.add_marker(header.producer_id, offset)
        self._forget_idle(1)

    def _forget_idle(self, count_max: int) -> None:
        """Forget the ids beyond the cap that are idle longest, up to so many."""
        excess = min(len(self) - len(self._open) - max(self.ids_max, 0), count_max)
        while excess > 0 and self.idle and self.idle.count:
            self.idle.forget_oldest()
            excess -= 1
        if excess > 0:
            for producer_id in self._idlest(excess):
                del self._producers[producer_id]

    def batch_offsets(self, end_offset: int) -> tuple[int, ...]:
        """Return the base offsets below `end_offset` of all remembered batches, ascending."""
        found = {
            batch.base_offset
            for _, producer in self._all()
            for batch in producer
            if batch.base_offset < end_offset
        }
        return tuple(sorted(found))

    def below(self, offset: int) -> ProducerState:
        """Return the sequences that a replay of the batches from `offset` on would not bring back.

        The result knows no transactions, like a replica that begins at `offset`.
        """
        state = ProducerState(self.ids_max)
        for producer_id, producer in self._all():
            count = sum(base < offset for _, _, base, _ in _BATCH.iter_unpack(producer.window))
            # An empty window still has the epoch, with which a marker has fenced older instances.
            if count or not producer.window:
                window = producer.window[: count * _BATCH.size]
                state._producers[producer_id] = _Producer(producer.epoch, producer.last_ms, window)
        return state

    def clear(self) -> None:
        """Forget all sequences. Open transactions stay open: their outcome is not known here."""
        self._producers.clear()
        if self.idle:
            self.idle.clear()
        self.is_incomplete = True

    def epoch_of(self, producer_id: int) -> int:
        """Return the newest epoch of an id; -1: it has no state in memory. Any thread."""
        producer = self._producers.get(producer_id)
        return -1 if producer is None else producer.epoch

    def known(self) -> list[KnownProducer]:
        """Return all ids, the longest idle first. Raises OSError."""
        known = []
        for producer_id, producer in self._all():
            found = self._open.get(producer_id)
            open_from = -1 if found is None else found.first_offset
            last = producer.newest().last_sequence
            known.append(
                KnownProducer(producer_id, producer.epoch, last, producer.last_ms, open_from)
            )
        return known

    def rows(self) -> list[dict[str, int]]:
        """Return what is known of each id, the longest idle first."""
        rows = [
            {
                "producer_id": producer_id,
                "producer_epoch": producer.epoch,
                "last_sequence": producer.newest().last_sequence,
                "last_base_offset": producer.newest().base_offset,
                "batches": len(producer),
                "last_ms": producer.last_ms,
            }
            for producer_id, producer in self._all()
        ]
        for row in rows:
            if (found := self._open.get(row["producer_id"])) is not None:
                row["open_from"] = found.first_offset
        return rows

    def encode(self) -> bytes:
        """Return the payload of a snapshot."""
        parts = [] if self.transactions.is_unused else [self.transactions.encode()]
        parts.append(self._spilled())
        parts += [producer.encode(each) for each, producer in self._producers.items()]
        return b"".join(parts)

    def decode(self, payload: bytes, version: int = VERSION) -> None:
        """Take the state of a snapshot's payload; the cap applies."""
        self._producers.clear()
        position = 0 if version == VERSION else self.transactions.decode(payload)
        self._producers.update(_decode_entries(payload, position))
        self._forget_idle(len(self._producers))


def _check_new_epoch(header: BatchHeader, current_epoch: int) -> None:
    if header.producer_epoch < current_epoch:
        raise FencedError(
            f"producer {header.producer_id} has epoch {header.producer_epoch}, "
            f"but epoch {current_epoch} is active",
            hint="another instance of this producer took over; stop this one",
        )
    if header.base_sequence != 0:
        raise OutOfOrderSequenceError(
            f"producer {header.producer_id} begins epoch {header.producer_epoch} "
            f"with sequence {header.base_sequence}, expected is 0",
            hint="start a new producer",
        )


def encode_snapshot(state: ProducerState, identity: int, offset: int) -> bytes:
    """Return the bytes of a snapshot file: all batches below `offset`."""
    version = VERSION if state.transactions.is_unused else TRANSACTIONS_VERSION
    return encode_sidecar(
        SNAPSHOT_MAGIC,
        state.encode(),
        identity=identity,
        base_offset=offset,
        covered=0,
        version=version,
    )


def load_snapshot(
    files: Files, path: str, identity: int | None, offset: int, ids_max: int
) -> ProducerState | None:
    """Read a snapshot file; None: missing, damaged, or of something else."""
    try:
        data = read_all(files, path)
    except OSError:
        return None
    return parse_snapshot(data, identity, offset, ids_max)


def parse_snapshot(
    data: bytes, identity: int | None, offset: int, ids_max: int
) -> ProducerState | None:
    """As `load_snapshot`, for the bytes of a file."""
    payload = decode_sidecar(
        data,
        SNAPSHOT_MAGIC,
        identity=identity,
        base_offset=offset,
        covered=0,
        version_max=TRANSACTIONS_VERSION,
    )
    if payload is None:
        return None
    state = ProducerState(ids_max)
    state.decode(payload, version_of(data))
    return state


def decode_snapshot(data: bytes, offset: int) -> list[dict[str, int]] | None:
    """Return the producer ids in a snapshot file's bytes; None: damaged."""
    state = parse_snapshot(data, None, offset, 1 << 30)
    return None if state is None else state.rows()

"""Input to records, and records to the cluster, independent of the command's arguments."""

from __future__ import annotations

import contextlib
import time
from collections import defaultdict, deque
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from operator import attrgetter
from typing import Any, BinaryIO

from logd_client import Producer, ProducerRecord, RecordMetadata
from logd_wire.errors import InvalidRecordError, LogdError, RecordTooLargeError
from logd_wire.limits import RECORD_BYTES_MAX

from logd.cli.records import read_envelope
from logd.cli.template import InputTemplate

_READ_BYTES = 128 * 1024
#: Records sent and not yet counted; the producer's own buffer bounds the bytes.
_RECORDS_IN_FLIGHT = 100_000
_RATE_SLICES_PER_SECOND = 20


def read_pieces(
    stream: BinaryIO, delimiter: bytes, bytes_max: int = RECORD_BYTES_MAX
) -> Iterator[list[bytes]]:
    """Yield what has arrived, cut at `delimiter`, without it; the last piece may lack it."""
    read: Callable[[int], bytes] = getattr(stream, "read1", stream.read)
    rest = b""
    while chunk := read(_READ_BYTES):
        *pieces, rest = (rest + chunk).split(delimiter)
        if len(rest) > bytes_max:
            raise RecordTooLargeError(
                f"the input has a record of more than {bytes_max} bytes: "
                f"{rest[:40]!r}… (no delimiter {delimiter!r} found)",
                hint="name the input's delimiter with -D",
            )
        if pieces:
            yield pieces
    if rest:
        yield [rest]


@dataclass(frozen=True)
class Recipe:
    """What is made of each piece of input."""

    key: bytes | None = None
    key_delimiter: bytes | None = None
    template: InputTemplate | None = None
    headers: tuple[tuple[str, bytes | None], ...] = ()
    partition: int | None = None
    empty_is_null: bool = False
    #: Each piece is a JSON document, as `logd consume -J` prints it.
    envelopes: bool = False

    @property
    def piece_bytes_max(self) -> int:
        """JSON may take six characters for a byte."""
        return RECORD_BYTES_MAX * (7 if self.envelopes else 1)

    @property
    def plain(self) -> bool:
        """Whether a piece is the value and there is nothing else."""
        return self == Recipe()


def records_of(
    pieces: Iterable[bytes], recipe: Recipe, topic: str, first_number: int
) -> list[ProducerRecord[bytes, bytes]]:
    """Records for pieces of input; raises InvalidRecordError with the piece's number (from 1)."""
    records: list[ProducerRecord[bytes, bytes]] = []
    try:
        records.extend(_parsed(pieces, recipe))
    except ValueError as error:
        raise InvalidRecordError(f"input record {first_number + len(records)}: {error}") from None
    return records


def _parsed(pieces: Iterable[bytes], recipe: Recipe) -> Iterator[ProducerRecord[bytes, bytes]]:
    key, headers, partition = recipe.key, recipe.headers, recipe.partition
    empty = None if recipe.empty_is_null else b""
    if recipe.envelopes:
        for value, own_key, own_headers, timestamp in map(read_envelope, pieces):
            chosen = key if own_key is None else own_key
            yield ProducerRecord(value, chosen, own_headers + headers, partition, timestamp)
    elif recipe.template is not None:
        for found in map(recipe.template.read, pieces):
            yield ProducerRecord(
                found.get("v") or empty,
                found.get("k", key),
                headers + _parse_headers(found["h"]) if "h" in found else headers,
                _number("partition", found["p"]) if "p" in found else partition,
                _number("time in ms", found["T"]) if "T" in found else None,
            )
    elif (delimiter := recipe.key_delimiter) is not None:
        for piece in pieces:
            before, split, after = piece.partition(delimiter)
            if split:
                yield ProducerRecord(after or empty, before, headers, partition)
            else:
                yield ProducerRecord(piece or empty, key, headers, partition)
    else:
        for piece in pieces:
            yield ProducerRecord(piece or empty, key, headers, partition)


def _number(what: str, text: bytes) -> int:
    if not text.isdigit():
        raise ValueError(f"{text[:40]!r} is no {what}")
    return int(text)


def _parse_headers(text: bytes) -> tuple[tuple[str, bytes | None], ...]:
    return tuple(parse_header(item) for item in text.split(b",") if item)


def parse_header(item: bytes) -> tuple[str, bytes | None]:
    """`k=v`; `k` alone is a header with a null value. Raises ValueError."""
    name, equals, value = item.partition(b"=")
    if not name:
        raise ValueError(f"header {item!r} has no name; write k=v")
    return name.decode(), value if equals else None


@dataclass
class Sent:
    """What has been acknowledged so far."""

    records: int = 0
    size_bytes: int = 0
    #: (topic, partition) -> first offset, last offset, records.
    ranges: dict[tuple[str, int], tuple[int, int, int]] = field(default_factory=dict)
    durable: bool = True
    located: bool = True

    def add(self, metadata: list[RecordMetadata], size_bytes: int) -> None:
        """Count the records of one `send_many`."""
        self.size_bytes += size_bytes
        self.records += len(metadata)
        if metadata and metadata[0].offset < 0:
            self.located = False
            return
        self.durable = self.durable and all(map(attrgetter("durable"), metadata))
        by_partition: defaultdict[int, list[int]] = defaultdict(list)
        for item in metadata:
            by_partition[item.partition].append(item.offset)
        for partition, offsets in by_partition.items():
            place, low, high = (metadata[0].topic, partition), min(offsets), max(offsets)
            first, last, count = self.ranges.get(place, (low, high, 0))
            self.ranges[place] = (min(first, low), max(last, high), count + len(offsets))


class Sender:
    """Sends chunks of input in order and collects the answers."""

    def __init__(
        self,
        producer: Producer[bytes, bytes],
        topic: str,
        recipe: Recipe,
        *,
        rate_per_second: float,
        on_progress: Callable[[int, int], None],
    ) -> None:
        self.sent = Sent()
        self.accepted = 0
        self._producer = producer
        self._topic = topic
        self._recipe = recipe
        self._rate = rate_per_second
        self._on_progress = on_progress
        self._flying: deque[tuple[Any, int]] = deque()
        self._next_send = time.monotonic()

    def run(self, chunks: Iterable[list[bytes]]) -> None:
        """Send everything and wait for every answer; raises the first error."""
        for pieces in chunks:
            for part in self._paced(pieces):
                self._send(part)
                self._collect(_RECORDS_IN_FLIGHT)
        self._producer.flush()
        self._collect(0)

    def pending(self) -> tuple[int, int]:
        """Records that wait for an answer, and those that have one; from any thread."""
        answered = self.sent.records
        return self.accepted - answered, answered

    def last_error(self) -> LogdError | None:
        """What the last try of the oldest chunk without an answer ended in; from any thread."""
        with contextlib.suppress(IndexError):
            error: LogdError | None = self._flying[0][0].last_error
            return error
        return None

    def collect_quietly(self, timeout_seconds: float) -> None:
        """After an error: wait a little for what is under way and count what was acknowledged."""
        with contextlib.suppress(LogdError):
            self._producer.flush(timeout_seconds)
        while self._flying:
            delivery, size_bytes = self._flying.popleft()
            try:
                self.sent.add(delivery.result(0), size_bytes)
            except LogdError:
                continue

    def _send(self, pieces: list[bytes]) -> None:
        values: list[Any] = pieces
        if not self._recipe.plain:
            values = records_of(pieces, self._recipe, self._topic, self.accepted + 1)
        self.accepted += len(pieces)
        delivery = self._producer.send_many(self._topic, values)
        self._flying.append((delivery, sum(map(len, pieces))))

    def _collect(self, leave: int) -> None:
        while self._flying and (self.pending()[0] > leave or self._flying[0][0].done()):
            delivery, size_bytes = self._flying[0]
            metadata = delivery.result()
            self._flying.popleft()
            self.sent.add(metadata, size_bytes)
            self._on_progress(self.sent.records, self.sent.size_bytes)

    def _paced(self, pieces: list[bytes]) -> Iterator[list[bytes]]:
        if not self._rate:
            yield pieces
            return
        step = max(1, int(self._rate / _RATE_SLICES_PER_SECOND))
        for position in range(0, len(pieces), step):
            part = pieces[position : position + step]
            now = time.monotonic()
            if self._next_send > now:
                time.sleep(self._next_send - now)
            self._next_send = max(self._next_send, now - 1) + len(part) / self._rate
            yield part

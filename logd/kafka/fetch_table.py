"""The partitions that one connection fetches, each with its last entry and answer.

An incremental request names its changes. A full request is compared with the table by the bytes
of its entries, in whatever order they come: librdkafka rotates them. The steps that pass over all
entries are single calls of the interpreter's built-ins; Python runs only for those that changed.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import compress, count, filterfalse
from operator import not_
from typing import Final, cast

from logd_wire.limits import NAME_CHARACTERS_MAX

from logd.kafka.fetch_codec import FetchLayout, RequestedTopic
from logd.node.services.poller import PositionReader
from logd.runtime.pacing import Pausing, pause_if_due
from logd.runtime.readers.fetch_positions import Position
from logd.runtime.replicas.partition import Partition


class Row(Position):
    """A position, the entry that set it, and the answer that says what the client was told."""

    __slots__ = ("answer", "entry")

    answer: bytes
    entry: bytes


#: The rows of each topic of a response, in their order.
Listing = list[tuple[str | bytes, list[Row]]]
_NO_ROWS: Final[dict[bytes, Row]] = {}


def is_zstd(partition: Partition) -> bool:
    """As Kafka does, go by the topic's setting: searching the batches would cost every fetch."""
    return partition.config.compression_type == "zstd"


class FetchTable:
    """Keeps the positions of a poller equal to what the client asks for."""

    def __init__(self, poller: PositionReader, layout: FetchLayout) -> None:
        self.layout = layout
        self._poller = poller
        self.by_number: dict[str | bytes, dict[int, Row]] = {}
        self._by_entry: dict[str | bytes, dict[bytes, Row]] = {}
        #: Whether it has had a name that is too long for a topic, and so for the cache.
        self.has_long_name = False

    def __len__(self) -> int:
        """Its partitions and topics."""
        return len(self._poller.positions) + len(self.by_number)

    def replace(self, topics: Sequence[RequestedTopic]) -> Pausing[Listing]:
        """Follow a full request. A partition that it names twice is listed once."""
        if len(topics) == 1 == len(topics[0][1]):
            only = self.put(topics[0][0], topics[0][1][0])
            if len(self._poller.positions) == 1:
                return [(only.topic, [only])]
        listing: Listing = []
        named: set[Row] = set()
        entries_count, changes = 0, count(1)
        for topic, entries in topics:
            found = list(map(self._by_entry.get(topic, _NO_ROWS).get, entries))
            for at in compress(count(), map(not_, found)):
                found[at] = self.put(topic, entries[at])
                yield from pause_if_due(changes)
            rows = cast("list[Row]", found)
            listing.append((topic, rows))
            named.update(rows)
            entries_count += len(rows)
            yield from pause_if_due(changes)
        if len(named) < len(self._poller.positions):
            for row in list(filterfalse(named.__contains__, self._poller.positions)):
                self.drop(cast("Row", row))
                yield from pause_if_due(changes)
        return listing if len(named) == entries_count else _without_repeats(listing)

    def update(
        self,
        topics: Sequence[RequestedTopic],
        forgotten: Iterable[tuple[str | bytes, Iterable[int]]],
    ) -> Pausing[None]:
        """Follow an incremental request. Raises LogdError if the table grows too large."""
        changes = count(1)
        for topic, entries in topics:
            for entry in entries:
                self.put(topic, entry)
                yield from pause_if_due(changes)
        for topic, numbers in forgotten:
            for number in numbers:
                if row := self.by_number.get(topic, {}).get(number):
                    self.drop(row)
                yield from pause_if_due(changes)
        self._poller.check_count(len(self._poller.positions))

    def put(self, topic: str | bytes, entry: bytes) -> Row:
        number, leader_epoch, offset, bytes_max = self.layout.read_entry(entry)
        if topic not in self.by_number:
            self.by_number[topic], self._by_entry[topic] = {}, {}
            self.has_long_name |= len(topic) > NAME_CHARACTERS_MAX
        by_number, by_entry = self.by_number[topic], self._by_entry[topic]
        row = by_number.get(number)
        if row is None:
            # The rows of a topic share one object for its name.
            shared = next(iter(by_number.values())).topic if by_number else topic
            row = by_number[number] = Row(shared, number)
        else:
            del by_entry[row.entry]
        by_entry[entry] = row
        row.entry = entry
        row.last_epoch = self.layout.read_last_epoch(entry) if leader_epoch < 0 else -1
        self._poller.move(row, offset, leader_epoch, bytes_max)
        return row

    def drop(self, row: Row) -> None:
        self._poller.forget(row)
        del self.by_number[row.topic][row.number], self._by_entry[row.topic][row.entry]
        if not self.by_number[row.topic]:
            del self.by_number[row.topic], self._by_entry[row.topic]


def _without_repeats(listing: Listing) -> Listing:
    seen: set[Row] = set()
    unique: Listing = []
    for topic, rows in listing:
        unique.append((topic, [row for row in dict.fromkeys(rows) if row not in seen]))
        seen.update(rows)
    return unique

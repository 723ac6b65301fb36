"""Judges each answer at the moment when an edge sends it, against a naive copy of the log."""

from __future__ import annotations

from collections import Counter, defaultdict
from functools import partial
from typing import NamedTuple

from logd_wire import iter_headers
from logd_wire.control import read_marker

from logd.model.ids import TopicPartitionId
from tests.support.rights import ROOT, rule

TOPIC = "t"


class Answer(NamedTuple):
    """What a reader asked of one partition, and what it got."""

    offset: int
    bytes_max: int
    records: bytes
    #: Producer ids and first offsets.
    aborted: set[tuple[int, int]]


class History:
    """The committed batches of one partition of one topic id, and its transactions."""

    def __init__(self):
        self.batches = {}
        self.end = 0
        #: First offsets by producer id.
        self.open = {}
        #: Producer id, first offset and the offset of the marker.
        self.aborted = []

    def follow(self, replica):
        while replica.is_led_here and self.end < replica.high_watermark:
            read = replica.view.read(self.end, bytes_max=1, limit_offset=replica.high_watermark)
            [(_, header)] = iter_headers(read.records)
            if marker := read_marker(read.records, 0, header):
                first = self.open.pop(header.producer_id, None)
                if first is not None and not marker.commit:
                    self.aborted.append((header.producer_id, first, self.end))
            elif header.is_transactional:
                self.open.setdefault(header.producer_id, self.end)
            self.batches[self.end], self.end = read.records, read.next_offset

    def being_aborted(self, view):
        """As `aborted`, of the trimmed transactions whose marker is written and not committed.

        They hold no reader back, so an answer can reach beyond their first offset.
        """
        trimmed = {key: first for key, first in self.open.items() if first < view.start_offset}
        offset, end = self.end, view.written_end_offset
        while trimmed and offset < end:
            read = view.read(offset, bytes_max=1, limit_offset=end)
            [(_, header)] = iter_headers(read.records)
            if marker := read_marker(read.records, 0, header):
                first = trimmed.pop(header.producer_id, None)
                if first is not None and not marker.commit:
                    yield header.producer_id, first, offset
            offset = read.next_offset


class Checker:
    """The histories of a run, its anomalies, and the states that it has reached."""

    def __init__(self, cluster, sink):
        self.cluster, self._sink = cluster, sink
        self.histories = defaultdict(History)
        self.problems, self.events, self.counts = [], [], Counter()
        self._followed = set()

    def note(self, text):
        self.events.append(f"{self.cluster.clock.monotonic_ms()} {text}")
        if self._sink is not None:
            print(self.events[-1], file=self._sink)

    def require(self, holds, anomaly, details):
        if not holds and len(self.problems) < 10:
            self.problems.append(f"{anomaly}: {details}")
            self.note(self.problems[-1])

    def replica(self, node, number):
        """The node's copy of a partition of the topic that has the name now, or None."""
        key = TopicPartitionId(node.broker.image.topic_ids.get(TOPIC), number)
        replica = node.broker._partitions.get(key)
        if replica is not None and replica not in self._followed:
            self._followed.add(replica)
            replica.listen(partial(self.histories[key].follow, replica))
            self.histories[key].follow(replica)
        return replica

    def judge(self, reader, replica, answer):
        """Returns the offset behind the answer's records."""
        offset, bytes_max, records, aborted = answer
        what = f"{reader} got {len(records)} B of {replica.name} at {offset}"
        self.note(what)
        self.counts["answers"] += 1
        history, headers = self.histories[replica.id], list(iter_headers(records))
        rules = reader.node.services.security.rules(ROOT)
        self.require(rule(f"READ topic {TOPIC}", reader.user) in rules, "no-right", what)
        self.require(len(headers) == 1 or len(records) <= bytes_max, "over-limit", what)
        for at, header in headers:
            self.require(header.base_offset == offset, "wrong-place", what)
            self.require(header.next_offset <= history.end, "uncommitted", what)
            stored = history.batches.get(header.base_offset)
            self.require(records[at : at + header.size] == stored, "foreign-bytes", what)
            offset = header.next_offset
        expected = set()
        if reader.committed:
            # A transaction has one batch here. Once that is trimmed, it holds no reader back.
            holding = [each for each in history.open.values() if each >= replica.view.start_offset]
            self.require(all(offset <= first for first in holding), "early-read", what)
            written = [*history.aborted, *history.being_aborted(replica.view)]
            expected = {
                (producer_id, first)
                for producer_id, first, marker in written
                if first < offset and marker >= answer.offset
            }
        self.require(aborted == expected, "wrong-aborts", f"{what}: {aborted}, not {expected}")
        self.counts[f"{reader.port}: aborted"] += bool(aborted)
        return offset

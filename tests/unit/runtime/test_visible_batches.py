"""Kafka's clients get every record of a log, none of logd's own batches, and reach its end."""

from bisect import bisect_right

from hypothesis import given
from hypothesis import strategies as st
from logd_wire import (
    Compression,
    WireRecord,
    empty_batch,
    encode_batch,
    filter_batch,
    iter_headers,
    iter_keys,
    read_header,
    stamp,
)
from logd_wire.batch import as_control
from logd_wire.control import encode_marker
from logd_wire.limits import KIB, MIB

from logd.runtime.readers.visible_batches import SKIPPED_BYTES_MAX, read_visible
from logd.runtime.writer.control_types import PLACEHOLDER, QUEUE_TURN
from logd.storage import ReadResult
from tests.unit.storage.compaction_kit import batch_of

EPOCH = 7
EMPTY = empty_batch(0, 3, 0)
MARKER = encode_marker(1, 0, False, 0)


def decision(size=1):
    return as_control(encode_batch([WireRecord(0, 1, QUEUE_TURN.key, bytes(size))]))


def compacted(kept, compression=Compression.NONE):
    batch = batch_of([(b"k", b"v")] * len(kept), producer=(1, 0, 0), compression=compression)
    return filter_batch(batch, 0, lambda offset, *_: kept[offset])


def keys_in(data):
    return [(offset, key) for at, _ in iter_headers(data) for offset, key, _ in iter_keys(data, at)]


class Log:
    """Batches in segments of `per_segment`, read by the rules of `LogView.read`."""

    def __init__(self, batches, per_segment=MIB):
        self.batches, self.ends, self.end = [], [], 0
        self.per_segment, self.reads = per_segment, 0
        for batch in batches:
            self.batches.append(stamp(batch, self.end, EPOCH))
            self.end = read_header(self.batches[-1]).next_offset
            self.ends.append(self.end)

    def read(self, offset, bytes_max, _end):
        self.reads += 1
        first = last = bisect_right(self.ends, offset)
        room = bytes_max - len(self.batches[first])
        for at in range(first + 1, len(self.batches)):
            room -= len(self.batches[at])
            if room < 0 or not at % self.per_segment:
                break
            last = at
        return ReadResult(b"".join(self.batches[first : last + 1]), self.ends[last])

    def fetch(self, offset, bytes_max):
        return read_visible(self.read, offset, bytes_max, self.end)[0]


BATCHES = st.sampled_from([EMPTY, MARKER, decision(), as_control(EMPTY)]) | st.builds(
    compacted,
    st.lists(st.booleans(), min_size=1, max_size=3),
    st.sampled_from([Compression.NONE, Compression.GZIP]),
)


@given(st.lists(BATCHES, min_size=1, max_size=8), st.integers(1, 8))
def test_a_reader_gets_each_record_and_one_at_the_last_offset(batches, per_segment):
    log = Log(batches, per_segment)
    expected = [each for each in keys_in(b"".join(log.batches)) if each[1] != QUEUE_TURN.key]
    if not expected or expected[-1][0] < log.end - 1:
        expected.append((log.end - 1, PLACEHOLDER.key))
    for start in range(log.end):
        for bytes_max in (1, 200, MIB):
            assert read_all(log, start, bytes_max) == [one for one in expected if one[0] >= start]


def read_all(log, offset, bytes_max):
    found = []
    while offset < log.end:
        data, next_offset = log.fetch(offset, bytes_max)
        headers = [header for _, header in iter_headers(data)]
        assert all(each.records_count and each.leader_epoch == EPOCH for each in headers)
        assert len(data) <= bytes_max or len(headers) == 1
        assert headers[-1].next_offset == next_offset
        new = [each for each in keys_in(data) if each[0] >= offset]
        assert new, "a client that moves only by records would stall"
        found, offset = found + new, next_offset
    return found


def test_a_batch_that_lost_its_last_record_does_not_hide_the_end():
    assert read_all(Log([compacted([True, False])]), 0, MIB) == [(0, b"k"), (1, PLACEHOLDER.key)]


def test_ordinary_batches_are_not_copied():
    stored = Log([compacted([True]), MARKER]).read(0, MIB, 2)
    assert read_visible(lambda *_: stored, 0, MIB, 2)[0].records is stored.records


def test_a_small_limit_passes_many_empty_batches_in_few_reads():
    log = Log([EMPTY] * 10_000 + [compacted([True])] * 2)
    assert keys_in(log.fetch(0, 1).records) == [(30_000, b"k")]
    assert log.reads <= 10


def test_a_long_gap_takes_several_fetches():
    log = Log([decision(MIB)] * (SKIPPED_BYTES_MAX // MIB + 1) + [compacted([True])])
    assert read_all(log, 0, KIB) == [(log.end - 3, PLACEHOLDER.key), (log.end - 1, b"k")]


def test_one_fetch_opens_a_bounded_number_of_empty_segments():
    log = Log([EMPTY] * 2_000, per_segment=1)
    assert log.fetch(0, MIB).next_offset < log.end
    assert log.reads == 1_024

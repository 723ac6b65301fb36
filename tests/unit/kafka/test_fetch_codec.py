"""The specialised codec of Fetch agrees with the tables; the cache evicts only stale owners."""

from __future__ import annotations

import random
from types import SimpleNamespace

import pytest

from logd.kafka.fetch_cache import STALE_MS, FetchCache
from logd.kafka.fetch_codec import codec_of, layout_of
from logd.kafka.fetch_requests import RequestReader
from logd.kafka.framing import Header, decode_request, encode_response
from logd.kafka.primitives import INT32, MalformedError, encoded_length
from logd.kafka.schema import SCHEMAS
from logd.runtime.pacing import unpaced
from tests.support.kafka import fetching, frame

VERSIONS = SCHEMAS["Fetch"].versions
READ = ("partition", "current_leader_epoch", "fetch_offset", "partition_max_bytes")


def random_frame(rng, version):
    def partition(tagged):
        fields = {name: rng.randrange(-1, 2**31) for name in (*READ, "log_start_offset")}
        return fields | ({"replica_directory_id": rng.randbytes(16)} if tagged else {})

    def topic():
        count, share = rng.choice([0, 1, 2, 3, 5, 1_030]), rng.choice([0, 0.3])
        partitions = [partition(rng.random() < share) for _ in range(count)]
        return {"topic": "é" * 70, "topic_id": rng.randbytes(16), "partitions": partitions}

    return frame("Fetch", version, topics=[topic() for _ in range(rng.randrange(3))], rack_id="r")


def by_tables(data):
    header, fields = decode_request(data)
    naming = "topic_id" if header.version >= 13 else "topic"
    fields["topics"] = [
        (topic[naming], [tuple(map(each.get, READ)) for each in topic["partitions"]])
        for topic in fields["topics"]
    ]
    return fields


def by_entries(data):
    header, fields = decode_request(data, codec_of)
    layout = layout_of(header.version, False)
    fields["topics"] = [
        (topic[layout.naming], list(map(layout.read_entry, topic["partitions"])))
        for topic in fields["topics"]
    ]
    return fields


def outcome_of(read, data):
    try:
        return read(data)
    except MalformedError:
        return "refused"


@pytest.mark.parametrize("version", VERSIONS)
def test_requests_are_read_or_refused_alike(version):
    rng = random.Random(version)
    for _ in range(8):
        data = random_frame(rng, version)
        assert by_entries(data) == by_tables(data)
        assert outcome_of(by_entries, data[: rng.randrange(14, len(data))]) == "refused"
        damaged = bytearray(data)
        damaged[rng.randrange(8, min(len(data), 70))] = rng.choice([0, 1, 0x7F, 0x80, 0xFF])
        assert outcome_of(by_entries, damaged) == outcome_of(by_tables, damaged)


@pytest.mark.parametrize("version", VERSIONS)
@pytest.mark.parametrize("reads_committed", [False, True])
def test_answers_have_the_same_bytes(version, reads_committed):
    layout = layout_of(version, reads_committed)
    head, records = layout.answer_head(7, 2**40, 2**39, 2**33), bytes(300)
    fields = {
        "partition_index": 7,
        "high_watermark": 2**40,
        "last_stable_offset": 2**39,
        "log_start_offset": 2**33,
        "aborted_transactions": () if reads_committed else None,
    }
    assert head + layout.no_records == layout.answer(fields)
    length = encoded_length(INT32, len(records), layout.flexible)
    assert head + length + records + layout.tags == layout.answer(fields | {"records": records})
    aborted = [{"producer_id": 2**35, "first_offset": 4}, {"producer_id": 1, "first_offset": 9}]
    head = layout.answer_head(
        7, 2**40, 2**39, 2**33, [SimpleNamespace(**one) for one in aborted[::-1]]
    )
    assert head + layout.no_records == layout.answer(fields | {"aborted_transactions": aborted})


@pytest.mark.parametrize("version", VERSIONS)
def test_a_connection_reads_a_later_request_as_it_would_a_first(version):
    rng, reader = random.Random(version), RequestReader()
    for _ in range(100):
        own = {name: rng.randrange(-1, 2**31) for name in ("session_id", "session_epoch")}
        asked = fetching("t", rng.randrange(2), isolation_level=rng.randrange(2), **own)
        data = frame("Fetch", rng.choice([version] * 9 + [12]), rng.randrange(99), **asked)
        at = rng.randrange(8, 2 * len(data))
        data = (
            data[:at] + bytes([rng.choice([0, 1, 0x7F, 0xFF])]) * (at < len(data)) + data[at + 1 :]
        )
        first = RequestReader()
        expected = outcome_of(unpaced, first.read(data))
        assert outcome_of(unpaced, reader.read(data)) == expected
        assert expected == "refused" or reader.client_id == first.client_id


def test_sessions_share_a_decoded_body():
    readers = [RequestReader(), RequestReader()] * 2
    bodies = [
        unpaced(reader.read(frame("Fetch", 12, number, **fetching("t", 5, session_id=number))))[3]
        for number, reader in enumerate(readers)
    ]
    assert bodies[2] is bodies[3]


@pytest.mark.parametrize("version", VERSIONS)
@pytest.mark.parametrize(("count", "parts"), [(0, [b""]), (1, [b"a"]), (200, [b"a", b"bc", b""])])
def test_frames_have_the_same_bytes(version, count, parts):
    header, fields = (
        Header(SCHEMAS["Fetch"], version, 7, ""),
        {"session_id": 9, "responses": (count, parts)},
    )
    packed = layout_of(version, False).frame(7, 9, count, parts)
    assert b"".join(packed) == b"".join(encode_response(header, fields, codec_of))


class Owner:
    def __init__(self, cache):
        self.cache, self.is_evicted = cache, False

    def clear(self):
        self.is_evicted = True
        self.cache.remove(self)


def test_only_stale_owners_give_way():
    cache = FetchCache(10)
    owners = waiting, old, young, new = [Owner(cache) for _ in range(4)]
    cache.mark_idle(waiting, 0)
    for each in (waiting, old, young):
        assert cache.admit(each, 3, 0)
    cache.mark_idle(old, 0)
    cache.mark_idle(young, 1)
    assert not cache.admit(new, 2, STALE_MS - 1)
    assert cache.admit(new, 4, STALE_MS + 1)
    assert [each.is_evicted for each in owners] == [False, True, False, False]
    assert not cache.admit(new, 8, 9 * STALE_MS)
    assert (waiting.is_evicted, cache.entries) == (False, 3)

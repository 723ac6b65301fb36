"""The specialised codec of Produce agrees with the tables."""

from __future__ import annotations

import random

import pytest

from logd.kafka import produce_codec
from logd.kafka.framing import decode_request, encode_response
from logd.kafka.primitives import MalformedError
from logd.kafka.produce_codec import PRODUCE, read_fields, write_success
from logd.native import IS_COMPILED, compiled
from logd.runtime.replicas.outcomes import ProduceOutcome
from tests.support.kafka import frame, producing
from tests.support.needs import compiled_only


def read_request(data):
    if IS_COMPILED:
        assert compiled.read_kafka_produce(bytes(data)) in (None, outcome_of(read_fields, data))
    return produce_codec.read_request(data)


def random_frame(rng, version):
    def partition():
        records = rng.choice([None, b"", rng.randbytes(5), rng.randbytes(200), bytes(17_000)])
        return {"index": rng.randrange(-2, 2**31), "records": records}

    def topic():
        count = rng.choice([0, 1, 1, 3, 130])
        name = "é" * rng.choice([0, 1, 100])
        return {"name": name, "partition_data": [partition() for _ in range(count)]}

    return frame(
        "Produce",
        version,
        rng.randrange(-5, 2**31),
        transactional_id=rng.choice([None, "", "x", "é" * 100]),
        acks=rng.randrange(-1, 3),
        timeout_ms=rng.randrange(2**31),
        topic_data=[topic() for _ in range(rng.randrange(3))],
    )


def by_tables(data):
    header, fields = decode_request(data)
    topics = fields["topic_data"]
    return (
        *header[1:],
        (name, header.version >= 12) if (name := fields["transactional_id"]) else None,
        fields["acks"],
        fields["timeout_ms"],
        [(topic["name"], [each["index"] for each in topic["partition_data"]]) for topic in topics],
        [each["records"] or b"" for topic in topics for each in topic["partition_data"]],
    )


def outcome_of(read, data):
    try:
        return read(data)
    except MalformedError:
        return "refused"


@pytest.mark.parametrize("version", PRODUCE.versions)
def test_requests_are_read_or_refused_alike(version):
    rng, refused = random.Random(version), 0
    for _ in range(20):
        data = random_frame(rng, version)
        assert read_request(data) == by_tables(data)
        for _ in range(10):
            damaged = bytearray(data[: rng.choice([len(data), rng.randrange(14, len(data))])])
            at = rng.randrange(8, min(len(damaged), rng.choice([40, len(data)])))
            damaged[at] = rng.choice([0, 1, 2, 0x7F, 0x80, 0xFF])
            expected = outcome_of(by_tables, damaged)
            assert outcome_of(read_request, damaged) == expected
            refused += expected == "refused"
    assert 0 < refused < 200


@pytest.mark.parametrize("version", PRODUCE.versions)
def test_responses_have_the_same_bytes(version):
    rng = random.Random(version)
    for _ in range(10):
        data = random_frame(rng, version)
        request, outcomes, topics = read_request(data), [], []
        for name, partitions in request.topics:
            topics.append({"name": name, "partition_responses": (answers := [])})
            for index in partitions:
                base, start = rng.randrange(2**63), rng.randrange(2**63)
                time_ms = rng.choice((-1, rng.randrange(2**63)))
                outcomes.append(ProduceOutcome(base, 1, 2, True, 3, start, False, time_ms))
                answers.append({"index": index, "base_offset": base, "log_start_offset": start})
                answers[-1]["log_append_time_ms"] = time_ms
        expected = encode_response(decode_request(data)[0], {"responses": topics})
        assert write_success(request, outcomes) == b"".join(expected)


@pytest.mark.parametrize("version", [3, 5, 8, 9, 12])
def test_every_byte_around_a_lone_batch(version):
    rng = random.Random(version)

    def single(size, in_version=version):
        data = [{"index": rng.randrange(2**31), "records": None if size < 0 else bytes(size)}]
        topics = [{"name": "t", "partition_data": data}]
        return frame("Produce", in_version, rng.randrange(2**31), acks=1, topic_data=topics)

    for size in (-1, 0, 1, 126, 127, 16_382, 16_383, 32_000):
        data = single(size)
        variants = [data, single(size, 10), data + bytes(1), data[:-1], data[:38]]
        for at in {*range(8, min(len(data), 42)), *range(len(data) - 4, len(data))}:
            variants += [data[:at] + bytes([byte]) + data[at + 1 :] for byte in (0, 1, 0x81)]
        # A tagged field in the header, a padded varint, and bytes behind the end.
        tagged, padded = data[:18] + b"\1\7\0" + data[19:], data[:18] + b"\x80" + data[18:]
        for each in (*variants, tagged, padded, data + bytes(3)):
            assert outcome_of(read_request, each) == outcome_of(by_tables, each)
    answer = {"index": (request := read_request(data)).topics[0][1][0], "base_offset": 7}
    topics = [{"name": "t", "partition_responses": [answer | {"log_start_offset": 3}]}]
    expected = b"".join(encode_response(decode_request(data)[0], {"responses": topics}))
    assert write_success(request, [ProduceOutcome(7, 1, 2, True, 1, 3, False)]) == expected


@compiled_only
@pytest.mark.parametrize("version", PRODUCE.versions)
def test_small_requests_are_read_by_compiled_code(version):
    for name in ("t", "é" * 63, "n" * 127):
        for sizes in ([1], [126, 127], [16_383], [5] * 200):
            fields = producing(name, *map(bytes, sizes))
            fields["topic_data"] += producing("other", b"x")["topic_data"]
            data = frame("Produce", version, transactional_id=name[1:] or None, **fields)
            assert compiled.read_kafka_produce(data) == read_fields(data)
            assert read_request(data) == by_tables(data)
    assert not any(compiled.read_kafka_produce(data[:size]) for size in range(len(data)))


def test_a_response_of_many_batches():
    request = read_request(frame("Produce", 9, **producing("t", *[b""] * 1_000)))
    assert len(write_success(request, [ProduceOutcome(7, 1, 2, True, 1, 3, False)] * 1_000)) > 2**15


def test_large_batches_are_not_copied():
    data = frame("Produce", 9, topic_data=[{"partition_data": [{"records": bytes(100_000)}]}])
    assert read_request(data).batches[0].obj is data

"""A response that is split holds what protobuf reads in the whole one."""

from __future__ import annotations

from itertools import pairwise

import pytest
from google.protobuf.message import DecodeError
from logd_client._engine.consumer.fetched_records import SPLIT_BYTES_MIN, split_records
from logd_proto.v1.log_pb2 import FetchResponse
from logd_wire.joined import with_records

FIRST, SECOND = bytes(range(256)) * (SPLIT_BYTES_MIN // 256), b"\x1a" * (SPLIT_BYTES_MIN + 1)
NUMBERS = {
    "subscription_id": 26,
    "high_watermark": 2**62,
    "log_start_offset": 10,
    "next_offset": 300,
    "leader_epoch": 1,
    "preferred_replica": -1,
    "stable_end": 0,
}


def response(*entries):
    message = FetchResponse(partitions=[fields for fields, _ in entries])
    return with_records(message, "partitions", [each for _, each in entries]).SerializeToString()


def parsed(message, records=()):
    try:
        found = FetchResponse.FromString(message)
    except DecodeError:
        return None
    for number, batches in enumerate(records):
        found.partitions[number].records = batches
    return found


def taken_from(message, *cuts):
    rest, records = split_records([message[a:b] for a, b in pairwise((0, *cuts, None))])
    assert parsed(rest, records) == parsed(message)
    return records


def test_pieces_may_end_anywhere():
    message = response((NUMBERS, FIRST), (NUMBERS, SECOND))
    for cut in range(200):
        assert taken_from(message, cut, cut + 1, len(FIRST) + cut) == [FIRST, SECOND]


@pytest.mark.parametrize(
    "entry",
    [({}, b"small"), ({"error": {"message": "no"}}, b""), ({"aborted": [{}]}, SECOND)],
    ids=["small", "error", "aborted"],
)
def test_protobuf_reads_on_from_an_unusual_entry(entry):
    assert taken_from(response((NUMBERS, FIRST), entry, (NUMBERS, SECOND))) == [FIRST]


def test_fields_behind_the_records_are_kept():
    message = FetchResponse(partitions=[{**NUMBERS, "records": FIRST}])
    assert taken_from(message.SerializeToString()) == []


def test_damage_is_read_as_protobuf_reads_it():
    message = response((NUMBERS, FIRST), (NUMBERS, SECOND))
    assert taken_from(message[:-1]) == [FIRST]
    for at in range(message.index(FIRST)):
        for bit in range(8):
            damaged = bytearray(message)
            damaged[at] ^= 1 << bit
            taken_from(bytes(damaged))

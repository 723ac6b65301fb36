"""Joined messages are those that protobuf would have made."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st
from logd_proto.v1 import log_pb2
from logd_wire.joined import JOINED_BYTES_MIN, JoinedMessage, with_records

entries = st.tuples(st.integers(0, 2**63 - 1), st.binary(max_size=20), st.binary(max_size=300))


@given(st.lists(entries, max_size=4))
def test_a_joined_message_is_read_as_one_of_its_type(
    given_: list[tuple[int, bytes, bytes]],
) -> None:
    joined = JoinedMessage(
        log_pb2.ProduceRequest.BATCHES_FIELD_NUMBER, log_pb2.ProduceBatch.RECORDS_FIELD_NUMBER
    )
    expected = log_pb2.ProduceRequest()
    assert not joined
    for number, topic_id, records in given_:
        joined.add(log_pb2.ProduceBatch(id=number, topic_id=topic_id), records)
        expected.batches.add(id=number, topic_id=topic_id, records=records)
    assert log_pb2.ProduceRequest.FromString(joined.SerializeToString()) == expected
    assert bool(joined) == bool(given_)


@given(st.lists(st.sampled_from([0, 1, JOINED_BYTES_MIN, 5 * JOINED_BYTES_MIN]), max_size=4))
def test_small_batches_are_copied_and_large_ones_joined(sizes: list[int]) -> None:
    message, expected = log_pb2.FetchResponse(), log_pb2.FetchResponse()
    records = [bytes([number]) * size for number, size in enumerate(sizes)]
    for number, batches in enumerate(records):
        message.partitions.add(subscription_id=number, leader_epoch=-1)
        expected.partitions.add(subscription_id=number, leader_epoch=-1, records=batches)
    made = with_records(message, "partitions", records)
    assert log_pb2.FetchResponse.FromString(made.SerializeToString()) == expected
    assert (made is message) == (sum(sizes) <= JOINED_BYTES_MIN * len(sizes))


def test_lengths_of_several_bytes_are_written_whole() -> None:
    joined = JoinedMessage(1, log_pb2.ProduceBatch.RECORDS_FIELD_NUMBER)
    for size in (0, 127, 128, 16_383, 16_384, 2**21):
        joined.add(log_pb2.ProduceBatch(id=size), bytes(size))
    batches = log_pb2.ProduceRequest.FromString(joined.SerializeToString()).batches
    assert all(len(batch.records) == batch.id for batch in batches)

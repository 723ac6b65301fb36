from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st
from logd_proto.v1 import record_pb2 as pb
from logd_wire.errors import DataLossError, ErrorCode, LogdError

from logd.groups.records import (
    ClassicKept,
    ClassicMember,
    CurrentMember,
    Forgotten,
    GroupEpoch,
    GroupRecord,
    MemberKept,
    MemberState,
    OffsetCommitted,
    OffsetKey,
    OffsetPending,
    TargetEpoch,
    TargetMember,
    key_of,
)
from logd.model.ids import TopicId, TopicPartitionId
from logd.runtime.groups.codec import decode_group_record, encode_group_record

int32 = st.integers(-(2**31), 2**31 - 1)
int64 = st.integers(-(2**63), 2**63 - 1)
texts = st.text(st.characters(exclude_categories=["Cs"]), max_size=12)
topic_ids = st.binary(min_size=16, max_size=16).map(TopicId)
held = st.frozensets(st.builds(TopicPartitionId, topic_ids, st.integers(0, 9_999)), max_size=6)
states = st.sampled_from(MemberState)
offsets = st.builds(
    OffsetCommitted, texts, topic_ids, int32, int64, int32, texts, int64, texts, int32, int64
)
pending = st.builds(OffsetPending, offsets, int64, int32)
kept: st.SearchStrategy[GroupRecord] = st.one_of(
    st.builds(GroupEpoch, texts, int32, texts, int64),
    st.builds(
        MemberKept,
        *[texts] * 6,
        int32,
        int32,
        st.lists(texts, max_size=4).map(tuple),
        texts,
        texts,
    ),
    st.builds(TargetEpoch, texts, int32),
    st.builds(TargetMember, texts, texts, held),
    st.builds(CurrentMember, texts, texts, int32, int32, states, held, held),
    offsets,
)
protocols = st.lists(st.tuples(texts, st.binary()), min_size=1, max_size=2).map(tuple)
member = st.builds(ClassicMember, *[texts] * 4, int32, int32, protocols, st.binary())
members = st.lists(member, min_size=1, max_size=2).map(tuple)
valued = kept | pending | st.builds(ClassicKept, texts, int32, texts, texts, texts, members)
records = st.one_of(valued, valued.map(lambda record: Forgotten(key_of(record))))


@given(records)
def test_every_record_comes_back(record: GroupRecord) -> None:
    assert decode_group_record(*encode_group_record(record)) == record


@given(pending)
def test_a_pending_offset_is_written_as_version_3(record: GroupRecord) -> None:
    assert pb.GroupLogRecord.FromString(encode_group_record(record).value or b"").version == 3


def test_a_classic_member_of_a_mixed_group_is_written_as_version_4() -> None:
    record = MemberKept("g", "m", "", "", "", "", 5, 6, ("t",), "", "range", protocols=("b", "a"))
    key, value = encode_group_record(record)
    assert pb.GroupLogRecord.FromString(value).version == 4
    assert decode_group_record(key, value) == record


@given(kept)
def test_kinds_that_every_release_has_are_written_as_version_1(record: GroupRecord) -> None:
    assert pb.GroupLogRecord.FromString(encode_group_record(record).value or b"").version == 1


@given(records, records)
def test_keys_are_equal_when_they_name_the_same(one: GroupRecord, other: GroupRecord) -> None:
    same = key_of(one) == key_of(other)
    assert (encode_group_record(one).key == encode_group_record(other).key) is same


@given(records)
def test_only_what_is_forgotten_has_no_value(record: GroupRecord) -> None:
    assert (encode_group_record(record).value is None) is isinstance(record, Forgotten)


@given(st.binary(max_size=60), st.none() | st.binary(max_size=60))
def test_bytes_of_any_kind_are_a_record_or_refused(key: bytes, value: bytes | None) -> None:
    try:
        decode_group_record(key, value)
    except LogdError as error:
        assert error.code in {ErrorCode.UNSUPPORTED_VERSION, ErrorCode.DATA_LOSS}


def test_a_kind_of_later_times_is_refused_in_words() -> None:
    key = pb.GroupLogKey(group_id="mailers").SerializeToString() + b"\x08\x63"
    for value in (None, b""):
        with pytest.raises(LogdError, match="is of kind 99; this software reads") as caught:
            decode_group_record(key, value)
        assert caught.value.code is ErrorCode.UNSUPPORTED_VERSION
        assert not caught.value.retriable
        assert "newer version" in caught.value.hint


@pytest.mark.parametrize("version", [-1, 0, 6])
def test_another_version_is_refused_in_words(version: int) -> None:
    key, _ = encode_group_record(TargetEpoch("mailers", 1))
    message = pb.GroupLogRecord(version=version)
    message.target_epoch.epoch = 1
    with pytest.raises(LogdError, match=f"version {version}; this software reads") as caught:
        decode_group_record(key, message.SerializeToString())
    assert caught.value.code is ErrorCode.UNSUPPORTED_VERSION


def test_a_value_that_is_not_of_its_key_is_damage() -> None:
    key, _ = encode_group_record(TargetEpoch("mailers", 1))
    _, value = encode_group_record(GroupEpoch("mailers", 1, "uniform"))
    with pytest.raises(DataLossError, match="a value of kind epoch"):
        decode_group_record(key, value)


@pytest.mark.parametrize("length", [0, 15, 17])
def test_an_id_of_another_length_is_damage(length: int) -> None:
    key = pb.GroupLogKey(
        kind=pb.GROUP_LOG_KIND_OFFSET, group_id="mailers", topic_id=bytes(length)
    ).SerializeToString()
    with pytest.raises(DataLossError, match=f"has {length} bytes"):
        decode_group_record(key, None)


@given(records)
def test_keys_have_the_bytes_that_protobuf_wrote_into_existing_logs(record: GroupRecord) -> None:
    key = encode_group_record(record).key
    assert pb.GroupLogKey.FromString(key).SerializeToString(deterministic=True) == key


def test_the_bytes_of_a_key_are_fixed() -> None:
    key = encode_group_record(Forgotten(OffsetKey("é" * 64, TopicId(b"t" * 16), 300))).key
    assert key.hex() == "0806" + "128001" + "c3a9" * 64 + "2210" + "74" * 16 + "28ac02"


def test_the_bytes_of_a_classic_group_are_fixed() -> None:
    only = ClassicMember("m", "i", "c", "h", 5, 6, (("p", b"s"),), b"a")
    key, value = encode_group_record(ClassicKept("g", 3, "t", "p", "m", (only,)))
    assert key.hex() == "0808120167"
    group, texts = "08024a2808031201741a017022016d", "2a1b0a016d1201691a0163220168"
    assert value.hex() == group + texts + "280530063a060a0170120173420161"

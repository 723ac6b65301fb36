"""Positions and chunks of replicas: what goes in comes out, and nothing else comes through."""

from __future__ import annotations

from contextlib import suppress
from typing import Any

import pytest
from google.protobuf.message import DecodeError
from hypothesis import given
from hypothesis import strategies as st
from logd_proto.v1 import common_pb2
from logd_proto.v1 import peer_pb2 as pb
from logd_wire.errors import (
    ErrorCode,
    InvalidRequestError,
    LogdError,
    NotLeaderError,
    StorageFailedError,
)
from logd_wire.flat import RawMessage, pack_flat, unpack_flat
from logd_wire.joined import Outgoing

from logd.model.ids import ClusterId, DirectoryId, LeaderEpoch, NodeId, TopicId, TopicPartitionId
from logd.rpc.parsing import parse_request
from logd.rpc.peers import replica_codec as codec
from logd.rpc.peers.codec import Route, decode_introduction
from logd.runtime.peers import PeerIdentity
from logd.runtime.replica_frames import EpochEnd, Hole, ReplicaChunk, ReplicaPosition
from tests.support.needs import compiled_only
from tests.support.peer_values import INT32_MAX, INT64_MAX, ids, strategy_for

ME = PeerIdentity(ClusterId(b"c" * 16), NodeId(1), DirectoryId(b"d" * 16))
ROUTE = Route(ME, NodeId(2))
KEY = TopicPartitionId(TopicId(b"t" * 16), 3)

keys = st.builds(TopicPartitionId, ids, st.integers(0, INT32_MAX))
leader_epochs = st.integers(0, INT32_MAX).map(LeaderEpoch)
epochs_or_none = st.integers(-1, INT32_MAX)
offsets = st.integers(0, INT64_MAX)
errors = st.sampled_from((NotLeaderError("led elsewhere"), StorageFailedError("it is broken")))

positions = st.builds(
    ReplicaPosition,
    keys,
    leader_epochs,
    offsets,
    offsets,
    epochs_or_none,
    st.integers(-1, INT64_MAX),
    st.booleans(),
    st.booleans(),
)
chunks = st.builds(
    ReplicaChunk,
    keys,
    leader_epochs,
    st.binary(max_size=50),
    st.integers(-1, INT64_MAX),
    offsets,
    offsets,
    offsets,
    offsets,
    st.none() | st.builds(EpochEnd, epochs_or_none, st.integers(-1, INT64_MAX)),
    st.booleans(),
    st.none(),
    st.dictionaries(offsets, offsets, max_size=3).map(lambda times: tuple(sorted(times.items()))),
    st.none() | st.builds(Hole, st.integers(0, 9), st.integers(10, INT64_MAX), leader_epochs),
)


def request_over_the_wire(frame: pb.ReplicateRequest) -> pb.ReplicateRequest:
    arrived = parse_request(pb.ReplicateRequest, frame.SerializeToString())
    assert isinstance(arrived, pb.ReplicateRequest)
    return arrived


def response_over_the_wire(frame: Outgoing) -> pb.ReplicateResponse:
    return pb.ReplicateResponse.FromString(frame.SerializeToString())


@given(st.lists(positions, max_size=5))
def test_positions_come_out_as_they_went_in(given_: list[ReplicaPosition]) -> None:
    arrived = request_over_the_wire(codec.encode_positions(given_))
    assert codec.decode_positions(arrived) == given_
    assert not arrived.HasField("sender")


@given(st.lists(positions, max_size=3), strategy_for(PeerIdentity, full=False))
def test_the_first_frame_says_who_speaks_to_whom(
    given_: list[ReplicaPosition], sender: PeerIdentity
) -> None:
    frame = codec.encode_positions(given_)
    codec.introduce(frame, Route(sender, NodeId(7)))
    arrived = request_over_the_wire(frame)
    assert decode_introduction(arrived) == Route(sender, NodeId(7))
    assert codec.decode_positions(arrived) == given_


@given(st.lists(chunks, max_size=5))
def test_chunks_come_out_as_they_went_in(given_: list[ReplicaChunk]) -> None:
    arrived = response_over_the_wire(codec.encode_chunks(given_))
    assert codec.decode_chunks(arrived, broker="node2:1") == given_


@given(chunks, errors)
def test_an_error_keeps_its_type_and_names_where_it_came_from(
    chunk: ReplicaChunk, error: LogdError
) -> None:
    frame = codec.encode_chunks([chunk._replace(error=error)])
    [arrived] = codec.decode_chunks(response_over_the_wire(frame), broker="node2:1")
    assert arrived.error is not None
    assert type(arrived.error) is type(error)
    assert (arrived.error.message, arrived.error.broker) == (error.message, "node2:1")
    assert arrived._replace(error=None) == chunk


# --- what is refused ------------------------------------------------------------------------------


def position(**other: Any) -> pb.ReplicaPosition:
    return pb.ReplicaPosition(**{"topic_id": KEY.topic_id, "last_epoch": -1, **other})


def chunk(**other: Any) -> pb.ReplicaChunk:
    return pb.ReplicaChunk(**{"topic_id": KEY.topic_id, **other})


KEYS = (
    ({"topic_id": b""}, "topic_id has 0 bytes"),
    ({"topic_id": bytes(15)}, "topic_id has 15 bytes"),
    ({"topic_id": bytes(17)}, "topic_id has 17 bytes"),
    ({"partition": -1}, "partition is -1"),
    ({"leader_epoch": -1}, "leader_epoch is -1"),
)


@pytest.mark.parametrize(
    ("other", "words"),
    [
        *KEYS,
        ({"node_epoch": -1}, "node_epoch is -1"),
        ({"end_offset": -1}, "end_offset is -1"),
        ({"last_epoch": -2}, "last_epoch is -2"),
    ],
)
def test_positions_that_cannot_be_are_refused(other: dict[str, Any], words: str) -> None:
    assert codec.decode_positions(pb.ReplicateRequest(positions=[position()]))
    frame = pb.ReplicateRequest(positions=[position(), position(**other)])
    with pytest.raises(InvalidRequestError, match=words) as caught:
        codec.decode_positions(frame)
    assert caught.value.hint and str(caught.value).isprintable()


@pytest.mark.parametrize(
    ("other", "words"),
    [
        *KEYS,
        ({"append_time_ms": -2}, "append_time_ms is -2"),
        ({"high_watermark": -1}, "high_watermark is -1"),
        ({"log_start_offset": -1}, "log_start_offset is -1"),
        ({"diverging": pb.EpochEnd(epoch=-2)}, "epoch is -2"),
        ({"diverging": pb.EpochEnd(end_offset=-2)}, "end_offset is -2"),
    ],
)
def test_chunks_that_cannot_be_are_refused(other: dict[str, Any], words: str) -> None:
    assert codec.decode_chunks(pb.ReplicateResponse(chunks=[chunk()]), broker="")
    with pytest.raises(InvalidRequestError, match=words):
        codec.decode_chunks(pb.ReplicateResponse(chunks=[chunk(), chunk(**other)]), broker="")


def test_frames_of_too_many_are_refused() -> None:
    most = codec.FRAME_PARTITIONS_MAX
    assert len(codec.decode_positions(pb.ReplicateRequest(positions=[position()] * most))) == most
    with pytest.raises(InvalidRequestError, match="1001 positions in one frame"):
        codec.decode_positions(pb.ReplicateRequest(positions=[position()] * (most + 1)))
    with pytest.raises(InvalidRequestError, match="1001 chunks in one frame"):
        codec.decode_chunks(pb.ReplicateResponse(chunks=[chunk()] * (most + 1)), broker="")


def test_whoever_does_not_say_who_speaks_to_whom_is_refused() -> None:
    with pytest.raises(InvalidRequestError, match="does not begin with its sender"):
        decode_introduction(codec.encode_positions([]))
    frame = codec.encode_positions([])
    codec.introduce(frame, ROUTE)
    frame.receiver_id = -1
    with pytest.raises(InvalidRequestError, match="receiver_id is -1"):
        decode_introduction(frame)
    frame.sender.directory_id = b"short"
    with pytest.raises(InvalidRequestError, match="directory_id has 5 bytes"):
        decode_introduction(frame)


@given(st.binary(max_size=300))
def test_any_bytes_are_frames_or_refused(data: bytes) -> None:
    _frame_or_refused(data)
    try:
        frame = parse_request(pb.ReplicateResponse, data)
        assert isinstance(frame, pb.ReplicateResponse)
        codec.decode_chunks(frame, broker="")
    except InvalidRequestError:
        return


@given(st.lists(positions, min_size=1, max_size=3), st.data())
def test_a_damaged_frame_is_a_frame_or_refused(
    given_: list[ReplicaPosition], data: st.DataObject
) -> None:
    frame = codec.encode_positions(given_)
    codec.introduce(frame, ROUTE)
    sound = frame.SerializeToString()
    place = data.draw(st.integers(0, len(sound)))
    noise = data.draw(st.binary(max_size=4))
    _frame_or_refused(sound[:place] + noise + sound[place + 1 :])


def _frame_or_refused(data: bytes) -> None:
    try:
        frame = parse_request(pb.ReplicateRequest, data)
        assert isinstance(frame, pb.ReplicateRequest)
        decode_introduction(frame)
        codec.decode_positions(frame)
    except LogdError as error:
        assert error.code in {ErrorCode.INVALID_REQUEST, ErrorCode.UNSUPPORTED_VERSION}


def test_an_error_of_a_kind_that_is_not_known_is_an_error() -> None:
    error = common_pb2.Error(code=9_999, message="odd")
    frame = pb.ReplicateResponse(chunks=[chunk(error=error)])
    [arrived] = codec.decode_chunks(frame, broker="node2:1")
    assert arrived.error is not None and arrived.error.message.endswith("odd")


# --- the compiled shortcut ------------------------------------------------------------------------

plain_chunks = chunks.map(lambda each: each._replace(diverging=None, earlier_times=(), hole=None))


def outcome(decode, *arguments, **named):
    """What comes out, with its types; or the words of the refusal."""
    try:
        return repr(decode(*arguments, **named))
    except InvalidRequestError as error:
        return error.message


def check_both_read_alike(data: bytes) -> None:
    with suppress(DecodeError):
        request = pb.ReplicateRequest.FromString(data)
        assert outcome(codec.unpack_positions, data) == outcome(codec.decode_positions, request)
    if (rows := codec.unpack_chunks(data)) is not None:
        frame = pb.ReplicateResponse.FromString(data)
        assert repr(rows) == outcome(codec.decode_chunks, frame, broker="")


@given(st.lists(positions, max_size=5), st.lists(plain_chunks | chunks, max_size=3))
def test_the_shortcut_makes_the_same_bytes_and_rows(some_positions, some_chunks) -> None:
    for packed, encoded in (
        (codec.pack_positions(some_positions), codec.encode_positions(some_positions)),
        (codec.pack_chunks(some_chunks), codec.encode_chunks(some_chunks)),
    ):
        assert packed.SerializeToString() == encoded.SerializeToString()
        check_both_read_alike(packed.SerializeToString())


SOUND_FRAMES = (
    codec.encode_positions([ReplicaPosition(KEY, INT32_MAX, 300, INT64_MAX, -1, 0, True)] * 2),
    codec.encode_positions([ReplicaPosition(KEY, 0, 0, 0, INT32_MAX, stop=True)]),
    codec.encode_chunks([ReplicaChunk(KEY, INT32_MAX, b"abc", -1, 1, 2, 3, 4, too_low=True)] * 2),
)


@pytest.mark.parametrize("frame", SOUND_FRAMES)
def test_the_shortcut_reads_damaged_frames_as_protobuf_does(frame) -> None:
    sound = frame.SerializeToString()
    for place in range(len(sound) + 1):
        check_both_read_alike(sound[:place])
        for byte in (0, 2, 3, 8, 0x0F, 0x10, 0x22, 0x42, 0x52, 0x7F, 0x80, 0xFF):
            check_both_read_alike(sound[:place] + bytes([byte]) + sound[place + 1 :])


def test_the_shortcut_refuses_frames_of_too_many() -> None:
    for frame in SOUND_FRAMES:
        check_both_read_alike(frame.SerializeToString() * (codec.FRAME_PARTITIONS_MAX + 1))


@compiled_only
def test_only_ordinary_frames_take_the_shortcut() -> None:
    ordinary = ReplicaChunk(KEY, LeaderEpoch(1), b"abc")
    packed = codec.pack_chunks([ordinary])
    assert isinstance(packed, RawMessage)
    rows = unpack_flat(codec._CHUNKS, packed.data, ReplicaChunk, TopicPartitionId, 1)
    assert rows == [ordinary]
    # From Python 3.14 on a tuple caches its hash, and compiled code has to reset that.
    for made, own in zip(rows, [ordinary], strict=True):
        assert (hash(made), hash(made.partition)) == (hash(own), hash(own.partition))
    for other in (
        {"error": NotLeaderError("led elsewhere")},
        {"earlier_times": ((1, 2),)},
        {"hole": Hole(1, 2, 0)},
        {"leader_epoch": INT32_MAX + 1},
        {"high_watermark": INT64_MAX + 1},
        {"high_watermark": -1},
        {"records": bytearray(3)},
        {"partition": (b"short", 0)},
    ):
        assert pack_flat(codec._CHUNKS, (ordinary, ordinary._replace(**other))) is None
    with pytest.raises(ValueError, match="not a layout"):
        pack_flat(bytes([1, 2, 3, ord("q")]), ())

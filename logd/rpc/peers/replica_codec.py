"""Positions and chunks of replicas ⇄ protobuf; strict about everything that comes in.

`encode_*` and `decode_*` are the definition. `pack_*` and `unpack_*` give the same results, through
the compiled shortcut where a frame is ordinary.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any, Final

from logd_client._errors import from_proto
from logd_proto.v1 import peer_pb2 as pb
from logd_wire.flat import RawMessage, flat_layout, pack_flat, unpack_flat
from logd_wire.joined import JoinedMessage, Outgoing
from logd_wire.limits import BASE_BATCH_BYTES_MAX

from logd.model.ids import LeaderEpoch, TopicId, TopicPartitionId
from logd.node.checks import INT32_MAX
from logd.rpc.errors import to_proto
from logd.rpc.peers import values
from logd.rpc.peers.codec import Route
from logd.runtime.replica_frames import EpochEnd, Hole, ReplicaChunk, ReplicaPosition

#: Positions or chunks of one frame.
FRAME_PARTITIONS_MAX: Final = 1_000


def _layout(entries: int, entry: Any, names: Sequence[str], kinds: str) -> bytes:
    """`names` and `kinds` are of the items of a row; the first item is its partition."""
    fields = entry.DESCRIPTOR.fields_by_name
    items = enumerate(zip(names[1:], kinds, strict=True), 1)
    return flat_layout(entries, [(at, fields[name].number, kind) for at, (name, kind) in items])


_POSITIONS: Final = _layout(
    pb.ReplicateRequest.POSITIONS_FIELD_NUMBER,
    pb.ReplicaPosition,
    ReplicaPosition._fields,
    "iqqsobb",
)
_CHUNKS: Final = _layout(
    pb.ReplicateResponse.CHUNKS_FIELD_NUMBER, pb.ReplicaChunk, ReplicaChunk._fields, "iyzqqqqnbntn"
)


def pack_positions(positions: Sequence[ReplicaPosition]) -> Outgoing:
    data = pack_flat(_POSITIONS, tuple(positions))
    return encode_positions(positions) if data is None else RawMessage(data)


def unpack_positions(data: bytes) -> list[ReplicaPosition]:
    """`data` is known to be a message."""
    rows = unpack_flat(_POSITIONS, data, ReplicaPosition, TopicPartitionId, FRAME_PARTITIONS_MAX)
    return decode_positions(pb.ReplicateRequest.FromString(data)) if rows is None else rows


def pack_chunks(chunks: Sequence[ReplicaChunk]) -> Outgoing:
    data = pack_flat(_CHUNKS, tuple(chunks))
    return encode_chunks(chunks) if data is None else RawMessage(data)


def unpack_chunks(data: bytes) -> list[ReplicaChunk] | None:
    """None: it may be anything, and is for protobuf and `decode_chunks`."""
    return unpack_flat(_CHUNKS, data, ReplicaChunk, TopicPartitionId, FRAME_PARTITIONS_MAX)


def encode_positions(positions: Sequence[ReplicaPosition]) -> pb.ReplicateRequest:
    """Return a frame of a follower."""
    return pb.ReplicateRequest(positions=map(_position_message, positions))


def introduce(frame: pb.ReplicateRequest, route: Route) -> None:
    """Make `frame` the first of its stream."""
    frame.sender.CopyFrom(values.encode_sender(route.sender))
    frame.receiver_id = route.receiver


def _position_message(position: ReplicaPosition) -> pb.ReplicaPosition:
    return pb.ReplicaPosition(
        topic_id=position.partition.topic_id,
        partition=position.partition.partition,
        leader_epoch=position.leader_epoch,
        node_epoch=position.node_epoch,
        end_offset=position.end_offset,
        last_epoch=position.last_epoch,
        start_offset=position.start_offset if position.start_offset >= 0 else None,
        again=position.again,
        stop=position.stop,
    )


def decode_positions(frame: pb.ReplicateRequest) -> list[ReplicaPosition]:
    """Return the positions of a frame; raises InvalidRequestError when one makes no sense."""
    values.count_at_most("positions in one frame", len(frame.positions), FRAME_PARTITIONS_MAX)
    return [
        ReplicaPosition(
            _partition(each.topic_id, each.partition),
            _leader_epoch(each.leader_epoch),
            values.number("node_epoch", each.node_epoch),
            values.number("end_offset", each.end_offset),
            _epoch_or_none("last_epoch", each.last_epoch),
            _start_offset(each),
            each.again,
            each.stop,
        )
        for each in frame.positions
    ]


def _start_offset(position: pb.ReplicaPosition) -> int:
    if not position.HasField("start_offset"):
        return -1
    return values.number("start_offset", position.start_offset)


def _partition(topic_id: bytes, partition: int) -> TopicPartitionId:
    number = values.number("partition", partition, maximum=INT32_MAX)
    return TopicPartitionId(TopicId(values.id_bytes("topic_id", topic_id)), number)


def _leader_epoch(value: int) -> LeaderEpoch:
    return LeaderEpoch(values.number("leader_epoch", value, maximum=INT32_MAX))


def _epoch_or_none(what: str, value: int) -> int:
    return values.number(what, value, minimum=-1, maximum=INT32_MAX)


def frames_of(chunks: Sequence[ReplicaChunk]) -> Iterator[list[ReplicaChunk]]:
    """Divide chunks into what one frame each may hold."""
    frame: list[ReplicaChunk] = []
    size = 0
    for chunk in chunks:
        size += len(chunk.records)
        if frame and (len(frame) == FRAME_PARTITIONS_MAX or size > BASE_BATCH_BYTES_MAX):
            yield frame
            frame, size = [], len(chunk.records)
        frame.append(chunk)
    if frame:
        yield frame


def encode_chunks(chunks: Sequence[ReplicaChunk]) -> JoinedMessage:
    """Return a frame of a leader: a `ReplicateResponse`."""
    frame = JoinedMessage(
        pb.ReplicateResponse.CHUNKS_FIELD_NUMBER, pb.ReplicaChunk.RECORDS_FIELD_NUMBER
    )
    for chunk in chunks:
        frame.add(_without_records(chunk), chunk.records)
    return frame


def _without_records(chunk: ReplicaChunk) -> pb.ReplicaChunk:
    message = pb.ReplicaChunk(
        topic_id=chunk.partition.topic_id,
        partition=chunk.partition.partition,
        leader_epoch=chunk.leader_epoch,
        append_time_ms=chunk.append_time_ms,
        high_watermark=chunk.high_watermark,
        log_start_offset=chunk.log_start_offset,
        replicated_end=chunk.replicated_end,
        forgotten_end=chunk.forgotten_end,
        too_low=chunk.too_low,
    )
    if chunk.earlier_times:
        message.earlier_times.update(chunk.earlier_times)
    if chunk.diverging is not None:
        message.diverging.epoch = chunk.diverging.epoch
        message.diverging.end_offset = chunk.diverging.end_offset
    if chunk.hole is not None:
        message.hole.CopyFrom(pb.Hole(**chunk.hole._asdict()))
    if chunk.error is not None:
        message.error.CopyFrom(to_proto(chunk.error))
    return message


def decode_chunks(frame: pb.ReplicateResponse, *, broker: str) -> list[ReplicaChunk]:
    """Return the chunks of a frame; raises InvalidRequestError when one makes no sense."""
    values.count_at_most("chunks in one frame", len(frame.chunks), FRAME_PARTITIONS_MAX)
    return [_chunk(each, broker) for each in frame.chunks]


def _chunk(message: pb.ReplicaChunk, broker: str) -> ReplicaChunk:
    diverging = None
    if message.HasField("diverging"):
        ends = message.diverging
        epoch = _epoch_or_none("epoch", ends.epoch)
        end_offset = values.number("end_offset", ends.end_offset, minimum=-1)
        diverging = EpochEnd(epoch, end_offset)
    return ReplicaChunk(
        _partition(message.topic_id, message.partition),
        _leader_epoch(message.leader_epoch),
        message.records,
        values.number("append_time_ms", message.append_time_ms, minimum=-1),
        values.number("high_watermark", message.high_watermark),
        values.number("log_start_offset", message.log_start_offset),
        values.number("replicated_end", message.replicated_end),
        values.number("forgotten_end", message.forgotten_end),
        diverging,
        message.too_low,
        from_proto(message.error, broker=broker) if message.HasField("error") else None,
        _earlier_times(message) if message.earlier_times else (),
        _hole(message.hole) if message.HasField("hole") else None,
    )


def _hole(message: pb.Hole) -> Hole:
    start_offset = values.number("start_offset", message.start_offset)
    end_offset = values.number("end_offset", message.end_offset, minimum=start_offset + 1)
    return Hole(start_offset, end_offset, _epoch_or_none("epoch", message.epoch))


def _earlier_times(message: pb.ReplicaChunk) -> tuple[tuple[int, int], ...]:
    return tuple(
        (values.number("earlier_times", offset), values.number("earlier_times", time_ms))
        for offset, time_ms in sorted(message.earlier_times.items())
    )

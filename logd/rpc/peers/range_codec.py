"""`ReadRange` and its answer ⇄ protobuf; strict about everything that comes."""

from __future__ import annotations

from dataclasses import asdict

from logd_proto.v1 import peer_pb2 as pb
from logd_wire.limits import BATCH_BYTES_MAX

from logd.model.ids import TopicId, TopicPartitionId
from logd.node.checks import INT32_MAX
from logd.rpc.peers import values
from logd.runtime.peers import RangeRead, ReadRange


def encode_call(sender: pb.PeerSender, call: ReadRange) -> pb.ReadRangeRequest:
    """Return the request of a call."""
    return pb.ReadRangeRequest(
        sender=sender,
        topic_id=call.partition.topic_id,
        partition=call.partition.partition,
        offset=call.offset,
        end_offset=call.end_offset,
        leader_epoch=call.leader_epoch,
        position=call.position,
    )


def decode_call(request: pb.ReadRangeRequest) -> ReadRange:
    """Return the call; raises InvalidRequestError."""
    return ReadRange(
        TopicPartitionId(
            TopicId(values.id_bytes("topic_id", request.topic_id)),
            values.number("partition", request.partition, maximum=INT32_MAX),
        ),
        values.number("offset", request.offset),
        values.number("end_offset", request.end_offset, minimum=request.offset + 1),
        values.number("leader_epoch", request.leader_epoch, minimum=-1),
        values.number("position", request.position, maximum=BATCH_BYTES_MAX),
    )


def encode_answer(answer: RangeRead) -> pb.ReadRangeResponse:
    """Return the response of a call."""
    return pb.ReadRangeResponse(**asdict(answer))


def decode_answer(response: pb.ReadRangeResponse) -> RangeRead:
    """Return the answer; raises InvalidRequestError."""
    return RangeRead(
        values.number("next_offset", response.next_offset),
        response.damaged,
        response.batches,
        values.number("size_bytes", response.size_bytes, maximum=BATCH_BYTES_MAX),
        values.number("append_time_ms", response.append_time_ms, minimum=-1),
        values.number("cleaned_end", response.cleaned_end),
        values.number("forgotten_end", response.forgotten_end),
    )

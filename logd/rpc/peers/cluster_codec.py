"""Calls about membership and the metadata log ⇄ protobuf; strict about everything that comes in."""

from __future__ import annotations

from typing import Final

from logd_proto.v1 import peer_pb2 as pb
from logd_wire.limits import MIB

from logd.consensus.log_types import LogPoint
from logd.metadata import Reply
from logd.rpc.peers import values
from logd.rpc.peers.clock_codec import decode_clock, encode_clock
from logd.rpc.peers.commands import decode_command, decode_reply, encode_command, encode_reply
from logd.rpc.peers.vitals_codec import decode_vitals, encode_vitals
from logd.runtime.peers import (
    ChunkTaken,
    Identified,
    Identify,
    NodeHeartbeat,
    NodeHeartbeatAnswer,
    SnapshotChunk,
    Submit,
    Submitted,
)

CHUNK_BYTES_MAX: Final = 4 * MIB


def encode_identify_call(sender: pb.PeerSender, call: Identify) -> pb.IdentifyRequest:
    return pb.IdentifyRequest(sender=sender, padding=call.padding)


def decode_identify_call(request: pb.IdentifyRequest) -> Identify:
    return Identify(request.padding)


def encode_identify_answer(answer: Identified) -> pb.IdentifyResponse:
    return pb.IdentifyResponse(
        identity=values.encode_sender(answer.identity),
        term=answer.term,
        leader_id=answer.leader_id,
        leader_address=answer.leader_address,
        last_term=answer.log_end.term,
        end_index=answer.log_end.index,
        metadata_version=answer.metadata_version,
        clock=encode_clock(answer.clock),
        caller_is_removed=answer.caller_is_removed,
    )


def decode_identify_answer(response: pb.IdentifyResponse) -> Identified:
    return Identified(
        values.decode_sender(response.identity),
        values.term(response.term),
        values.node_id(response.leader_id, what="leader_id", or_none=True),
        values.address(response.leader_address),
        LogPoint(values.term(response.last_term), values.index("end_index", response.end_index)),
        values.number("metadata_version", response.metadata_version),
        decode_clock(response),
        response.caller_is_removed,
    )


def encode_submit_call(sender: pb.PeerSender, call: Submit[Reply]) -> pb.SubmitRequest:
    return pb.SubmitRequest(sender=sender, command=encode_command(call.command))


def decode_submit_call(request: pb.SubmitRequest) -> Submit[Reply]:
    return Submit(decode_command(request.command))


def encode_submit_answer(answer: Submitted[Reply]) -> pb.SubmitResponse:
    return pb.SubmitResponse(reply=encode_reply(answer.reply), index=answer.index)


def decode_submit_answer(response: pb.SubmitResponse) -> Submitted[Reply]:
    reply = decode_reply(response.reply)
    return Submitted(reply, values.index("index", response.index))


def encode_heartbeat_call(sender: pb.PeerSender, call: NodeHeartbeat) -> pb.HeartbeatRequest:
    return pb.HeartbeatRequest(
        sender=sender,
        node_id=call.node_id,
        incarnation_id=call.incarnation_id,
        applied_index=call.applied_index,
        vitals=encode_vitals(call.vitals) if call.vitals else None,
        clock=encode_clock(call.clock),
    )


def decode_heartbeat_call(request: pb.HeartbeatRequest) -> NodeHeartbeat:
    return NodeHeartbeat(
        values.node_id(request.node_id),
        values.id_bytes("incarnation_id", request.incarnation_id),
        values.index("applied_index", request.applied_index),
        decode_vitals(request.vitals) if request.HasField("vitals") else None,
        decode_clock(request),
    )


def encode_heartbeat_answer(answer: NodeHeartbeatAnswer) -> pb.HeartbeatResponse:
    return pb.HeartbeatResponse(
        fenced=answer.fenced, behind_ms=answer.behind_ms, clock=encode_clock(answer.clock)
    )


def decode_heartbeat_answer(response: pb.HeartbeatResponse) -> NodeHeartbeatAnswer:
    return NodeHeartbeatAnswer(response.fenced, response.behind_ms, decode_clock(response))


def encode_chunk_call(sender: pb.PeerSender, call: SnapshotChunk) -> pb.SnapshotChunkRequest:
    return pb.SnapshotChunkRequest(
        sender=sender,
        term=call.term,
        snapshot=values.encode_snapshot(call.snapshot),
        position=call.position,
        size_bytes=call.size_bytes,
        data=call.data,
    )


def decode_chunk_call(request: pb.SnapshotChunkRequest) -> SnapshotChunk:
    size_bytes = values.number("size_bytes", request.size_bytes)
    position = values.number("position", request.position, maximum=size_bytes)
    values.count_at_most("bytes in one chunk", len(request.data), CHUNK_BYTES_MAX)
    if position + len(request.data) > size_bytes:
        values.malformed(
            f"{len(request.data)} bytes at {position} of a snapshot of {size_bytes} bytes"
        )
    return SnapshotChunk(
        values.term(request.term),
        values.decode_snapshot(request.snapshot),
        position,
        size_bytes,
        request.data,
    )


def encode_chunk_answer(answer: ChunkTaken) -> pb.SnapshotChunkResponse:
    return pb.SnapshotChunkResponse(position=answer.position)


def decode_chunk_answer(response: pb.SnapshotChunkResponse) -> ChunkTaken:
    return ChunkTaken(values.number("position", response.position))

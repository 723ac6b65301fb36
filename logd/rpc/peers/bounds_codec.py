"""Where partitions begin and end, between nodes ⇄ protobuf; strict about everything that comes."""

from __future__ import annotations

from logd_client._errors import from_proto
from logd_proto.v1 import peer_pb2 as pb
from logd_wire.errors import LogdError

from logd.model.ids import TopicId, TopicPartitionId
from logd.node.checks import INT32_MAX
from logd.node.incidents import presentable
from logd.rpc.errors import to_proto
from logd.rpc.peers import values
from logd.runtime.peers import AskBounds, Bounds, BoundsAnswer, BoundsQuery, BoundsTold
from logd.runtime.readers.log_bounds import QUERIES_MAX


def encode_call(sender: pb.PeerSender, call: AskBounds) -> pb.AskBoundsRequest:
    queries = map(_encode_query, call.queries)
    return pb.AskBoundsRequest(sender=sender, queries=queries)


def decode_call(request: pb.AskBoundsRequest) -> AskBounds:
    values.count_at_most("partitions in one call", len(request.queries), QUERIES_MAX)
    return AskBounds(tuple(map(_decode_query, request.queries)))


def encode_answer(answer: BoundsTold) -> pb.AskBoundsResponse:
    return pb.AskBoundsResponse(answers=map(_encode_bounds, answer.answers))


def decode_answer(response: pb.AskBoundsResponse) -> BoundsTold:
    return BoundsTold(tuple(map(_decode_bounds, response.answers)))


def _encode_query(query: BoundsQuery) -> pb.BoundsQuery:
    """Return the message of a query."""
    return pb.BoundsQuery(
        topic_id=query.partition.topic_id,
        partition=query.partition.partition,
        offset=query.offset,
    )


def _decode_query(message: pb.BoundsQuery) -> BoundsQuery:
    """Return the query; raises InvalidRequestError."""
    return BoundsQuery(
        TopicPartitionId(
            TopicId(values.id_bytes("topic_id", message.topic_id)),
            values.number("partition", message.partition, maximum=INT32_MAX),
        ),
        values.number("offset", message.offset, minimum=-1),
    )


def _encode_bounds(answer: BoundsAnswer) -> pb.BoundsAnswer:
    """Return the message of an answer."""
    if isinstance(answer, LogdError):
        return pb.BoundsAnswer(error=to_proto(presentable(answer, "AskBounds")))
    return pb.BoundsAnswer(
        log_start_offset=answer.start_offset,
        high_watermark=answer.high_watermark,
        append_time_ms=answer.append_time_ms,
        skipped=answer.skipped,
        kept_end=answer.kept_end,
    )


def _decode_bounds(message: pb.BoundsAnswer) -> BoundsAnswer:
    """Return the answer; raises InvalidRequestError."""
    if message.HasField("error"):
        return from_proto(message.error)
    start_offset = values.number("log_start_offset", message.log_start_offset)
    return Bounds(
        start_offset,
        values.number("high_watermark", message.high_watermark),
        values.number("append_time_ms", message.append_time_ms, minimum=-1),
        values.number("skipped", message.skipped),
        values.number("kept_end", message.kept_end) if message.HasField("kept_end") else None,
    )

"""The calls for a node's denials and for the stats of its queues ⇄ protobuf."""

from __future__ import annotations

import math
from operator import attrgetter
from typing import Final

from logd_proto.v1 import peer_pb2 as pb

from logd.model.access import Denial
from logd.model.queue_stats import QueueStats
from logd.rpc.peers import values
from logd.runtime.peers import ASKED_QUEUES_MAX, AskDenials, AskQueues, DenialsTold, QueuesTold

_denial_fields: Final = attrgetter(*Denial._fields)
_stats_fields: Final = attrgetter(*QueueStats._fields)


def encode_denials_call(sender: pb.PeerSender, _call: AskDenials) -> pb.AskDenialsRequest:
    return pb.AskDenialsRequest(sender=sender)


def decode_denials_call(_request: pb.AskDenialsRequest) -> AskDenials:
    return AskDenials()


def encode_denials_answer(answer: DenialsTold) -> pb.AskDenialsResponse:
    return pb.AskDenialsResponse(denials=[each._asdict() for each in answer.denials])


def decode_denials_answer(response: pb.AskDenialsResponse) -> DenialsTold:
    return DenialsTold(tuple(Denial(*_denial_fields(each)) for each in response.denials))


def encode_queues_call(sender: pb.PeerSender, call: AskQueues) -> pb.AskQueuesRequest:
    return pb.AskQueuesRequest(
        sender=sender,
        queue_ids=[queue_id for queue_id, _ in call.parts],
        partitions=[number for _, number in call.parts],
    )


def decode_queues_call(request: pb.AskQueuesRequest) -> AskQueues:
    values.count_at_most("queues in one call", len(request.queue_ids), ASKED_QUEUES_MAX)
    if len(request.partitions) != len(request.queue_ids):
        values.malformed("queues whose columns differ in length")
    ids = (values.id_bytes("queue_id", each) for each in request.queue_ids)
    numbers = (values.number("partition", each) for each in request.partitions)
    return AskQueues(tuple(zip(ids, numbers, strict=True)))


def encode_queues_answer(answer: QueuesTold) -> pb.AskQueuesResponse:
    stats = [{"known": True, **each._asdict()} if each else {} for each in answer.stats]
    return pb.AskQueuesResponse(stats=stats)


def decode_queues_answer(response: pb.AskQueuesResponse) -> QueuesTold:
    return QueuesTold(tuple(map(_decode_stats, response.stats)))


def _decode_stats(message: pb.AskQueuesResponse.Stats) -> QueueStats | None:
    stats = QueueStats._make(_stats_fields(message))
    if min(stats) < 0 or not math.isfinite(sum(stats)):
        values.malformed("a queue's count or rate that is negative or not finite")
    return stats if message.known else None

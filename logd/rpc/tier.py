"""VerifyTier, ClaimTier, ListTier and AttachTier."""

from __future__ import annotations

from logd_proto.v1 import admin_pb2

from logd.model.ids import TopicId
from logd.node.caller import Caller
from logd.rpc.edge import Edge
from logd.runtime.tier.attaching import Attachment, BucketTopic


class TierHandlers:
    """The calls about tiered storage."""

    def __init__(self, edge: Edge) -> None:
        self._tier = edge.services.tier

    async def verify_tier(
        self, request: admin_pb2.VerifyTierRequest, caller: Caller
    ) -> admin_pb2.VerifyTierResponse:
        """Download and check one object."""
        found = await self._tier.verify(caller, request.name, request.partition, request.offset)
        return admin_pb2.VerifyTierResponse(
            checked=_span(found.offsets), size_bytes=found.size_bytes, damage=found.damage
        )

    async def claim_tier(
        self, request: admin_pb2.ClaimTierRequest, caller: Caller
    ) -> admin_pb2.ClaimTierResponse:
        """Make this cluster the owner of its tier."""
        return admin_pb2.ClaimTierResponse(location=await self._tier.claim(caller, request.discard))

    async def list_tier(
        self, request: admin_pb2.ListTierRequest, caller: Caller
    ) -> admin_pb2.ListTierResponse:
        """List the topics in the bucket."""
        found = await self._tier.topics(caller, request.name)
        return admin_pb2.ListTierResponse(topics=map(_topic, found))

    async def attach_tier(
        self, request: admin_pb2.AttachTierRequest, caller: Caller
    ) -> admin_pb2.AttachTierResponse:
        """Make a topic of one in the bucket."""
        topic_id, config = TopicId(request.topic_id), dict(request.config)
        asked = Attachment(request.folder, topic_id, request.name, config, request.take_over)
        return admin_pb2.AttachTierResponse(topic=_topic(await self._tier.attach(caller, asked)))


def _topic(topic: BucketTopic) -> admin_pb2.BucketTopic:
    partitions = (
        admin_pb2.BucketPartition(
            offsets=_span(range(each.pointer.start_offset, each.pointer.end_offset)),
            size_bytes=each.pointer.size_bytes,
            oldest_ms=each.oldest_ms,
            newest_ms=each.newest_ms,
            missing=map(_span, each.missing),
            left_out=_span(each.left_out),
        )
        for each in topic.partitions
    )
    return admin_pb2.BucketTopic(
        name=topic.name,
        folder=topic.folder,
        state=topic.state,
        needs_take_over=topic.needs_take_over,
        config=topic.config,
        partitions=partitions,
    )


def _span(offsets: range) -> admin_pb2.OffsetSpan:
    return admin_pb2.OffsetSpan(start_offset=offsets.start, end_offset=offsets.stop)

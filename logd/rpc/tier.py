"""VerifyTier and ClaimTier."""

from __future__ import annotations

from logd_proto.v1 import admin_pb2

from logd.node.caller import Caller
from logd.rpc.edge import Edge


class TierHandlers:
    """The calls about tiered storage."""

    def __init__(self, edge: Edge) -> None:
        self._tier = edge.services.tier

    async def verify_tier(
        self, request: admin_pb2.VerifyTierRequest, caller: Caller
    ) -> admin_pb2.VerifyTierResponse:
        """Download and check one object."""
        found = await self._tier.verify(caller, request.name, request.partition, request.offset)
        span = admin_pb2.OffsetSpan(start_offset=found.offsets.start, end_offset=found.offsets.stop)
        return admin_pb2.VerifyTierResponse(
            checked=span, size_bytes=found.size_bytes, damage=found.damage
        )

    async def claim_tier(
        self, _request: admin_pb2.ClaimTierRequest, caller: Caller
    ) -> admin_pb2.ClaimTierResponse:
        """Make this cluster the owner of its tier."""
        return admin_pb2.ClaimTierResponse(location=await self._tier.claim(caller))

"""The previews of what a change deletes."""

from __future__ import annotations

from collections.abc import Iterable

from logd_proto.v1 import admin_pb2

from logd.model.previews import Deletions
from logd.node.caller import Caller
from logd.rpc.edge import Edge
from logd.rpc.policies import POLICY


class PreviewHandlers:
    """The calls of this family."""

    def __init__(self, edge: Edge) -> None:
        self._previews = edge.services.previews

    async def topic_change(
        self, request: admin_pb2.PreviewTopicChangeRequest, caller: Caller
    ) -> admin_pb2.PreviewTopicChangeResponse:
        found = await self._previews.of_topic(
            caller,
            request.name,
            request.partitions,
            set_config=dict(request.set_config),
            delete_config=list(request.delete_config),
            count_ms=request.count_ms,
        )
        return admin_pb2.PreviewTopicChangeResponse(partitions=_messages(found))

    async def policy_change(
        self, request: admin_pb2.PreviewPolicyChangeRequest, caller: Caller
    ) -> admin_pb2.PreviewPolicyChangeResponse:
        policy = POLICY.read(request)
        found = await self._previews.of_policy(caller, policy, deletes=request.deletes)
        return admin_pb2.PreviewPolicyChangeResponse(queues=_messages(found))


def _messages(found: Iterable[Deletions]) -> list[admin_pb2.DeletionPreview]:
    return [admin_pb2.DeletionPreview(**each._asdict()) for each in found]

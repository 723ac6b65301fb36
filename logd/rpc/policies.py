"""Setting, listing and deleting policies."""

from __future__ import annotations

from logd_proto.v1 import admin_pb2

from logd.model.policies import Policy
from logd.node.caller import Caller
from logd.rpc.edge import Edge
from logd.rpc.exchanges import PAGE_BYTES
from logd.runtime.by_type import Schema

POLICY = Schema({}, {}).nested("policy", Policy)


class PolicyHandlers:
    """The calls on policies."""

    def __init__(self, edge: Edge) -> None:
        self._policies = edge.services.policies

    async def set_policy(
        self, request: admin_pb2.SetPolicyRequest, caller: Caller
    ) -> admin_pb2.SetPolicyResponse:
        changed = await self._policies.set(caller, POLICY.read(request), request.request_id)
        return admin_pb2.SetPolicyResponse(changed=changed)

    async def delete_policy(
        self, request: admin_pb2.DeletePolicyRequest, caller: Caller
    ) -> admin_pb2.DeletePolicyResponse:
        call = self._policies.delete(caller, request.vhost, request.name, request.request_id)
        return admin_pb2.DeletePolicyResponse(existed=await call)

    async def list_policies(
        self, request: admin_pb2.ListPoliciesRequest, caller: Caller
    ) -> admin_pb2.ListPoliciesResponse:
        after = request.after_vhost, request.after_name
        policies = [it for it in self._policies.visible(caller) if (it.vhost, it.name) > after]
        queues, exchanges = await self._policies.counts()
        response, size = admin_pb2.ListPoliciesResponse(), 0
        for each in policies:
            if size >= PAGE_BYTES:
                response.more = True
                break
            entry = response.policies.add(queue_count=queues[each], exchange_count=exchanges[each])
            POLICY.write(entry, each)
            size += entry.ByteSize()
        return response

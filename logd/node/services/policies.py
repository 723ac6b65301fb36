"""Setting, listing and deleting policies."""

from __future__ import annotations

from collections import Counter

from logd.metadata.topology import DeletePolicy, SetPolicy
from logd.metadata.vhost_rights import policy_target
from logd.model.access import Operation
from logd.model.ids import ID_BYTES
from logd.model.policies import Policy
from logd.model.vhost_access import MANAGING
from logd.node.access import Access
from logd.node.audit import Audit
from logd.node.broker import Broker
from logd.node.caller import Caller
from logd.node.checks import check_drawn_id
from logd.runtime.pacing import Pacer
from logd.runtime.ports import Clock

_MATCHED_AT_ONCE = 20


class PolicyService:
    """The operations on policies. A change returns once the live nodes have it.

    It needs ALTER on the cluster or the tag policymaker, because a policy can drop or divert any
    queue's messages. The tag does not let it name a job queue for dead letters.
    """

    def __init__(self, broker: Broker, access: Access, audit: Audit, clock: Clock) -> None:
        self._broker = broker
        self._access = access
        self._audit = audit
        self._clock = clock

    def visible(self, caller: Caller) -> list[Policy]:
        """The policies that the caller may see, by virtual host and name."""
        if MANAGING.isdisjoint(self._access.tags(caller)):
            self._access.check_cluster(caller, Operation.DESCRIBE)
        by_vhost = sorted(self._broker.image.topology.policies.items())
        seen = (each for vhost, each in by_vhost if self._access.may_monitor_vhost(caller, vhost))
        return [by_name[name] for by_name in seen for name in sorted(by_name)]

    async def counts(self) -> tuple[Counter[Policy | None], Counter[Policy | None]]:
        """How many queues, and how many exchanges, each policy applies to."""
        topology = self._broker.image.topology
        names = Pacer(self._clock, _MATCHED_AT_ONCE).each(topology.exchanges)
        exchanges = Counter([topology.exchange_policy(name) async for name in names])
        return Counter(queue.policy for queue in topology.queues.values()), exchanges

    async def set(self, caller: Caller, policy: Policy, request_id: bytes = b"") -> bool:
        """Add or replace a policy; returns whether that changed anything."""
        if self._access.is_job_queue(policy_target(policy)):
            self._access.check_cluster(caller, Operation.ALTER)
        else:
            self.check_may_change(caller, policy.vhost)
        with self._audit.changing(caller, f"set {policy}"):
            return await self._change(SetPolicy(policy, self._id(request_id)))

    async def delete(self, caller: Caller, vhost: str, name: str, request_id: bytes = b"") -> bool:
        """Returns whether the policy existed."""
        self.check_may_change(caller, vhost)
        what = f"deleted policy {name[:255]!r} in vhost {vhost[:255]!r}"
        with self._audit.changing(caller, what) as change:
            existed = await self._change(DeletePolicy(vhost, name, self._id(request_id)))
            change.what = what if existed else ""
        return existed

    def check_may_change(self, caller: Caller, vhost: str) -> None:
        if not self._access.is_policymaker(caller, vhost):
            self._access.check_cluster(caller, Operation.ALTER)

    def _id(self, request_id: bytes) -> bytes:
        check_drawn_id("request_id", request_id)
        return request_id or self._broker.random_bytes(ID_BYTES)

    async def _change(self, command: SetPolicy | DeletePolicy) -> bool:
        reply = await self._broker.submit(command)
        await self._broker.messages.wait_propagated()
        return reply.changed

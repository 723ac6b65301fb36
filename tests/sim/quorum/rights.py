"""An operator grants and revokes rights, while a writer uses them at every node.

`Truth` checks that images, and with them decisions, are equal at equal indexes. This checks that
a revoked right never comes back, and that no node acknowledges a write a session after it.
"""

from __future__ import annotations

import asyncio
from dataclasses import asdict

from logd_proto.v1 import access_pb2, admin_pb2, log_pb2
from logd_wire.errors import AuthError, LogdError

from logd.node.caller import Caller
from logd.testing.cluster import address_of
from tests.support.rights import rule

SESSION_S = 1.5
TOPIC = "guarded"
OPERATOR = "Node:0"


class Rights:
    """Each round has its own user, so a right that was revoked is never granted again."""

    def __init__(self, world):
        self._world = world
        self._rng = world.rng.child("rights")
        self._revoked_at = {}

    async def _call(self, principal, node_id, method, request):
        network = self._world.network
        network.logins[principal] = lambda peer: Caller(peer, principal)
        channel = network.transport(principal).connect(address_of(node_id))
        try:
            await channel.unary(f"/logd.v1.{method}", request, timeout_ms=500)
        finally:
            await channel.close()

    async def _insist(self, method, request):
        while True:
            node_id = self._rng.choice(self._world.machines).node_id
            try:
                return await self._call(OPERATOR, node_id, method, request)
            except LogdError:
                await asyncio.sleep(0.05)

    async def enforce(self):
        """Before the faults begin."""
        topic_id, request_id = self._rng.randbytes(16), self._rng.randbytes(16)
        topic = admin_pb2.CreateTopicRequest(
            name=TOPIC, partitions=3, replication_factor=1, topic_id=topic_id
        )
        await self._insist("Admin/CreateTopic", topic)
        mode = access_pb2.SetModeRequest(mode="enforced", force=True, request_id=request_id)
        await self._insist("Access/SetMode", mode)

    async def operate(self):
        """Until the world is at peace."""
        world, writers = self._world, []
        while world.faulty:
            right = rule(f"WRITE topic {TOPIC}", f"u{len(writers)}")
            await self._change(added=[asdict(right)])
            writers.append(asyncio.ensure_future(self._write(right)))
            await asyncio.sleep(self._rng.exponential(world.plan.every["rights"], 2.0))
            await self._change(removed=[asdict(right)])
            self._revoked_at[right] = world.loop.time()
        await asyncio.gather(*writers)
        if left := list(world.truth.image.access.rules):
            world.fail(f"revoked rights are back: {left}")

    async def _change(self, **rules):
        request = access_pb2.ChangeAclsRequest(request_id=self._rng.randbytes(16), **rules)
        await self._insist("Access/ChangeAcls", request)

    async def _write(self, right):
        world = self._world
        topic = world.truth.image.topic_named(TOPIC)
        while world.faulty:
            state, now = self._rng.choice(topic.partitions), world.loop.time()
            late_s = now - self._revoked_at.get(right, now)
            request = log_pb2.AppendRequest(topic=TOPIC, partition=state.partition, records=[{}])
            try:
                await self._call(right.principal, state.replicas[0], "Log/Append", request)
            except AuthError:
                world.sometimes("write without a right refused")
            except LogdError as error:
                world.trace(f"{right.principal}: {error.code.name}")
            else:
                world.sometimes("write with a right acknowledged")
                if late_s > SESSION_S and "drift" not in world.plan.every:
                    world.fail(f"acknowledged {late_s:.2f} s after the end of {right}")
            await asyncio.sleep(0.15)

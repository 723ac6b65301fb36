"""Describing many partitions takes a while; other requests do not wait for all of it."""

from __future__ import annotations

from typing import Any

import pytest
from logd_proto.v1 import admin_pb2

from logd.node.caller import Caller
from logd.node.services.services import Services
from logd.node.services.topics import DESCRIBED_AT_ONCE
from logd.rpc.admin import AdminHandlers
from logd.rpc.edge import Edge
from logd.testing import MemoryCluster, run


class CountingClock:
    """Counts the pauses."""

    def __init__(self) -> None:
        self.pauses: list[float] = []

    def monotonic_ms(self) -> int:
        return 0

    monotonic_ns = wall_ms = monotonic_ms

    async def sleep_ms(self, milliseconds: float) -> None:
        self.pauses.append(milliseconds)


@pytest.mark.parametrize(("copies", "rounds"), [(False, 1), (True, 2)])
def test_others_have_their_turn_while_partitions_are_described(copies: bool, rounds: int) -> None:
    async def scenario(cluster: MemoryCluster) -> None:
        await cluster.create_topic("t", partitions=2 * DESCRIBED_AT_ONCE)
        clock: Any = CountingClock()
        offload: Any = None
        handlers = AdminHandlers(
            Edge(Services(cluster.processes[1].node.broker, clock), clock, offload)
        )
        request = admin_pb2.DescribeTopicsRequest(names=["t"], copies=copies)
        sent = await handlers.describe_topics(request, Caller("test"))
        response = sent.message_type.FromString(sent.SerializeToString())
        assert len(response.topics[0].partitions) == 2 * DESCRIBED_AT_ONCE
        assert clock.pauses == [0] * (2 * rounds + 1), "after each few partitions, and the topic"

    run(scenario)

"""What the admin client's calls on groups and on transactions share."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any, TypeVar

from google.protobuf.message import Message
from logd_wire.errors import LogdError

from logd_client._core.backoff import Backoff
from logd_client._engine.cluster import Cluster
from logd_client._engine.coordinator import passes
from logd_client._engine.ports import Clock, Rng

T = TypeVar("T")


async def patiently(
    clock: Clock, rng: Rng, timeout_ms: float, call: Callable[[float], Awaitable[T]]
) -> T:
    """Repeat a call, which takes the time that is left, while its errors may pass."""
    deadline_ms = clock.monotonic_ms() + timeout_ms
    attempt, backoff = 0, Backoff()
    while True:
        left_ms = max(1.0, deadline_ms - clock.monotonic_ms())
        try:
            return await call(left_ms)
        except LogdError as error:
            attempt += 1
            delay_ms = backoff.delay_ms(attempt, rng)
            if not passes(error) or delay_ms >= left_ms:
                raise
        await clock.sleep_ms(delay_ms)


async def ask_all(cluster: Cluster, method: str, request: Message, timeout_ms: float) -> list[Any]:
    """The answers of all nodes that are in service."""
    await cluster.refresh(())
    return await asyncio.gather(
        *(
            cluster.ask_node(node.id, method, request, timeout_ms=timeout_ms)
            for node in cluster.metadata.nodes.values()
            if not node.fenced
        )
    )

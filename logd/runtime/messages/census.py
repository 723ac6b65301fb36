"""Collects the stats of many queues from the nodes that have them.

Each node is asked for a slice of its queues at a time, and answers from memory. A census takes no
turn of a queue, writes nothing, and does not count as a use that keeps a queue from expiring.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from typing import Final

from logd_wire.errors import LogdError

from logd.metadata import ClusterImage
from logd.model.ids import NO_NODE, NodeId, TopicId
from logd.model.queue_stats import QueueStats, of_partitions
from logd.model.topology import QueueRef
from logd.runtime.pacing import REST_MS, SMALL_ITEMS_AT_ONCE, slices
from logd.runtime.peers import ASKED_QUEUES_MAX, AskQueues, QueuePart, QueuesTold
from logd.runtime.ports import Clock

#: How long a census waits for a queue's node. Flower gives up after 2 s, and KEDA after 3 s.
PATIENCE_MS: Final = 1_300
#: A node that keeps answering gets so long for each call, however many queues it has.
_CALL_MS_MIN: Final = 400
_RETRY_MS: Final = 100

#: Calls a node, which may be this one, with a timeout in ms.
Ask = Callable[[NodeId, AskQueues, int], Awaitable[QueuesTold]]


class Census:
    """One collection of stats, which follows queues to new leaders until its deadline."""

    def __init__(self, image: Callable[[], ClusterImage], ask: Ask, clock: Clock) -> None:
        self._image = image
        self._ask = ask
        self._clock = clock
        self._deadline_ms = clock.monotonic_ms() + PATIENCE_MS
        self._parts: dict[bytes, dict[int, QueueStats]] = {}

    async def take(self, queues: Sequence[QueueRef]) -> dict[bytes, QueueStats]:
        """By queue id. A queue is left out unless all of its partitions have answered."""
        found: dict[bytes, QueueStats] = {}
        while True:
            by_node = await self._by_node(queues)
            await asyncio.gather(*map(self._ask_node, by_node, by_node.values()))
            missing = []
            for some in slices(queues, SMALL_ITEMS_AT_ONCE):
                for queue in some:
                    if len(parts := self._parts.get(queue.queue_id, {})) == queue.partitions:
                        found[queue.queue_id] = of_partitions(list(parts.values()))
                    elif self._image().topology.queue_by_id(queue.queue_id):
                        missing.append(queue)
                await self._clock.sleep_ms(0)
            if not (queues := missing) or self._left_ms() < _RETRY_MS:
                return found
            await self._clock.sleep_ms(_RETRY_MS)

    def _left_ms(self) -> int:
        return self._deadline_ms - self._clock.monotonic_ms()

    async def _by_node(self, queues: Sequence[QueueRef]) -> dict[NodeId, list[QueuePart]]:
        by_node: dict[NodeId, list[QueuePart]] = {}
        image = self._image()
        in_service = image.nodes_in_service
        parts = ((queue, number) for queue in queues for number in range(queue.partitions))
        for some in slices(parts, SMALL_ITEMS_AT_ONCE):
            for queue, number in some:
                if (node_id := node_of(image, queue, number)) in in_service:
                    by_node.setdefault(node_id, []).append((queue.queue_id, number))
            await self._clock.sleep_ms(0)
        return by_node

    async def _ask_node(self, node_id: NodeId, parts: Sequence[QueuePart]) -> None:
        with suppress(LogdError, TimeoutError):
            for some in slices(parts, ASKED_QUEUES_MAX):
                timeout_ms = max(self._left_ms(), _CALL_MS_MIN)
                told = await self._ask(node_id, AskQueues(tuple(some)), timeout_ms)
                for (queue_id, number), stats in zip(some, told.stats, strict=False):
                    if stats is not None:
                        self._parts.setdefault(queue_id, {})[number] = stats
                await self._clock.sleep_ms(REST_MS)


def node_of(image: ClusterImage, queue: QueueRef, partition: int = 0) -> NodeId:
    """The node that has a queue in its memory or leads its partition; NO_NODE if none does."""
    if not queue.durable:
        return queue.node_id
    topic = image.topics.get(TopicId(queue.queue_id))
    return topic.partitions[partition].leader_id if topic else NO_NODE

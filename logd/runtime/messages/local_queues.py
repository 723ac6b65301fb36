"""The queues that this node has: those whose partition it leads, and those in its memory.

A relayed call names its queue by id. Both kinds of queue run a `Dispatcher`, so only the lookup and
the append differ between them.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field

from logd_wire.errors import LogdError, NotLeaderError, UnknownTopicError

from logd.model.ids import LogIndex, TopicId, TopicPartitionId
from logd.model.queue_stats import QueueStats
from logd.model.room import Room
from logd.queues.lengths import room_in
from logd.queues.steps import JobState
from logd.runtime import relay_frames as calls
from logd.runtime.budget import ByteBudget
from logd.runtime.messages.memory import MemoryQueue
from logd.runtime.ports import Spawn
from logd.runtime.queues.coordinator import QueueCoordinator
from logd.runtime.queues.dispatcher import Dispatcher
from logd.runtime.quotas.memory import VhostMemory
from logd.runtime.quotas.topics import TopicUse
from logd.runtime.relay_frames import Done
from logd.runtime.replicas.partition import Partition

#: The calls that wait for something, and then have one answer.
WaitingCall = calls.AskRoom | calls.Count | calls.Purge | calls.Follow


@dataclass(frozen=True, slots=True)
class LocalQueues:
    """This node's queues by id, and the operations that relayed calls run on them.

    `find` raises LogdError unless this node is running and leads the partition.
    """

    find: Callable[[TopicPartitionId], Partition]
    wait_applied: Callable[[LogIndex], Awaitable[None]]
    queues: QueueCoordinator
    budget: ByteBudget
    spawn: Spawn
    applied_index: Callable[[], int]
    in_memory: dict[bytes, MemoryQueue] = field(default_factory=dict)
    topic_use: TopicUse = field(default_factory=TopicUse)
    vhost_memory: VhostMemory = field(default_factory=VhostMemory)

    def _partition(self, queue_id: bytes, number: int = 0) -> Partition:
        partition = self.find(TopicPartitionId(TopicId(queue_id), number))
        if partition.config.queue is None:
            raise UnknownTopicError(f"topic {partition.topic} is not a queue")
        return partition

    async def dispatcher(self, queue_id: bytes) -> Dispatcher:
        if memory_queue := self.in_memory.get(queue_id):
            memory_queue.dispatcher.check_writable()
            return memory_queue.dispatcher
        return (await self.queues.driver_of(self._partition(queue_id))).dispatcher()

    def running(self, queue_id: bytes, number: int) -> Dispatcher | None:
        """None unless this node runs that partition of the queue."""
        dispatcher: Dispatcher | None
        if memory_queue := self.in_memory.get(queue_id):
            dispatcher = memory_queue.dispatcher
        else:
            try:
                dispatcher = self.queues.loaded_now(self._partition(queue_id, number))
            except LogdError:
                return None
        return None if dispatcher is None or dispatcher.closed else dispatcher

    def stats(self, queue_id: bytes, number: int) -> QueueStats | None:
        if (dispatcher := self.running(queue_id, number)) is None:
            return None
        return dispatcher.traffic.stats(dispatcher.clock.monotonic_ms())

    def append(self, call: calls.Append, reply: Callable[[object], None]) -> None:
        """`reply` gets a LogdError, or anything else once the batch is committed. A refusal may
        also be raised."""
        if memory_queue := self.in_memory.get(call.queue_id):
            memory_queue.produce(
                call.batch,
                is_move=call.is_move,
                is_repeated=call.is_repeated,
                is_follow_up=call.is_follow_up,
            )
            reply(None)
        elif call.metadata_index > 0:
            # A parent would take a queue that this node does not know yet for a deleted one.
            if self.applied_index() < call.metadata_index:
                raise NotLeaderError("this node's metadata is behind", hint="try again in a moment")
            partition = self._partition(call.queue_id, call.partition)
            self.queues.submit(partition, call.batch, -1, -1, reply, is_forwarded=True)
        else:
            partition = self._partition(call.queue_id)
            if self.topic_use.full and not call.is_move:
                self.topic_use.check(partition, call.batch, is_follow_up=call.is_follow_up)
            self.queues.submit(
                partition,
                call.batch,
                -1,
                -1,
                reply,
                are_dead_letters=call.is_move,
                is_repeated=call.is_repeated,
            )

    async def answer(self, call: WaitingCall) -> Done | Room:
        match call:
            case calls.Count():
                dispatcher = await self.dispatcher(call.queue_id)
                queue = dispatcher.queue
                queue.sessions.used_ms = dispatcher.clock.monotonic_ms()
                wait_ms = queue.sessions.complete_ms - queue.sessions.used_ms
                if wait_ms > 0 and queue.config.auto_delete:
                    await asyncio.sleep(wait_ms / 1000)
                await dispatcher.commit()
                return Done(queue.count(JobState.WAITING), len(queue.sessions.consumers))
            case calls.AskRoom():
                dispatcher = await self.dispatcher(call.queue_id)
                dispatcher.check_writable()
                return room_in(dispatcher.queue, dispatcher.config)
            case calls.Purge():
                dispatcher = await self.dispatcher(call.queue_id)
                dispatcher.check_writable()
                return Done(await dispatcher.purge(JobState.WAITING))
            case calls.Follow():
                await self.wait_applied(LogIndex(call.applied_index))
        return Done()

"""The calling end of the relay: it carries calls to the node that has a queue.

    queue id -> the queue's node, by the metadata -> its channel -> call n ... answer n

All calls to another node share one stream, which the first call opens. When the stream ends, its
calls fail with an unknown outcome, and their callers try again. The channel to this node itself
calls a `RelayServerStream` directly, so callers treat local and remote queues alike.
"""

from __future__ import annotations

import asyncio
import itertools
from collections.abc import Callable
from typing import Final, TypeVar

from logd_wire.backoff import backoff
from logd_wire.errors import (
    LogdError,
    NotLeaderError,
    OutcomeUnknownError,
    UnknownTopicError,
)

from logd.metadata import ClusterImage
from logd.model.ids import NO_NODE, NodeId, TopicId
from logd.model.room import Room
from logd.model.work import WorkResponse
from logd.runtime.messages.alarms import Alarms
from logd.runtime.messages.local_queues import LocalQueues
from logd.runtime.messages.relay_server import RelayServerStream
from logd.runtime.peers import PeerTransport
from logd.runtime.ports import Clock, Spawn
from logd.runtime.relay_frames import (
    AskRoom,
    Cancel,
    Done,
    RelayAnswer,
    RelayCall,
    RelayStream,
    UnaryCall,
)
from logd.runtime.signal import until_either_ends, within

AnswerT = TypeVar("AnswerT")
OnAnswer = Callable[[RelayAnswer], None]

#: How long one attempt may take, and how long a queue that cannot be reached is tried.
ATTEMPT_MS: Final = 10_000
RETRY_TIMEOUT_MS: Final = 30_000


def backoff_ms(failures: int) -> int:
    return backoff(5, failures, 250)


def error_of(answer: RelayAnswer) -> LogdError:
    """For an answer that is not of the kind which its call expects."""
    if isinstance(answer, LogdError):
        return answer
    return OutcomeUnknownError("the answer of the queue's node does not fit the call")


def no_answer() -> LogdError:
    return OutcomeUnknownError("the queue's node does not answer")


class QueueGoneError(UnknownTopicError):
    """The error for a queue that this node's metadata lacks. Another node's may merely lag."""

    def __init__(self) -> None:
        super().__init__("the queue is deleted", hint="declare it again", retriable=False)


class RelayChannel:
    """The calls under way to one node. A callback is never called from within `start`."""

    is_local = True

    def __init__(self, send: Callable[[int, RelayCall], None]) -> None:
        self.send = send
        self._numbers = itertools.count(1)
        self._callbacks: dict[int, OnAnswer] = {}

    def start(self, call: RelayCall, on_answer: OnAnswer) -> int:
        number = next(self._numbers)
        self._callbacks[number] = on_answer
        self.send(number, call)
        return number

    def cancel(self, number: int) -> None:
        if self._callbacks.pop(number, None):
            self.send(number, Cancel())

    def on_answer(self, number: int, answer: RelayAnswer) -> None:
        if callback := self._callbacks.get(number):
            if not isinstance(answer, WorkResponse) or answer.ended:
                del self._callbacks[number]
            callback(answer)

    def fail(self, error: LogdError) -> None:
        for number in list(self._callbacks):
            self.on_answer(number, error)

    async def ask(self, call: UnaryCall, timeout_ms: int = ATTEMPT_MS) -> Done:
        """Raises LogdError."""
        return await self._ask(call, Done, timeout_ms)

    async def room(self, queue_id: bytes) -> Room:
        """Raises LogdError."""
        return await self._ask(AskRoom(queue_id), Room, ATTEMPT_MS)

    async def _ask(self, call: UnaryCall, kind: type[AnswerT], timeout_ms: int) -> AnswerT:
        future: asyncio.Future[RelayAnswer] = asyncio.get_running_loop().create_future()
        number = self.start(
            call, lambda answer: None if future.done() else future.set_result(answer)
        )
        try:
            answer = await within(future, timeout_ms)
        except TimeoutError:
            raise no_answer() from None
        finally:
            self.cancel(number)
        if not isinstance(answer, kind):
            raise error_of(answer)
        return answer


class _RemoteChannel(RelayChannel):
    """A channel over one stream to another node. Calls of one loop iteration share a write."""

    is_local = False

    def __init__(self) -> None:
        super().__init__(self._queue)
        self._unsent: list[tuple[int, RelayCall]] = []
        self._changed = asyncio.Event()

    def _queue(self, number: int, call: RelayCall) -> None:
        self._unsent.append((number, call))
        self._changed.set()

    async def read(self, stream: RelayStream) -> None:
        while (answers := await stream.read()) is not None:
            for number, answer in answers:
                self.on_answer(number, answer)

    async def write(self, stream: RelayStream) -> None:
        while await self._changed.wait():
            self._changed.clear()
            calls, self._unsent = self._unsent, []
            async with asyncio.timeout(ATTEMPT_MS / 1000):
                await stream.write(calls)


class MessageRelay:
    """This node's channels to the nodes that have queues, and the clock and alarms of callers."""

    def __init__(
        self,
        own_id: NodeId,
        local: LocalQueues,
        image: Callable[[], ClusterImage],
        transport: PeerTransport | None,
        clock: Clock,
    ) -> None:
        self.image = image
        self.applied_index = local.applied_index
        self.clock = clock
        self.spawn: Spawn = local.spawn
        self.alarms = Alarms(clock, local.spawn)
        #: The node is about to cancel its tasks.
        self.is_stopped = False
        self._transport = transport
        stream = RelayServerStream(local, lambda *answer: own.on_answer(*answer), is_local=True)  # noqa: PLW0108
        own: RelayChannel = RelayChannel(stream.on_call)
        self._channels = {own_id: own}
        self._cancels: dict[NodeId, Callable[[], object]] = {}

    def follow(self, image: ClusterImage) -> None:
        """A fenced node may be frozen, and never end its stream."""
        for node_id, cancel in list(self._cancels.items()):
            if node_id not in image.nodes_in_service:
                cancel()

    def channel_to(self, queue_id: bytes, partition: int = 0) -> RelayChannel:
        """Raises QueueGoneError and NotLeaderError."""
        image = self.image()
        queue = image.topology.queue_by_id(queue_id)
        if queue is None:
            raise QueueGoneError
        if queue.node_id != NO_NODE:
            return self.channel_to_node(queue.node_id)
        return self.channel_to_node(image.topic(TopicId(queue_id)).partition(partition).leader_id)

    def channel_to_node(self, node_id: NodeId) -> RelayChannel:
        if channel := self._channels.get(node_id):
            return channel
        node = self.image().nodes.get(node_id)
        if node is None or node.fenced or self._transport is None:
            raise NotLeaderError("the queue has no leader", hint="see `logd cluster partitions`")
        channel = self._channels[node_id] = _RemoteChannel()

        def ended(_task: object) -> None:
            del self._channels[node_id], self._cancels[node_id]
            channel.fail(OutcomeUnknownError(f"the connection to node {node_id} has ended"))

        task = self.spawn(_run(channel, self._transport, node.peer_address), f"relay to {node_id}")
        task.add_done_callback(ended)
        self._cancels[node_id] = task.cancel
        return channel

    async def ask(self, queue_id: bytes, call: UnaryCall) -> Done:
        """Ask the queue's node, through a failover. Raises LogdError."""
        deadline_ms, failures = self.clock.monotonic_ms() + RETRY_TIMEOUT_MS, 0
        while True:
            try:
                return await self.channel_to(queue_id).ask(call)
            except LogdError as error:
                if not error.retriable or self.clock.monotonic_ms() > deadline_ms:
                    raise
            await self.clock.sleep_ms(backoff_ms(failures := failures + 1))


async def _run(channel: _RemoteChannel, transport: PeerTransport, address: str) -> None:
    try:
        stream = transport.relay(address)
        try:
            await until_either_ends(channel.read(stream), channel.write(stream))
        finally:
            await stream.close()
    except (LogdError, TimeoutError) as error:
        channel.fail(OutcomeUnknownError(f"the queue's node cannot be reached: {error}"))

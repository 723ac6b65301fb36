"""A worker's `Queue.WorkMany` streams: its sessions at one node share a stream, each in a lane."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Final, NamedTuple

from logd_proto.v1 import queue_pb2
from logd_wire.errors import LogdError, NetworkError
from logd_wire.limits import MIB, WORK_LANES_MAX

from logd_client._engine.cluster import Cluster, NodeConnection
from logd_client._engine.conversation import Conversation
from logd_client._errors import from_proto
from logd_client._transport.methods import QUEUE_WORK_MANY

#: Only pings follow the frame that takes a message beyond this size.
_MESSAGE_BYTES: Final = MIB


class LaneCallbacks(NamedTuple):
    """The callbacks of one session, as in `Conversation`."""

    due: Callable[[], queue_pb2.WorkRequest | None]
    heard: Callable[[queue_pb2.WorkResponse], None]
    ended: Callable[[LogdError], None]
    #: As `due`, for a ping without answers.
    ping: Callable[[], queue_pb2.WorkRequest | None]


class Lane:
    """One session's part of a shared stream."""

    def __init__(self, stream: SharedStream, number: int, callbacks: LaneCallbacks) -> None:
        self.stream, self.number, self.callbacks = stream, number, callbacks
        #: Its first frame is sent, and the node takes no other before it has responded.
        self.is_attaching = False

    def news(self) -> None:
        """There may be something to write."""
        self.stream.news(self)

    def cancel(self) -> None:
        """Give the lane up without waiting; `ended` follows."""
        asyncio.get_running_loop().call_soon(self.stream.close_lane, self)

    async def close(self) -> None:
        self.stream.close_lane(self)


class SharedStream:
    """One `Queue.WorkMany` stream. It ends with its last lane."""

    def __init__(self, owner: WorkStreams, connection: NodeConnection) -> None:
        self._owner = owner
        self.address = connection.address
        self._lanes: dict[int, Lane] = {}
        self._latest = 0
        #: New lanes are in the order of their numbers.
        self._due_lanes: dict[Lane, None] = {}
        self._closed: list[int] = []
        self.conversation = Conversation(
            connection, QUEUE_WORK_MANY, "work", due=self._due, heard=self._heard, ended=self._ended
        )

    @property
    def has_room(self) -> bool:
        is_full = len(self._lanes) + len(self._closed) >= WORK_LANES_MAX
        return not (is_full or self.conversation.broken)

    def open_lane(self, callbacks: LaneCallbacks) -> Lane:
        self._latest += 1
        lane = self._lanes[self._latest] = Lane(self, self._latest, callbacks)
        self.news(lane)
        return lane

    def news(self, lane: Lane) -> None:
        if not lane.is_attaching:
            self._due_lanes[lane] = None
            self.conversation.news()

    def close_lane(self, lane: Lane) -> None:
        if lane.number in self._lanes:
            self._closed.append(lane.number)
            self.conversation.news()
            self._end_lane(lane, NetworkError("the work stream was closed", broker=self.address))

    def _end_lane(self, lane: Lane, error: LogdError) -> None:
        del self._lanes[lane.number]
        self._due_lanes.pop(lane, None)
        if not self._lanes:
            self.conversation.cancel()
        lane.callbacks.ended(error)

    def _due(self) -> queue_pb2.WorkManyRequest | None:
        if not (self._due_lanes or self._closed):
            return None
        message, size = queue_pb2.WorkManyRequest(closed=self._closed), 0
        self._closed = []
        for lane in list(self._due_lanes):
            if size > _MESSAGE_BYTES:
                # A heartbeat does not wait for the answers of other lanes.
                if (frame := lane.callbacks.ping()) is not None:
                    message.frames.add(lane=lane.number, frame=frame)
                continue
            del self._due_lanes[lane]
            if (frame := lane.callbacks.due()) is None:
                continue
            message.frames.add(lane=lane.number, frame=frame)
            lane.is_attaching = frame.sequence == 1
            self.news(lane)
            size += frame.ByteSize()
        return message if size or message.closed else None

    def _heard(self, message: queue_pb2.WorkManyResponse) -> None:
        for each in message.responses:
            if (lane := self._lanes.get(each.lane)) is None:
                continue
            if each.HasField("error"):
                self._end_lane(lane, from_proto(each.error, broker=self.address))
                continue
            lane.is_attaching, response = False, each.response
            lane.callbacks.heard(response)
            if response.ended:
                why = "the work stream was ended by the node"
                self._end_lane(lane, NetworkError(why, broker=self.address))
        self._owner.on_heard()

    def _ended(self, error: LogdError) -> None:
        self._owner.ended(self)
        for lane in list(self._lanes.values()):
            self._end_lane(lane, error)


class WorkStreams:
    """The streams of one worker. `on_heard` is called after the responses of each message."""

    def __init__(self, cluster: Cluster, on_heard: Callable[[], None]) -> None:
        self._cluster = cluster
        self.on_heard = on_heard
        self._shared: list[SharedStream] = []

    def open(self, address: str, callbacks: LaneCallbacks) -> Lane:
        stream = next((s for s in self._shared if s.address == address and s.has_room), None)
        if stream is None:
            stream = SharedStream(self, self._cluster.connection(address))
            self._shared.append(stream)
        return stream.open_lane(callbacks)

    def ended(self, stream: SharedStream) -> None:
        self._shared.remove(stream)

    async def close(self) -> None:
        for stream in list(self._shared):
            await stream.conversation.close()

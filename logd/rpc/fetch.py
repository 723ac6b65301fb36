"""The fetch stream: the client names partitions and grants bytes, the node pushes batches.

What is read but not yet taken by the client stays on the session's account; a client that does
not read stalls the write here, and with it the reading from disk.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from functools import lru_cache
from typing import Final

from logd_proto.v1 import log_pb2
from logd_wire.errors import LogdError, OverloadedError
from logd_wire.joined import Outgoing, varint, with_records
from logd_wire.limits import MIB

from logd.node.incidents import presentable
from logd.rpc.api import ServerStream
from logd.rpc.edge import Edge
from logd.rpc.errors import Refusal, to_proto
from logd.runtime.readers.fetch_frames import FetchFrame
from logd.runtime.readers.fetch_session import PUSHED_FRAMES_MAX
from logd.runtime.signal import until_either_ends

METHOD: Final = "/logd.v1.Log/Fetch"

#: Frames are put together in one message up to this size. A single frame may be larger.
RESPONSE_BYTES: Final = MIB
#: What a frame has besides its records: most of it is the text of an error, if it has one.
FRAME_OVERHEAD_BYTES: Final = 128
#: The most that one aborted transaction takes.
ABORTED_BYTES: Final = 32
#: So many subscriptions begin in one step of the loop.
ADDED_AT_ONCE: Final = 512
#: A request with more refusals for lack of memory ends its stream: it would stay in memory itself.
_OVERLOADED_MAX: Final = 32


class FetchStream:
    """One stream: one task applies requests to the session, the other writes frames."""

    def __init__(self, edge: Edge, stream: ServerStream) -> None:
        self._stream = stream
        self._reader = edge.services.records.reader(stream.caller)
        self._clock = edge.clock
        self._refusal = edge.refusal
        self._configured = False
        #: Both tasks write: frames the one, refusals the other.
        self._write_lock = asyncio.Lock()

    async def run(self) -> None:
        """Serve the stream until the client ends its side, leaves, or errs."""
        self._reader.push_to(self._offer, self._offer_encoded)
        try:
            await until_either_ends(self._apply_requests(), self._push_frames())
        finally:
            self._reader.close()

    async def _apply_requests(self) -> None:
        while (request := await self._stream.read()) is not None:
            assert isinstance(request, log_pb2.FetchRequest)
            await self._apply(request)
            # The first one names all partitions, and the next may never come.
            del request

    async def _apply(self, request: log_pb2.FetchRequest) -> None:
        if not self._configured:
            self._reader.configure(
                min_bytes=request.min_bytes,
                max_wait_ms=request.max_wait_ms,
                partition_max_bytes=request.partition_max_bytes,
                batch_bytes_max=request.batch_bytes_max,
                read_committed=request.read_committed,
            )
            self._configured = True
        for subscription_id in request.remove:
            self._reader.remove(subscription_id)
        overloaded = 0
        for count, wanted in enumerate(request.add, 1):
            if not count % ADDED_AT_ONCE:
                await self._clock.sleep_ms(0)
            refusal = self._reader.add(
                wanted.subscription_id,
                wanted.topic_id,
                wanted.partition,
                wanted.offset,
                wanted.leader_epoch,
            )
            if refusal is not None:
                overloaded += isinstance(refusal, OverloadedError)
                if overloaded > _OVERLOADED_MAX:
                    raise refusal
                await self._refuse(wanted, refusal)
        if request.credit_bytes:
            self._reader.grant(request.credit_bytes)

    async def _refuse(self, wanted: log_pb2.FetchPartition, error: LogdError) -> None:
        response = log_pb2.FetchResponse()
        response.partitions.add(
            subscription_id=wanted.subscription_id,
            error=self._refusal(error),
            high_watermark=-1,
            log_start_offset=-1,
            next_offset=wanted.offset,
            leader_epoch=-1,
            preferred_replica=-1,
        )
        async with self._write_lock:
            await self._stream.write(response)

    def _offer(self, frames: list[tuple[int, FetchFrame]]) -> bool:
        if len(frames) == 1:
            return self._offer_encoded(_sole_response(*frames[0]), len(frames[0][1].records))
        parts: list[bytes] = []
        for subscription_id, frame in frames:
            shared = _shared_part(frame)
            parts += (_own_part(subscription_id, len(shared)), shared)
        return self._offer_encoded(b"".join(parts), sum(len(it.records) for _, it in frames))

    def _offer_encoded(self, response: bytes, records_bytes: int) -> bool:
        throttle = self._reader.throttle
        if throttle.bucket is None:
            return self._stream.offer(response)
        # Declined frames go to the task, which waits for the quota before it reads on.
        if is_sent := throttle.has_room(records_bytes) and self._stream.offer(response):
            throttle.charge(records_bytes)
        return is_sent

    async def _push_frames(self) -> None:
        while frames := await self._reader.next_frames():
            frames.reverse()
            async with self._write_lock:
                while frames:
                    # Not kept in a variable: while a client stalls, one copy of the data is enough.
                    await self._stream.write(next_response(frames, self._refusal))
            self._reader.sent()


def next_response(frames: list[FetchFrame], refusal: Refusal = to_proto) -> Outgoing:
    """Take as many frames off the end of the list as go into one `FetchResponse`, at least one."""
    size = 0
    response = log_pb2.FetchResponse()
    add = response.partitions.add
    taken: list[bytes] = []
    while frames and (size == 0 or size + len(frames[-1].records) <= RESPONSE_BYTES):
        frame = frames.pop()
        size += len(frame.records) + FRAME_OVERHEAD_BYTES
        taken.append(frame.records)
        size += ABORTED_BYTES * len(frame.aborted)
        _entry(add, frame, refusal).subscription_id = frame.subscription_id
    return with_records(response, "partitions", taken)


def _entry(
    make: Callable[..., log_pb2.FetchedPartition], frame: FetchFrame, refusal: Refusal
) -> log_pb2.FetchedPartition:
    """All of a frame but its subscription id and its records."""
    entry = make(
        error=None if frame.error is None else refusal(presentable(frame.error, METHOD)),
        high_watermark=frame.high_watermark,
        log_start_offset=frame.log_start_offset,
        next_offset=frame.next_offset,
        leader_epoch=frame.leader_epoch,
        preferred_replica=-1,
    )
    if frame.stable_end is not None:
        entry.stable_end = frame.stable_end
    for each in frame.aborted:
        entry.aborted.add(
            producer_id=each.producer_id,
            first_offset=each.first_offset,
            marker_offset=each.marker_offset,
        )
    return entry


@lru_cache(maxsize=PUSHED_FRAMES_MAX)
def _shared_part(frame: FetchFrame) -> bytes:
    """The fields of an entry that are the same on every stream."""
    entry = _entry(log_pb2.FetchedPartition, frame, to_proto)
    entry.records = frame.records
    return entry.SerializeToString()


@lru_cache(maxsize=1_024)
def _own_part(subscription_id: int, shared_bytes: int) -> bytes:
    """What precedes them: the tag and length of `partitions`, and `subscription_id`."""
    own = b"\x08" + varint(subscription_id)
    return b"\x0a" + varint(len(own) + shared_bytes) + own


@lru_cache(maxsize=16)
def _sole_response(subscription_id: int, frame: FetchFrame) -> bytes:
    """A response of one frame. Clients number their subscriptions alike, so many share it."""
    shared = _shared_part(frame)
    return _own_part(subscription_id, len(shared)) + shared


class FetchHandlers:
    """The calls of this family."""

    def __init__(self, edge: Edge) -> None:
        self._edge = edge

    async def fetch(self, stream: ServerStream) -> None:
        """Serve one fetch stream."""
        await FetchStream(self._edge, stream).run()

"""Both ends of a stream of replicas, over any `Transport` of the client.

Each has a connection of its own: bulk data delays no heartbeat.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from logd_client._transport.api import Channel
from logd_proto.v1 import peer_pb2 as pb
from logd_wire.errors import InvalidRequestError, NetworkError
from logd_wire.joined import Outgoing
from logd_wire.limits import KIB

from logd.rpc.api import ServerStream
from logd.rpc.peers.codec import REPLICATE, Route, decode_introduction
from logd.rpc.peers.parts import after_parts, is_large, parts_of
from logd.rpc.peers.replica_codec import (
    FRAME_PARTITIONS_MAX,
    decode_chunks,
    decode_positions,
    encode_positions,
    frames_of,
    introduce,
    pack_chunks,
    pack_positions,
    unpack_chunks,
    unpack_positions,
)
from logd.rpc.peers.values import malformed
from logd.runtime.replica_frames import ReplicaChunk, ReplicaPosition

#: Up to this mean size, copying a chunk costs less than reading its fields from Python.
_SMALL_CHUNK_BYTES: Final = 8 * KIB


class PeerReplicaStream:
    """Implements `ReplicaStream`; the channel is closed with it."""

    def __init__(self, route: Route, channel: Channel) -> None:
        self._route = route
        self._channel = channel
        self._stream = channel.stream(REPLICATE)
        self._introduced = False
        #: Of the last frame: protobuf does not tell the size of one without copying it.
        self._chunks_are_small = False

    async def write(self, positions: Sequence[ReplicaPosition]) -> None:
        for first in range(0, len(positions), FRAME_PARTITIONS_MAX):
            some = positions[first : first + FRAME_PARTITIONS_MAX]
            frame = pack_positions(some) if self._introduced else self._first_frame(some)
            await self._stream.write(frame)

    def _first_frame(self, positions: Sequence[ReplicaPosition]) -> Outgoing:
        self._introduced = True
        frame = encode_positions(positions)
        introduce(frame, self._route)
        return frame

    async def read(self) -> Sequence[ReplicaChunk] | None:
        frame, large = await self._stream.read(), b""
        if isinstance(frame, pb.ReplicateResponse) and frame.part:
            frame, large = await after_parts(frame, self._stream.read)
        if frame is None:
            return None
        assert isinstance(frame, pb.ReplicateResponse)
        address = self._channel.address
        decode = unpack_chunks if self._chunks_are_small else decode_chunks
        try:
            chunks = decode(frame, broker=address)
        except InvalidRequestError as error:
            raise NetworkError(error.message, hint=error.hint, broker=address) from None
        if large:
            return [chunk._replace(records=large) for chunk in chunks[:1]]
        size = 0
        for chunk in chunks:
            size += len(chunk.records)
        if size:
            self._chunks_are_small = size <= len(chunks) * _SMALL_CHUNK_BYTES
        return chunks

    async def close(self) -> None:
        self._stream.cancel()
        await self._channel.close()


class PeerReplicaSource:
    """Implements `ReplicaSource` over the node's end of a stream."""

    def __init__(self, stream: ServerStream) -> None:
        self._stream = stream
        self._first: pb.ReplicateRequest | None = None

    async def begin(self) -> Route | None:
        """Who speaks; None: the stream ended before anybody did."""
        frame = await self._stream.read()
        if frame is None:
            return None
        assert isinstance(frame, pb.ReplicateRequest)
        self._first = frame
        return decode_introduction(frame)

    async def read(self) -> Sequence[ReplicaPosition] | None:
        first, self._first = self._first, None
        if first is not None:
            return decode_positions(first)
        frame = await self._stream.read()
        if frame is None:
            return None
        assert isinstance(frame, pb.ReplicateRequest)
        if frame.HasField("sender"):
            malformed("a stream with a second sender")
        return unpack_positions(frame)

    async def write(self, chunks: Sequence[ReplicaChunk]) -> None:
        for frame in frames_of(chunks) if len(chunks) != 1 else ([chunks[0]],):
            if is_large(frame[0].records):
                for part in parts_of(frame[0].records):
                    await self._stream.write(pb.ReplicateResponse(part=part))
                frame[0] = frame[0]._replace(records=b"")
            await self._stream.write(pack_chunks(frame))

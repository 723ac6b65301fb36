"""Both ends of a stream of replicas, over any `Transport` of the client.

Each has a connection of its own: bulk data delays no heartbeat.
"""

from __future__ import annotations

from collections.abc import Sequence

from google.protobuf.message import DecodeError
from logd_client._transport.api import Channel, Unparsed
from logd_proto.v1 import peer_pb2 as pb
from logd_wire.errors import InvalidRequestError, NetworkError
from logd_wire.flat import RawMessage
from logd_wire.joined import Outgoing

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
from logd.runtime.replica_frames import ReplicaChunk, ReplicaPosition, Sift


class PeerReplicaStream:
    """Implements `ReplicaStream`; the channel is closed with it."""

    def __init__(self, route: Route, channel: Channel) -> None:
        self._route = route
        self._channel = channel
        stream = channel.stream(REPLICATE)
        assert isinstance(stream, Unparsed), "those of the network and of simulations are"
        self._stream = stream
        self._introduced = False

    async def write(
        self, positions: Sequence[ReplicaPosition], encoded: Sequence[bytes] = ()
    ) -> None:
        for first in range(0, len(positions), FRAME_PARTITIONS_MAX):
            some = positions[first : first + FRAME_PARTITIONS_MAX]
            frame = pack_positions(some) if self._introduced else self._first_frame(some)
            await self._stream.write(frame)
        for data in encoded:
            assert self._introduced, "a machine rests only after its first position"
            await self._stream.write(RawMessage(data))

    def _first_frame(self, positions: Sequence[ReplicaPosition]) -> Outgoing:
        self._introduced = True
        frame = encode_positions(positions)
        introduce(frame, self._route)
        return frame

    async def read(self, sift: Sift | None = None) -> Sequence[ReplicaChunk] | None:
        if (data := await self._stream.read_unparsed()) is None:
            return None
        if sift is not None and not (data := sift(data)):
            return ()
        chunks = unpack_chunks(data)
        return await self._read_unusual(data) if chunks is None else chunks

    async def _read_unusual(self, data: bytes) -> Sequence[ReplicaChunk] | None:
        address = self._channel.address
        try:
            frame, large = await after_parts(
                pb.ReplicateResponse.FromString(data), self._stream.read
            )
            if frame is None:
                return None
            chunks = decode_chunks(frame, broker=address)
        except DecodeError:
            raise NetworkError("a frame of replicas cannot be read", broker=address) from None
        except InvalidRequestError as error:
            raise NetworkError(error.message, hint=error.hint, broker=address) from None
        return [chunk._replace(records=large) for chunk in chunks[:1]] if large else chunks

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

    async def read(self, sift: Sift | None = None) -> Sequence[ReplicaPosition] | None:
        first, self._first = self._first, None
        if first is not None:
            return decode_positions(first)
        frame = await self._stream.read()
        if frame is None:
            return None
        assert isinstance(frame, pb.ReplicateRequest)
        if frame.HasField("sender"):
            malformed("a stream with a second sender")
        # Writing the frame out again takes far less time than reading its fields from Python.
        data = frame.SerializeToString()
        if sift is not None and not (data := sift(data)):
            return ()
        return unpack_positions(data)

    async def write(self, chunks: Sequence[ReplicaChunk], encoded: Sequence[bytes] = ()) -> None:
        for data in encoded:
            await self._stream.write(RawMessage(data))
        for frame in frames_of(chunks) if len(chunks) != 1 else ([chunks[0]],):
            if is_large(frame[0].records):
                for part in parts_of(frame[0].records):
                    await self._stream.write(pb.ReplicateResponse(part=part))
                frame[0] = frame[0]._replace(records=b"")
            await self._stream.write(pack_chunks(frame))

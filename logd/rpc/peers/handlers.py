"""What a node answers to other nodes: raft messages, and calls."""

from __future__ import annotations

from functools import partial
from typing import Any, Final

from google.protobuf.message import Message
from logd_proto.v1 import peer_pb2 as pb

from logd.node.caller import Caller
from logd.node.listeners.call_limits import CallLimits
from logd.rpc.api import Methods, ServerStream, StreamMethod, UnaryMethod
from logd.rpc.peers.calls import PEER_METHODS, PeerMethod, decode_caller
from logd.rpc.peers.codec import (
    PEER_SERVICE,
    RAFT,
    RELAY,
    REPLICATE,
    VotersOf,
    decode_introduction,
    decode_messages,
)
from logd.rpc.peers.relay_streams import PeerRelaySource
from logd.rpc.peers.replica_streams import PeerReplicaSource
from logd.rpc.peers.values import malformed
from logd.runtime.peers import PeerHandler

#: Full names of the services that `build_peer_methods` answers.
PEER_SERVICES: Final = (PEER_SERVICE,)
#: Each node has four connections to each other: for raft messages, replicas, queues, and calls,
#: which are the commands that it passes on (128), questions (32) and markers (16) of transactions,
#: and a few others.
PEER_LIMITS: Final = CallLimits(
    calls_max=4_096,
    connections_max=256,
    calls_per_connection_max=208,
    configurable=False,
)


class PeerHandlers:
    """The calls of this family. `voters_of` tells which voters an entry puts in force."""

    def __init__(self, handler: PeerHandler, voters_of: VotersOf) -> None:
        self._handler = handler
        self._voters_of = voters_of

    async def raft(self, stream: ServerStream) -> None:
        """Hand on what one peer says, until it ends its stream or may not speak here."""
        frame = await stream.read()
        if frame is None:
            return
        assert isinstance(frame, pb.RaftRequest)
        route = decode_introduction(frame)
        while True:
            messages = decode_messages(frame.messages, route, self._voters_of)
            if messages:
                await self._handler.admit(route.sender)
            for message in messages:
                self._handler.on_message(route.sender, message)
            frame = await stream.read()
            if frame is None:
                return
            assert isinstance(frame, pb.RaftRequest)
            if frame.HasField("sender"):
                malformed("a stream with a second sender")

    async def replicate(self, stream: ServerStream) -> None:
        """Serve the replicas of one follower, until it ends its stream or may not speak here."""
        source = PeerReplicaSource(stream)
        route = await source.begin()
        if route is not None:
            await self._handler.on_replicate(route.sender, route.receiver, source)

    async def relay(self, stream: ServerStream) -> None:
        """Serve one node's calls for queues, until it ends its stream or may not speak here."""
        first = await stream.read()
        if first is not None:
            assert isinstance(first, pb.RelayRequest)
            source = PeerRelaySource(stream, first)
            del first
            await self._handler.on_relay(source.sender, source)

    async def call(self, method: PeerMethod[Any], request: Message, _caller: Caller) -> Message:
        """Answer any of the calls."""
        sender = decode_caller(request)
        answer = await self._handler.on_call(sender, method.decode_call(request))
        return method.encode_answer(answer)


def build_peer_methods(handler: PeerHandler, voters_of: VotersOf) -> Methods:
    """Return the handlers of the peer service over one node."""
    handlers = PeerHandlers(handler, voters_of)
    return Methods(
        unary={
            method.path: UnaryMethod(method.request_type, partial(handlers.call, method))
            for method in PEER_METHODS
        },
        streams={
            RAFT: StreamMethod(pb.RaftRequest, pb.RaftResponse, handlers.raft),
            REPLICATE: StreamMethod(pb.ReplicateRequest, pb.ReplicateResponse, handlers.replicate),
            RELAY: StreamMethod(pb.RelayRequest, pb.RelayResponse, handlers.relay),
        },
    )

"""The table of calls between nodes, from which both the caller and the handler work."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final, Generic

from google.protobuf.message import Message
from google.protobuf.message_factory import GetMessageClass
from logd_proto.v1 import peer_pb2 as pb

from logd.rpc.peers import (
    bounds_codec,
    cluster_codec,
    range_codec,
    share_codec,
    status_codec,
    transaction_codec,
    use_codec,
    values,
)
from logd.rpc.peers.codec import PEER_SERVICE
from logd.runtime import peers
from logd.runtime.peers import A, Call, PeerCall, PeerIdentity

_RPCS: Final = pb.DESCRIPTOR.services_by_name["Peer"].methods_by_name

#: What each method of the service answers with, also each stream, for whoever calls it.
PEER_RESPONSES: Final[dict[str, type[Message]]] = {
    f"/{PEER_SERVICE}/{name}": GetMessageClass(rpc.output_type) for name, rpc in _RPCS.items()
}


class PeerMethod(Generic[A]):
    """A unary RPC of the peer service, with the class of its call and its converters.

    The decoders raise InvalidRequestError for a message that makes no sense.
    """

    def __init__(
        self,
        name: str,
        call_type: type[Call[A]],
        *,
        encode_call: Callable[[pb.PeerSender, Any], Message],
        decode_call: Callable[[Any], PeerCall],
        encode_answer: Callable[[A], Message],
        decode_answer: Callable[[Any], A],
    ) -> None:
        self.path = f"/{PEER_SERVICE}/{name}"
        self.request_type = GetMessageClass(_RPCS[name].input_type)
        self.response_type = PEER_RESPONSES[self.path]
        self.call_type = call_type
        self._encode_call = encode_call
        self.decode_call = decode_call
        self.encode_answer = encode_answer
        self._decode_answer = decode_answer

    def encode_call(self, sender: PeerIdentity, call: Call[A]) -> Message:
        return self._encode_call(values.encode_sender(sender), call)

    def decode_answer(self, response: Message) -> A:
        if not isinstance(response, self.response_type):
            values.malformed(f"{response.DESCRIPTOR.name} answers no call of {self.path}")
        return self._decode_answer(response)


# Without an annotation, so that mypy checks each row's converters against its call's answer.
_TABLE: Final = (
    PeerMethod(
        "Identify",
        peers.Identify,
        encode_call=cluster_codec.encode_identify_call,
        decode_call=cluster_codec.decode_identify_call,
        encode_answer=cluster_codec.encode_identify_answer,
        decode_answer=cluster_codec.decode_identify_answer,
    ),
    PeerMethod(
        "Submit",
        peers.Submit,
        encode_call=cluster_codec.encode_submit_call,
        decode_call=cluster_codec.decode_submit_call,
        encode_answer=cluster_codec.encode_submit_answer,
        decode_answer=cluster_codec.decode_submit_answer,
    ),
    PeerMethod(
        "Heartbeat",
        peers.NodeHeartbeat,
        encode_call=cluster_codec.encode_heartbeat_call,
        decode_call=cluster_codec.decode_heartbeat_call,
        encode_answer=cluster_codec.encode_heartbeat_answer,
        decode_answer=cluster_codec.decode_heartbeat_answer,
    ),
    PeerMethod(
        "SnapshotChunk",
        peers.SnapshotChunk,
        encode_call=cluster_codec.encode_chunk_call,
        decode_call=cluster_codec.decode_chunk_call,
        encode_answer=cluster_codec.encode_chunk_answer,
        decode_answer=cluster_codec.decode_chunk_answer,
    ),
    PeerMethod(
        "AskBounds",
        peers.AskBounds,
        encode_call=bounds_codec.encode_call,
        decode_call=bounds_codec.decode_call,
        encode_answer=bounds_codec.encode_answer,
        decode_answer=bounds_codec.decode_answer,
    ),
    PeerMethod(
        "AskDenials",
        peers.AskDenials,
        encode_call=status_codec.encode_denials_call,
        decode_call=status_codec.decode_denials_call,
        encode_answer=status_codec.encode_denials_answer,
        decode_answer=status_codec.decode_denials_answer,
    ),
    PeerMethod(
        "AskQueues",
        peers.AskQueues,
        encode_call=status_codec.encode_queues_call,
        decode_call=status_codec.decode_queues_call,
        encode_answer=status_codec.encode_queues_answer,
        decode_answer=status_codec.decode_queues_answer,
    ),
    PeerMethod(
        "AskStatus",
        peers.AskStatus,
        encode_call=status_codec.encode_status_call,
        decode_call=status_codec.decode_status_call,
        encode_answer=status_codec.encode_status_answer,
        decode_answer=status_codec.decode_status_answer,
    ),
    PeerMethod(
        "AskConnections",
        peers.AskConnections,
        encode_call=status_codec.encode_connections_call,
        decode_call=status_codec.decode_connections_call,
        encode_answer=status_codec.encode_connections_answer,
        decode_answer=status_codec.decode_connections_answer,
    ),
    PeerMethod(
        "CloseConnection",
        peers.CloseConnection,
        encode_call=status_codec.encode_close_call,
        decode_call=status_codec.decode_close_call,
        encode_answer=status_codec.encode_close_answer,
        decode_answer=status_codec.decode_close_answer,
    ),
    PeerMethod(
        "AskQuorum",
        peers.AskQuorum,
        encode_call=status_codec.encode_quorum_call,
        decode_call=status_codec.decode_quorum_call,
        encode_answer=status_codec.encode_quorum_answer,
        decode_answer=status_codec.decode_quorum_answer,
    ),
    PeerMethod(
        "AskUse",
        peers.AskUse,
        encode_call=use_codec.encode_call,
        decode_call=use_codec.decode_call,
        encode_answer=use_codec.encode_answer,
        decode_answer=use_codec.decode_answer,
    ),
    PeerMethod(
        "AwaitMetadata",
        peers.AwaitMetadata,
        encode_call=status_codec.encode_metadata_call,
        decode_call=status_codec.decode_metadata_call,
        encode_answer=status_codec.encode_metadata_answer,
        decode_answer=status_codec.decode_metadata_answer,
    ),
    PeerMethod(
        "ReadRange",
        peers.ReadRange,
        encode_call=range_codec.encode_call,
        decode_call=range_codec.decode_call,
        encode_answer=range_codec.encode_answer,
        decode_answer=range_codec.decode_answer,
    ),
    PeerMethod(
        "WriteMarkers",
        peers.WriteMarkers,
        encode_call=transaction_codec.encode_markers_call,
        decode_call=transaction_codec.decode_markers_call,
        encode_answer=transaction_codec.encode_markers_answer,
        decode_answer=transaction_codec.decode_markers_answer,
    ),
    PeerMethod(
        "AddToTransaction",
        peers.AddToTransaction,
        encode_call=transaction_codec.encode_additions_call,
        decode_call=transaction_codec.decode_additions_call,
        encode_answer=transaction_codec.encode_additions_answer,
        decode_answer=transaction_codec.decode_additions_answer,
    ),
    PeerMethod(
        "AskTransactions",
        peers.AskTransactions,
        encode_call=transaction_codec.encode_leftovers_call,
        decode_call=transaction_codec.decode_leftovers_call,
        encode_answer=transaction_codec.encode_leftovers_answer,
        decode_answer=transaction_codec.decode_leftovers_answer,
    ),
    PeerMethod(
        "KeepWindows",
        peers.KeepWindows,
        encode_call=share_codec.encode_windows_call,
        decode_call=share_codec.decode_windows_call,
        encode_answer=share_codec.encode_windows_answer,
        decode_answer=share_codec.decode_windows_answer,
    ),
    PeerMethod(
        "AppendDeadLetters",
        peers.AppendDeadLetters,
        encode_call=share_codec.encode_letters_call,
        decode_call=share_codec.decode_letters_call,
        encode_answer=share_codec.encode_letters_answer,
        decode_answer=share_codec.decode_letters_answer,
    ),
)
PEER_METHODS: Final[tuple[PeerMethod[Any], ...]] = _TABLE
_BY_CALL: Final = {method.call_type: method for method in PEER_METHODS}


def method_of(call: Call[A]) -> PeerMethod[A]:
    """Return the RPC that carries a call."""
    return _BY_CALL[type(call)]


def decode_caller(request: Any) -> PeerIdentity:
    """Return who makes a call; raises InvalidRequestError, LogdError (UNSUPPORTED_VERSION)."""
    if not request.HasField("sender"):
        values.malformed("a call that does not say who calls")
    return values.decode_sender(request.sender)

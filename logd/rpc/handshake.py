"""Hello and GetMetadata: what a client asks before anything else."""

from __future__ import annotations

from typing import Final

from logd_proto.v1 import common_pb2, log_pb2
from logd_wire import limits
from logd_wire.errors import ErrorCode, LogdError

from logd.metadata.image import ClusterImage, TopicImage
from logd.model.ids import format_id, parse_id
from logd.node.caller import Caller
from logd.node.checks import (
    INT32_MAX,
    check_range,
)
from logd.node.large_batches import record_bytes_max
from logd.rpc.edge import Edge
from logd.rpc.errors import to_proto

PROTOCOL_VERSION_MIN: Final = 1
PROTOCOL_VERSION_MAX: Final = 1

LIMITS: Final = log_pb2.Limits(
    record_bytes_max=limits.RECORD_BYTES_MAX,
    key_bytes_max=limits.KEY_BYTES_MAX,
    headers_max=limits.HEADERS_MAX,
    batch_bytes_max=limits.BATCH_BYTES_MAX,
    batch_records_max=limits.BATCH_RECORDS_MAX,
    message_bytes_max=limits.MESSAGE_BYTES_MAX,
    decompressed_bytes_max=limits.DECOMPRESSED_BYTES_MAX,
)


class HandshakeHandlers:
    """The calls of this family."""

    def __init__(self, edge: Edge) -> None:
        self._edge = edge

    async def hello(self, request: log_pb2.HelloRequest, caller: Caller) -> log_pb2.HelloResponse:
        """Check that both sides understand each other, and tell who answers."""
        identity = self._edge.services.cluster.hello(
            caller, request.client_software, request.client_id
        )
        _check_protocol_version(request.protocol_version)
        if request.expected_cluster_id:
            _check_cluster(request.expected_cluster_id, identity.cluster_id)
        return log_pb2.HelloResponse(
            cluster_id=format_id(identity.cluster_id),
            node_id=identity.node_id,
            version=identity.version,
            protocol_version_min=PROTOCOL_VERSION_MIN,
            protocol_version_max=PROTOCOL_VERSION_MAX,
            features=["job-logs", "work-many", "transactions"],
            limits=LIMITS,
        )

    async def get_metadata(
        self, request: log_pb2.GetMetadataRequest, caller: Caller
    ) -> log_pb2.GetMetadataResponse:
        """Describe the cluster and the topics asked for, each with its own error."""
        view, found = await self._edge.services.topics.metadata(
            caller,
            request.topics,
            request.topic_ids,
            all_topics=request.all_topics,
            auto_create=request.allow_auto_create,
        )
        quorum = view.quorum
        return log_pb2.GetMetadataResponse(
            cluster_id=format_id(view.identity.cluster_id),
            controller_id=quorum.leader_id,
            controller_epoch=quorum.term,
            metadata_index=quorum.applied_index,
            nodes=nodes(self._edge, view.image),
            topics=[self._answered(asked, answer, view.image) for asked, answer in found],
        )

    def _answered(
        self, asked: str | bytes, answer: TopicImage | LogdError, image: ClusterImage
    ) -> log_pb2.TopicMetadata:
        if not isinstance(answer, LogdError):
            return self._describe(answer, image)
        if isinstance(asked, bytes):
            return log_pb2.TopicMetadata(error=to_proto(answer), topic_id=asked[:16])
        shown = asked[: limits.TOPIC_NAME_CHARACTERS_MAX]
        return log_pb2.TopicMetadata(error=to_proto(answer), name=shown)

    def _describe(self, topic: TopicImage, image: ClusterImage) -> log_pb2.TopicMetadata:
        """A topic as clients see it."""
        config = self._edge.services.topics.config_of(topic)
        return log_pb2.TopicMetadata(
            name=topic.name,
            topic_id=topic.topic_id,
            internal=topic.internal,
            partitions=[
                log_pb2.PartitionMetadata(
                    partition=state.partition,
                    leader_id=state.leader_id,
                    leader_epoch=state.leader_epoch,
                    replicas=state.replicas,
                    isr=state.isr,
                )
                for state in topic.partitions
            ],
            batch_bytes_max=config.max_message_bytes,
            record_bytes_max=record_bytes_max(image, config),
        )


def nodes(edge: Edge, image: ClusterImage) -> list[common_pb2.Node]:
    """All registered nodes, by id."""
    return [
        common_pb2.Node(
            id=node.node_id, address=edge.address_of(node), rack=node.rack, fenced=node.fenced
        )
        for _, node in sorted(image.nodes.items())
    ]


def _check_protocol_version(version: int) -> None:
    """0 is what a caller says who leaves the field out, such as a person with grpcurl."""
    check_range("protocol_version", version, 0, INT32_MAX)
    if 0 < version < PROTOCOL_VERSION_MIN:
        raise LogdError(
            f"the client speaks protocol version {version} at most, this node"
            f" {PROTOCOL_VERSION_MIN} to {PROTOCOL_VERSION_MAX}",
            code=ErrorCode.UNSUPPORTED_VERSION,
            hint="use a newer client",
        )


def _check_cluster(expected: str, actual: bytes) -> None:
    if parse_id(expected) != actual:
        raise LogdError(
            f"this node belongs to cluster {format_id(actual)}, the client expects"
            f" {format_id(parse_id(expected))}",
            code=ErrorCode.CLUSTER_ID_MISMATCH,
            hint="check the address",
        )

"""Metadata and DescribeCluster: the nodes in service, and who leads each partition."""

from __future__ import annotations

from base64 import urlsafe_b64encode
from collections.abc import Container
from typing import Final

from logd_wire.errors import AuthError, LogdError, UnknownTopicError

from logd.kafka.codec import Fields
from logd.kafka.edge import Api, Call, KafkaEdge
from logd.kafka.errors import Code, code_of, is_transient
from logd.kafka.rights import authorized_operations
from logd.metadata import PartitionImage, TopicImage
from logd.model.access import Resource
from logd.model.names import TRANSACTION_TOPIC, is_internal
from logd.node.cluster import ClusterView

_BROKER_ENDPOINTS: Final = 1


async def metadata(call: Call, request: Fields) -> Fields:
    asked = request["topics"] or ()
    auto_create = request["allow_auto_topic_creation"]
    # With an id, some clients send a null name and others an empty one.
    view, found = await call.edge.services.topics.metadata(
        call.caller,
        list(dict.fromkeys(each["name"] or "" for each in asked if not any(each["topic_id"]))),
        list(dict.fromkeys(each["topic_id"] for each in asked if any(each["topic_id"]))),
        all_topics=request["topics"] is None or (call.version == 0 and not asked),
        auto_create=auto_create,
    )
    response = _cluster(call, request, view)
    listed = {broker["node_id"] for broker in response["brokers"]}
    topics = response["topics"] = []
    name_of = call.edge.services.topics.name_of
    for name_or_id, topic in found:
        if isinstance(topic, TopicImage) and (stored := name_of(topic.topic_id)) != topic.name:
            # These clients keep one name for a topic id.
            call.edge.warn_once(f"Kafka clients find the queue {topic.name!a} as topic {stored}")
            topics.append({"name": name_or_id, "error_code": Code.INVALID_TOPIC_EXCEPTION})
        elif isinstance(topic, TopicImage):
            topics.append(_topic(topic, listed))
            if request["include_topic_authorized_operations"]:
                operations = authorized_operations(call, Resource.TOPIC, topic.name)
                topics[-1]["topic_authorized_operations"] = operations
        elif isinstance(name_or_id, bytes):
            code = Code.UNKNOWN_TOPIC_ID if isinstance(topic, UnknownTopicError) else code_of(topic)
            topics.append({"name": None, "topic_id": name_or_id, "error_code": code})
        else:
            code = _not_created(call.edge, name_or_id, topic) if auto_create else code_of(topic)
            topics.append({"name": name_or_id, "error_code": code})
    return response


async def describe_cluster(call: Call, request: Fields) -> Fields:
    if request["endpoint_type"] != _BROKER_ENDPOINTS:
        return {
            "error_code": Code.MISMATCHED_ENDPOINT_TYPE,
            "error_message": "logd has no controller listener; use bootstrap.servers",
        }
    view, _ = await call.edge.services.topics.metadata(call.caller, ())
    response = _cluster(call, request, view)
    for broker in response["brokers"]:
        broker["broker_id"] = broker.pop("node_id")
    return response


def _cluster(call: Call, request: Fields, view: ClusterView) -> Fields:
    brokers = {}
    for node_id in sorted(view.image.nodes_in_service):
        if endpoint := call.edge.endpoint_of(view.image.nodes[node_id]):
            brokers[node_id] = endpoint
        else:
            call.edge.warn_once(
                f"node {node_id} has no Kafka listener, so Kafka clients cannot use the partitions"
                " that it leads: set listeners.kafka on every node"
            )
    own_id = view.identity.node_id
    response: Fields = {
        "brokers": list(brokers.values()),
        "cluster_id": urlsafe_b64encode(view.identity.cluster_id).decode().rstrip("="),
        # Every node forwards commands to the controller.
        "controller_id": own_id if own_id in brokers else min(brokers, default=-1),
    }
    if request["include_cluster_authorized_operations"]:
        response["cluster_authorized_operations"] = authorized_operations(call, Resource.CLUSTER)
    return response


def _topic(topic: TopicImage, listed: Container[int]) -> Fields:
    return {
        "name": topic.name,
        "topic_id": topic.topic_id,
        "is_internal": topic.internal,
        "partitions": [_partition(state, listed) for state in topic.partitions],
    }


def _partition(state: PartitionImage, listed: Container[int]) -> Fields:
    is_led = state.leader_id in listed
    return {
        "error_code": Code.NONE if is_led else Code.LEADER_NOT_AVAILABLE,
        "partition_index": state.partition,
        "leader_id": state.leader_id if is_led else -1,
        "leader_epoch": state.leader_epoch,
        "replica_nodes": state.replicas,
        "isr_nodes": state.isr,
        "offline_replicas": [node_id for node_id in state.replicas if node_id not in listed],
    }


def _not_created(edge: KafkaEdge, name: str, error: LogdError) -> Code:
    """The response has no room for the reason, so it goes to the log."""
    if isinstance(error, AuthError):
        return code_of(error)
    if is_transient(error):
        return Code.LEADER_NOT_AVAILABLE
    if is_internal(name) or name == TRANSACTION_TOPIC:
        # The first group or transaction creates it.
        return Code.UNKNOWN_TOPIC_OR_PARTITION
    if isinstance(error, UnknownTopicError):
        edge.warn_once(
            f"a Kafka client asks for the topic {name}, which does not exist: run"
            f" `logd topic create {name}`, or set auto.create.topics.enable=true"
        )
    else:
        edge.warn_once(f"cannot create the topic {name[:64]!a} for a Kafka client: {error}")
    return code_of(error)


APIS: Final = {"Metadata": Api(metadata, waits=True), "DescribeCluster": Api(describe_cluster)}

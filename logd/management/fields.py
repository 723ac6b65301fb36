"""The fields that the management API adds to definitions: nodes, counts and rates."""

from __future__ import annotations

import time
from typing import Final

from logd.model.ids import NO_NODE, NodeId
from logd.model.node_status import NodeStatus
from logd.model.queue_stats import QueueStats
from logd.model.rabbitmq_json import JsonObject, queue_json
from logd.model.topology import QueueRef

_IDLE_MS: Final = 5_000


def node_name(node_id: NodeId) -> str:
    return f"logd@{node_id}"


def node_fields(status: NodeStatus) -> JsonObject:
    fields = {
        "uptime": status.uptime_ms,
        "mem_used": status.resident_bytes,
        "fd_used": status.open_files,
        "fd_total": status.open_files_max,
        "disk_free": status.free_bytes,
        "disk_free_limit": status.free_bytes_min,
        "disk_free_alarm": status.free_bytes is None or status.free_bytes < status.free_bytes_min,
        # logd has budgets in place of this alarm.
        "mem_alarm": False,
    }
    return {name: value for name, value in fields.items() if value is not None}


def queue_fields(
    queue: QueueRef, node_id: NodeId, stats: QueueStats | None, wall_ms: int
) -> JsonObject:
    """Without `stats` the queue is down, and has no counts."""
    fields, policy, limit = queue_json(queue), queue.policy, queue.config.delivery_limit
    fields["exclusive"] = bool(queue.owner)
    fields["policy"] = policy.name if policy else None
    fields["effective_policy_definition"] = policy.definition if policy else {}
    fields["delivery_limit"] = limit if limit >= 0 else "unlimited"
    fields["state"] = "down" if stats is None else "running"
    if node_id != NO_NODE:
        fields["node"] = node_name(node_id)
    if stats is not None:
        fields.update(counts(stats), consumers=stats.consumers, message_stats=message_stats(stats))
        if stats.idle_ms >= _IDLE_MS:
            since = time.gmtime((wall_ms - stats.idle_ms) // 1000)
            fields["idle_since"] = time.strftime("%Y-%m-%dT%H:%M:%S.000+00:00", since)
    return fields


def counts(stats: QueueStats) -> JsonObject:
    return {
        "messages": stats.ready + stats.unacknowledged,
        "messages_ready": stats.ready,
        "messages_unacknowledged": stats.unacknowledged,
    }


def message_stats(stats: QueueStats) -> JsonObject:
    totals = {
        "publish": (stats.published, stats.publish_rate),
        "deliver_get": (stats.delivered, stats.deliver_rate),
        "ack": (stats.acknowledged, stats.acknowledge_rate),
    }
    others = {
        "deliver_no_ack": (stats.delivered_no_ack, stats.deliver_no_ack_rate),
        "get": (stats.got, stats.get_rate),
        "get_no_ack": (stats.got_no_ack, stats.get_no_ack_rate),
    }
    count = stats.delivered_no_ack + stats.got + stats.got_no_ack
    rate = stats.deliver_no_ack_rate + stats.get_rate + stats.get_no_ack_rate
    # A difference of floats may be just below 0.
    totals["deliver"] = stats.delivered - count, max(0.0, stats.deliver_rate - rate)
    totals |= others | {"redeliver": (stats.redelivered, stats.redeliver_rate)}
    fields: JsonObject = {}
    for name, (count, rate) in totals.items():
        fields |= {name: count, f"{name}_details": {"rate": round(rate, 1)}}
    return fields

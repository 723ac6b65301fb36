"""Warns of the backlog to which a queue's first setting for keys may not apply."""

from __future__ import annotations

import logging
from collections.abc import Mapping
from typing import Final

from logd_proto.v1 import admin_pb2, queue_pb2
from logd_wire.errors import AuthError, LogdError

from logd_client._engine.admin.descriptions import topic_info
from logd_client._engine.cluster import Cluster
from logd_client._engine.retrying_calls import RetryingCalls
from logd_client._transport import methods
from logd_client.values import TopicInfo

logger = logging.getLogger("logd.client.admin")

#: A leader that is down must not hold up the caller.
_PATIENCE_MS: Final = 3_000
_KEY_SETTINGS: Final = ("queue.fair", "queue.per_key", "queue.rate_per_key")


def _switched_on(settings: Mapping[str, str]) -> list[str]:
    """Those of the settings that make a queue read the keys of all new records."""
    off = ("", "false", "-1")
    return [name for name in _KEY_SETTINGS if settings.get(name, "").lower() not in off]


async def alter(
    calls: RetryingCalls,
    cluster: Cluster,
    request: admin_pb2.AlterTopicRequest,
) -> TopicInfo:
    """Alter any topic, and warn if that makes a queue with a backlog begin to read keys."""
    sets_keys = not request.validate_only and _switched_on(request.set_config)
    is_first = sets_keys and not await _reads_keys(calls, request.name)
    topic = topic_info((await calls.change_once(methods.ALTER_TOPIC, request)).topic)
    if is_first and _switched_on(topic.config):
        await _warn_of_backlog(cluster, topic)
    return topic


async def _reads_keys(calls: RetryingCalls, queue: str) -> bool:
    """False also for a topic that cannot be described; altering it reports why."""
    request = admin_pb2.DescribeTopicsRequest(names=[queue], without_partitions=True)
    try:
        (topic,) = (await calls.read(methods.DESCRIBE_TOPICS, request)).topics
        return bool(_switched_on(topic_info(topic).config))
    except LogdError:
        return False


async def _backlog_of(cluster: Cluster, queue: TopicInfo) -> int | None:
    """Of the partitions that know no key of a waiting job. None if a leader does not tell."""
    backlog = 0
    try:
        await cluster.refresh(())
        for each in queue.partitions:
            if each.leader is None:
                return None
            request = queue_pb2.DescribeQueueRequest(queue=queue.name, partition=each.partition)
            counts = await cluster.ask_node(
                each.leader, methods.QUEUE_DESCRIBE, request, timeout_ms=_PATIENCE_MS
            )
            if not (
                counts.waiting
                and await _knows_keys(cluster, each.leader, queue.name, each.partition)
            ):
                backlog += counts.waiting + counts.delayed + counts.held
    except LogdError:
        return None
    return backlog


async def _knows_keys(cluster: Cluster, leader: int, queue: str, partition: int) -> bool:
    """False also without the right to READ, which listing keys needs."""
    request = queue_pb2.DescribeQueueRequest(queue=queue, partition=partition, keys=1)
    try:
        answer = await cluster.ask_node(
            leader, methods.QUEUE_DESCRIBE, request, timeout_ms=_PATIENCE_MS
        )
    except AuthError:
        return False
    return bool(answer.keys.busiest)


async def _warn_of_backlog(cluster: Cluster, queue: TopicInfo) -> None:
    if (backlog := await _backlog_of(cluster, queue)) != 0:
        logger.warning(
            "queue %s applies %s to its backlog (%s) except for jobs that were sent without a key"
            " or without a task's name; let those finish, or add them again",
            queue.name,
            " and ".join(_switched_on(queue.config)),
            backlog or "number unknown",
        )

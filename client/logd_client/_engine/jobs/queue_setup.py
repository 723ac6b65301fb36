"""Makes a queue exist with the settings that a program declares."""

from __future__ import annotations

import logging
import re
from collections.abc import Mapping
from typing import Final, NamedTuple

from logd_proto.v1 import queue_pb2
from logd_wire.errors import (
    AuthError,
    ConfigError,
    InvalidRequestError,
    LogdError,
    UnknownTopicError,
)

from logd_client._core.job_breaker import Breaker
from logd_client._core.jobs.job_format import UNITS_MS
from logd_client._engine.admin.engine import AdminEngine
from logd_client._engine.cluster import ASK_TIMEOUT_MS
from logd_client._transport.methods import QUEUE_DESCRIBE
from logd_client.values import TopicInfo

logger = logging.getLogger("logd.client.admin")

#: The options of a queue that hold its jobs back.
_LIMITS: Final = ("rate", "rate_per_key", "concurrency", "per_key")


class Declaration(NamedTuple):
    """A queue as a program wants it. Settings that it leaves out stay as they are."""

    name: str
    settings: Mapping[str, str]
    #: At least so many.
    partitions: int = 1
    #: For workers; the cluster does not store it.
    breaker: Breaker | None = None


async def declare(admin: AdminEngine, queue: Declaration) -> TopicInfo:
    """Create or alter the queue only where that is needed, and return its topic as it was found."""
    try:
        (topic,) = await admin.describe_topics([queue.name])
    except UnknownTopicError:
        topic = await admin.create_topic(
            queue.name,
            partitions=queue.partitions,
            replication_factor=-1,
            config={"queue": "true", **queue.settings},
            exist_ok=True,
            validate_only=False,
        )
    # The description has no settings for a caller that may not read them.
    if not (topic.config.get("queue") == "true" if topic.config else await _is_queue(admin, topic)):
        raise ConfigError(
            f"topic {queue.name!r} exists and is not a queue",
            hint=f"choose another name, or delete the topic: logd topic delete {queue.name}",
        )
    if topic.config:
        await _alter(admin, queue, topic)
    elif queue.settings:
        logger.warning(
            "the settings of queue %s stay as they are: comparing them needs DESCRIBE_CONFIGS",
            queue.name,
        )
    return topic


def undeclared_limits(queue: Declaration, topic: TopicInfo) -> dict[str, str]:
    """By option. One that is deleted from the code stays, because an operator may have set it."""
    return {
        option: value
        for option in _LIMITS
        if f"queue.{option}" not in queue.settings
        if (value := topic.config.get(f"queue.{option}")) and value != "-1"
    }


def warn_of_limits(queue: str, undeclared: Mapping[str, str]) -> None:
    for option, value in undeclared.items():
        message = "queue %s has %s=%s, which this code does not declare; to lift it, declare %s=-1"
        logger.warning(message, queue, option, value, option)


async def _is_queue(admin: AdminEngine, topic: TopicInfo) -> bool:
    """Every node refuses to describe a plain topic as a queue, whoever leads it."""
    request = queue_pb2.DescribeQueueRequest(queue=topic.name)
    try:
        await admin.cluster.ask(QUEUE_DESCRIBE, request, timeout_ms=ASK_TIMEOUT_MS)
    except LogdError as error:
        return not isinstance(error, InvalidRequestError)
    return True


async def _alter(admin: AdminEngine, queue: Declaration, topic: TopicInfo) -> None:
    changes = {
        name: value
        for name, value in queue.settings.items()
        if _plain(value) != _plain(topic.config.get(name, ""))
    }
    partitions = queue.partitions if queue.partitions > len(topic.partitions) else 0
    if not changes and not partitions:
        return
    differing = ", ".join(changes) or "partitions"
    try:
        await admin.alter_topic(
            queue.name,
            set_config=changes,
            delete_config=(),
            partitions=partitions,
            validate_only=False,
        )
    except AuthError as error:
        error.hint = f"app.queue() differs from the queue in {differing}; match it, or {error.hint}"
        raise
    logger.info("changed %s of queue %s", differing, queue.name)


def _plain(value: str) -> str:
    """One spelling for `10/m` and `10/60s`, and for `1.5h` and `90m`."""
    return re.sub(
        r"(\d+(?:\.\d+)?)?(ms|[smhdw])$",
        lambda time: f"{float(time[1] or 1) * UNITS_MS[time[2]]:.0f}ms",
        value.replace(" ", "").lower(),
    )

"""Enforces `deletion.protection` for the operations that the controller does not decide."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import Final

from logd_wire.errors import LogdError

from logd.model.ids import TopicId
from logd.model.protection import check_unprotected, is_protected
from logd.node.broker import Broker

#: Without the controller's answer in this time, this node's own metadata decides.
_CONTROLLER_MS: Final = 1_000


async def check_may_destroy(
    broker: Broker, topic_id: bytes, done: str, *, is_routine: bool = False
) -> None:
    """Raise ProtectedError if a topic has this id and is protected.

    The setting may have changed a moment ago through another node, so the controller is asked. A
    routine operation saves that round trip unless it would be refused.
    """
    topic = broker.image.topics.get(TopicId(topic_id))
    if topic is None or (is_routine and not is_protected(topic.config)):
        return
    name = topic.name
    with suppress(LogdError, TimeoutError):
        async with asyncio.timeout(_CONTROLLER_MS / 1000):
            topic = await broker.topics.alter_topic(
                name, set_config={}, delete_config=(), validate_only=True
            )
    check_unprotected(name, topic.config, done)

"""Enforces `deletion.protection` for the operations that the controller does not decide."""

from __future__ import annotations

from contextlib import suppress

from logd_wire.errors import LogdError

from logd.model.ids import TopicId
from logd.model.protection import check_unprotected, is_protected
from logd.node.broker import Broker


async def check_may_destroy(broker: Broker, topic_id: bytes, done: str) -> None:
    """Raise ProtectedError if a topic has this id and is protected."""
    topic = broker.image.topics.get(TopicId(topic_id))
    if topic is None or not is_protected(topic.config):
        return
    name = topic.name
    with suppress(LogdError):
        # The protection may have been lifted a moment ago, through another node.
        topic = await broker.topics.alter_topic(
            name, set_config={}, delete_config=(), validate_only=True
        )
    check_unprotected(name, topic.config, done)

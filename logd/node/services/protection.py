"""Enforces `deletion.protection` for the operations that the controller does not decide."""

from __future__ import annotations

import asyncio
from typing import Final

from logd_wire.errors import LogdError, NotLeaderError, OutcomeUnknownError

from logd.model.ids import TopicId
from logd.model.protection import check_unprotected, is_protected
from logd.node.broker import Broker

#: The wait for the controller's answer, which outlasts an election.
_CONTROLLER_MS: Final = 5_000


async def check_may_destroy(
    broker: Broker, topic_id: bytes, done: str, *, is_routine: bool = False
) -> None:
    """Raise ProtectedError if a topic has this id and is protected.

    The setting may have changed a moment ago through another node, so the controller is asked. A
    routine operation saves that round trip unless it would be refused. Raises NotLeaderError if
    the controller does not answer.
    """
    topic = broker.image.topics.get(TopicId(topic_id))
    if topic is None or (is_routine and not is_protected(topic.config)):
        return
    # The only voter has every change, also while a full disk keeps it from answering.
    if [voter.node_id for voter in broker.image.voters] != [broker.identity.node_id]:
        try:
            async with asyncio.timeout(_CONTROLLER_MS / 1000):
                topic = await broker.topics.confirmed_topic(topic.name)
        except (LogdError, TimeoutError) as error:
            # Any other error is an answer, such as that an internal topic has no such setting.
            if isinstance(error, TimeoutError | OutcomeUnknownError) or error.retriable:
                check_unprotected(topic.name, topic.config, done)
                raise NotLeaderError(
                    f"{topic.name} was not {done}: no controller says whether it is protected",
                    hint="try again; see `logd cluster health`",
                ) from error
    check_unprotected(topic.name, topic.config, done)

"""The admin client's previews, for which it asks the nodes that would delete."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Mapping
from dataclasses import fields
from typing import Any, Final

from google.protobuf.message import Message
from logd_proto.v1 import admin_pb2
from logd_wire.errors import ErrorCode, LogdError

from logd_client._engine.admin.engine import AdminEngine
from logd_client._engine.admin.exchange_admin import policy_message
from logd_client._engine.admin.topic_requests import texts
from logd_client._transport import methods
from logd_client.values import ConfigValue, DeletionPreview

_COUNT_MS_MAX: Final = 20_000
_FIELDS: Final = [each.name for each in fields(DeletionPreview)]


async def of_topic(
    engine: AdminEngine,
    name: str,
    set_config: Mapping[str, ConfigValue],
    delete_config: Iterable[str],
) -> list[DeletionPreview]:
    cluster = engine.cluster
    request = admin_pb2.PreviewTopicChangeRequest(
        name=name,
        set_config=texts(set_config),
        delete_config=list(delete_config),
        count_ms=min(int(cluster.config.request_timeout_ms) // 2, _COUNT_MS_MAX),
    )
    topic = await engine.alter_topic(
        name,
        set_config=set_config,
        delete_config=request.delete_config,
        partitions=0,
        validate_only=True,
    )
    shares: dict[int | None, list[int]] = {}
    for each in topic.partitions:
        shares.setdefault(each.leader, []).append(each.partition)

    async def of_share(node_id: int | None, numbers: list[int]) -> list[DeletionPreview]:
        why = "it has no leader"
        if node_id is not None:
            part = admin_pb2.PreviewTopicChangeRequest(partitions=numbers)
            part.MergeFrom(request)
            answer = await _ask(engine, node_id, methods.PREVIEW_TOPIC_CHANGE, part)
            if not isinstance(answer, LogdError):
                return [_preview(each) for each in answer.partitions]
            is_older = answer.code is ErrorCode.UNSUPPORTED_VERSION
            why = f"node {node_id}: {'its release cannot count it' if is_older else answer.message}"
        return [DeletionPreview(topic.name, number, why) for number in numbers]

    await cluster.refresh(())
    parts = await asyncio.gather(*(of_share(*each) for each in shares.items()))
    return sorted((each for part in parts for each in part), key=lambda each: each.partition)


async def of_policy(
    engine: AdminEngine, definition: Mapping[str, Any] | None, **given: Any
) -> list[DeletionPreview]:
    policy = policy_message(definition or {}, **given)
    request = admin_pb2.PreviewPolicyChangeRequest(policy=policy, deletes=definition is None)
    await engine.cluster.refresh(())
    nodes = sorted(engine.cluster.metadata.nodes)
    answers = await asyncio.gather(
        *(_ask(engine, node_id, methods.PREVIEW_POLICY_CHANGE, request) for node_id in nodes)
    )
    told = [answer for answer in answers if not isinstance(answer, LogdError)]
    if not told:
        raise answers[0]
    found: dict[str, DeletionPreview] = {}
    for each in (each for answer in told for each in answer.queues):
        if each.topic not in found or not each.unknown:
            found[each.topic] = _preview(each)
    return [found[name] for name in sorted(found)]


async def _ask(engine: AdminEngine, node_id: int, method: str, request: Message) -> Any:
    """The answer, or the error of a node that gives none."""
    timeout_ms = engine.cluster.config.request_timeout_ms
    try:
        return await engine.cluster.ask_node(node_id, method, request, timeout_ms=timeout_ms)
    except LogdError as error:
        return error


def _preview(message: admin_pb2.DeletionPreview) -> DeletionPreview:
    return DeletionPreview(**{name: getattr(message, name) for name in _FIELDS})

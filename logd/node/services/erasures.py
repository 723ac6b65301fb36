"""Beginning erasures of keys, and telling what they have not reached."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import NamedTuple

from logd_wire.errors import InvalidRequestError
from logd_wire.limits import ERASED_KEYS_MAX
from logd_wire.words import counted

from logd.metadata import ClusterImage, TopicImage
from logd.metadata.erasure_image import Erasure
from logd.metadata.erasures import EraseKeys, check_erasable, left_of
from logd.metadata.levels import level_too_low
from logd.model.access import Operation
from logd.model.erasure import digests_of
from logd.model.ids import ID_BYTES, TopicId
from logd.model.levels import ERASURE_LEVEL
from logd.model.mirror_source import being_mirrored
from logd.model.names import is_internal
from logd.node.access import Access
from logd.node.audit import Audit
from logd.node.broker import Broker
from logd.node.caller import Caller
from logd.node.checks import check_count, check_drawn_id
from logd.node.services.protection import check_may_destroy
from logd.runtime.ports import Disk
from logd.runtime.quorum.levels import wait_for_metadata


class ErasingNode(NamedTuple):
    """A node that an erasure waits for."""

    node_id: int
    bytes_left: int
    is_down: bool
    obstacle: str


class ErasureState(NamedTuple):
    """What an erasure waits for: leaders, nodes, and the tier of partitions."""

    topic_id: TopicId
    erasure_id: bytes = b""
    unbounded: tuple[int, ...] = ()
    nodes: tuple[ErasingNode, ...] = ()
    tier: tuple[int, ...] = ()


class ErasureService:
    """Operations on erasures. No message and no line of a log may quote a key."""

    def __init__(self, broker: Broker, access: Access, audit: Audit, hashing: Disk | None) -> None:
        self._broker = broker
        self._access = access
        self._audit = audit
        self._hashing = hashing

    async def erase(
        self,
        caller: Caller,
        name: str,
        keys: Sequence[bytes],
        *,
        erasure_id: bytes = b"",
        validate_only: bool = False,
    ) -> ErasureState:
        """Begin an erasure, which the nodes then finish. A drawn id makes a retry safe."""
        broker, topic = self._broker, await self._erasable(caller, name)
        check_drawn_id("erasure_id", erasure_id)
        check_count("keys", len(keys), ERASED_KEYS_MAX)
        if not keys:
            raise InvalidRequestError("no keys", hint="name the keys to erase")
        erasure_id = erasure_id or broker.random_bytes(ID_BYTES)
        what = f"began erasure {erasure_id.hex()} of {counted(len(keys), 'key')} in topic {name}"
        with self._audit.changing(caller, "" if validate_only else what) as change:
            await check_may_destroy(broker, topic.topic_id, "erased from")
            if validate_only:
                return ErasureState(topic.topic_id)
            digest = partial(digests_of, topic.topic_id, list(keys))
            digests = await self._hashing.write(digest) if self._hashing else digest()
            if not (await broker.submit(EraseKeys(erasure_id, topic.topic_id, digests))).changed:
                change.what = ""
        # The topic may have been deleted meanwhile.
        broker.image.topic(topic.topic_id)
        erasure = broker.image.erasures.by_id.get(erasure_id)
        if erasure is None or erasure.topic_id != topic.topic_id:
            raise InvalidRequestError(
                "erasure_id is that of another erasure", hint="draw a new one"
            )
        return _state(broker.image, erasure)

    async def _erasable(self, caller: Caller, name: str) -> TopicImage:
        if is_internal(name):
            # Nobody may delete from it, and that refusal would name no other way.
            check_erasable(self._access.topic(caller, Operation.DESCRIBE, name))
        check_erasable(topic := self._access.topic(caller, Operation.DELETE, name))
        if topic.mirror_source:
            raise being_mirrored(topic.name)
        if self._broker.image.level < ERASURE_LEVEL:
            # It may have been raised a moment ago, through another node.
            await wait_for_metadata(self._broker)
        if (level := self._broker.image.level) < ERASURE_LEVEL:
            raise level_too_low("erasing keys", ERASURE_LEVEL, level)
        return topic

    async def unfinished(self, caller: Caller, name: str) -> tuple[TopicId, list[ErasureState]]:
        """The topic's id, and its open erasures."""
        self._access.check_topic(caller, Operation.DESCRIBE, name)
        # On a node that is behind, an erasure that has just begun would look finished.
        await wait_for_metadata(self._broker)
        image, topic = self._broker.image, self._access.topic(caller, Operation.DESCRIBE, name)
        erasures = (each for each in image.erasures.open if each.topic_id == topic.topic_id)
        return topic.topic_id, [_state(image, each) for each in erasures]


def _state(image: ClusterImage, erasure: Erasure) -> ErasureState:
    left = left_of(image, erasure)
    nodes = tuple(
        ErasingNode(it.node_id, it.bytes_left, image.nodes[it.node_id].fenced, it.obstacle)
        for it in map(erasure.progress_of, left.nodes)
    )
    ids = erasure.topic_id, erasure.erasure_id
    return ErasureState(*ids, left.unbounded, nodes, left.tier_partitions)

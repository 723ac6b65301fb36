"""Refuses a claim that would delete records which only the bucket has.

A data directory that was put back lacks what was uploaded after it was copied. To its pointers
those objects are orphans, and its next records would get their offsets.
"""

from __future__ import annotations

from collections.abc import Collection
from functools import partial

from logd_wire.errors import InvalidRequestError, LogdError

from logd.metadata import TopicImage
from logd.model.ids import TopicPartitionId
from logd.runtime.tier.context import TierContext, owner_key
from logd.runtime.tier.folders import Folders, folders_of
from logd.runtime.tier.owner_object import read_owner
from logd.runtime.tier.requests import Requests
from logd.runtime.tier.survey import survey
from logd.runtime.tier.sweeping import discard_beyond
from logd.storage.tier_objects import (
    INDEX_BYTES_MAX,
    BlockView,
    TierObject,
    decode_index,
    is_intact,
)


async def settle_later_records(
    context: TierContext, discard: Collection[str], bucket: Requests
) -> None:
    """Delete those of the topics in `discard`, or raise InvalidRequestError for any other's."""
    image = context.metadata.image
    owner = await read_owner(bucket, owner_key(image))
    if owner.tag is not None:
        await bucket.check_listings(owner_key(image))
    is_alone = owner.token in image.tier.claim.tokens
    lacking: dict[str, tuple[Folders, dict[int, range]]] = {}
    for topic_id, generation in image.tier.generations.items():
        topic, folders = image.topics[topic_id], folders_of(image, topic_id, generation)
        if folders.own not in owner.heirs and (
            later := await _later(context, bucket, topic, folders, is_alone=is_alone)
        ):
            lacking[topic.name] = folders, later
    if names := sorted(lacking.keys() - discard):
        raise _refusal(names, lacking[names[0]][1])
    for folders, later in lacking.values():
        for number, offsets in later.items():
            await discard_beyond(bucket, f"{folders.own}/{number}", offsets.start)


async def _later(
    context: TierContext, bucket: Requests, topic: TopicImage, folders: Folders, *, is_alone: bool
) -> dict[int, range]:
    """By partition, the offsets beyond the pointer, unless this cluster has uploaded them.

    `is_alone`: no other cluster has had the tier since this one's last token.
    """
    tier, later = context.metadata.image.tier, {}
    keys = [TopicPartitionId(topic.topic_id, each.partition) for each in topic.partitions]
    found = await survey(bucket, context.disk, folders, list(map(tier.pointer, keys)))
    for number, highest in enumerate(each.highest for each in found):
        key = TopicPartitionId(topic.topic_id, number)
        end = tier.pointer(key).end_offset
        if highest is None or highest.end_offset <= end:
            continue
        if context.partitions.get(key) is None:
            is_own = is_alone and number < len(keys)
        else:
            is_own = await _ends_alike(context, bucket, key, folders, highest)
        if not is_own:
            later[number] = range(end, highest.end_offset)
    return later


async def _ends_alike(
    context: TierContext, bucket: Requests, key: TopicPartitionId, folders: Folders, it: TierObject
) -> bool:
    """Whether this node's log has the object's last batch. Offsets alone may have been reused."""
    name, size = f"{folders.own}/{key.partition}/{it.name}", min(it.size, INDEX_BYTES_MAX)
    tail = await bucket.read(name, it.size - size, size) if size else None
    if not (tail and (index := decode_index(it, tail))):
        return False
    block = await bucket.read(name, index[-1].position, index[-1].size)
    if not (block and is_intact(index[-1], block) and (replica := context.partitions.get(key))):
        return False
    terms = {"bytes_max": 1, "limit_offset": it.end_offset}
    try:
        local = await context.disk.read(partial(replica.view.read, it.end_offset - 1, **terms))
    except LogdError:
        return False
    return local.records == BlockView(index[-1], block).read(it.end_offset - 1, **terms).records


def _refusal(names: list[str], later: dict[int, range]) -> InvalidRequestError:
    name, (number, offsets) = names[0], min(later.items())
    more = f", and more of {', '.join(names)}" * (len(names) > 1 or len(later) > 1)
    return InvalidRequestError(
        f"the bucket has records that this cluster lacks, and a claim would delete them: offsets "
        f"{offsets[0]} to {offsets[-1]} of {name}-{number}{more}",
        hint=f"first get them back with `logd tier attach {name} --as NEW`; if they are not "
        f"needed, claim with `--discard {name}`",
    )

"""Deletes objects. Nothing else does.

Each deletion rests on metadata that was committed at least `tier.delete_delay_ms` ago and can never
be taken back, so it is right on a node that has since lost its role. The owner object is read
just before it.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from typing import Final

from logd_wire.words import counted

from logd.metadata.tier import RetireTier
from logd.metadata.tier_records import TierPointer, TierRetired
from logd.runtime.tier.context import TierContext, topic_folder
from logd.runtime.tier.ownership import Ownership
from logd.runtime.tier.requests import Requests
from logd.runtime.tier.tiered_log import TieredLog
from logd.storage.tier_chain import chain_of
from logd.storage.tier_objects import TierObject

_logger = logging.getLogger("logd.tier")

#: The most keys that S3 deletes in one request.
_PAGE: Final = 1_000


async def sweep_partition(context: TierContext, log: TieredLog, ownership: Ownership) -> None:
    """Delete what the pointer's mark leaves out, if it is due, and set the next mark."""
    pointer, bucket = log.pointer, context.bucket
    if bucket is None or not ownership.is_owned:
        return
    if pointer.marked_ms:
        if not context.is_past_delay(pointer.marked_ms, context.steady.check()):
            return
        _, objects = await log.downloads.list(bucket)
        # A trim has only estimated the size.
        await log.trim(0)
        dead = await context.disk.read(partial(dead_objects, objects, pointer))
        if not await _delete(bucket, ownership, [log.downloads.key_of(each) for each in dead]):
            return
    await log.move(partial(_marked_anew, pointer.marked_ms, context.steady.wall_ms()))


def dead_objects(objects: Sequence[TierObject], pointer: TierPointer) -> list[TierObject]:
    """Those that no later pointer can reach. `objects` were listed after its commit."""
    offsets = range(pointer.marked_start, pointer.end_offset)
    dead = [each for each in objects if each.end_offset <= pointer.marked_start]
    chain = chain_of(list(objects), offsets, pointer.last_id, 0)
    # Beside a missing link, an orphan may be the only copy.
    if chain.is_exact:
        live = {each.object_id for each in chain.since(offsets.start)}
        dead += (
            each
            for each in objects
            if each.base_offset < pointer.marked_end
            and each.end_offset > pointer.marked_start
            and each.object_id not in live
        )
    return dead


def _marked_anew(swept_ms: int, now_ms: int, pointer: TierPointer) -> TierPointer:
    if pointer.marked_ms != swept_ms:
        return pointer
    start, end = pointer.start_offset, pointer.end_offset
    if (start, end) == (pointer.marked_start, pointer.marked_end):
        return pointer._replace(marked_ms=0)
    return pointer._replace(marked_start=start, marked_end=end, marked_ms=max(now_ms, swept_ms + 1))


async def sweep_retired(context: TierContext, retired: TierRetired, ownership: Ownership) -> None:
    """Take a retired generation one step further. Raises LogdError."""
    metadata, bucket = context.metadata, context.bucket
    if not retired.since_ms:
        noted = replace(retired, since_ms=max(context.steady.wall_ms(), 1))
        await metadata.submit(RetireTier(noted), follow=False)
    elif (
        bucket is not None
        and ownership.is_owned
        and context.is_past_delay(retired.since_ms, context.steady.check())
    ):
        listed = await bucket.list(
            topic_folder(metadata.image, retired.topic_id, retired.generation)
        )
        if await _delete(bucket, ownership, [key for key, _ in listed]):
            await metadata.submit(RetireTier(replace(retired, emptied=True)), follow=False)


async def _delete(bucket: Requests, ownership: Ownership, keys: Sequence[str]) -> bool:
    """False if the cluster does not own the tier."""
    for at in range(0, len(keys), _PAGE):
        if not await ownership.check():
            return False
        await bucket.delete(keys[at : at + _PAGE])
    if keys:
        folder = keys[0].rpartition("/")[0]
        _logger.info("%s deleted from the tier, in %s", counted(len(keys), "object"), folder)
    return True

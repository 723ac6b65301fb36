"""Trimming on request: what was taken away stays gone, whoever leads next.

    the leader trims its log -> the others hear where it starts, and trim theirs -> they say so

Only then is it answered, as a batch is that every replica in sync has.
"""

from __future__ import annotations

import asyncio
from functools import partial
from typing import Final

from logd_wire.errors import InvalidRequestError, NotLeaderError, OutcomeUnknownError
from logd_wire.words import counted

from logd.runtime.ports import Clock
from logd.runtime.replicas.partition import Partition
from logd.runtime.signal import take_wake
from logd.runtime.writer.disk_driver import DiskDriver

#: A replica that cannot follow is out of sync sooner, mostly; clients wait longer for an answer.
FOLLOWED_MS_MAX: Final = 10_000


async def trim(partition: Partition, offset: int, driver: DiskDriver, clock: Clock) -> int:
    """Drop what lies below `offset` (-1: the high watermark) of a partition that is led here;
    returns the new start.

    Raises InvalidRequestError beyond the high watermark or an offset that a queue needs. Raises
    OutcomeUnknownError, or NotLeaderError when another one leads by then, where only this node is
    known to have done it.
    """
    limit = partition.removal_limit
    if offset > limit:
        raise InvalidRequestError(
            f"cannot trim {partition.name} to {offset}: its high watermark is {limit}",
            hint=f"trim to {limit} at most",
        )
    offset = limit if offset == -1 else offset
    needed = max(partition.log.cleaning.needed.first, partition.view.start_offset)
    if partition.config.queue is not None and offset > needed:
        raise InvalidRequestError(
            f"cannot trim {partition.name} to {offset}: the queue needs offset {needed} for its "
            "state, or for a job that was unfinished or kept at its last checkpoint",
            hint=f"trim to {needed} at most, or remove jobs with `logd queue purge` and retry; "
            "to clean around what stays, lower retention.ms and run `logd topic compact --now`",
        )
    leader_epoch = partition.leader_epoch
    if partition.tier is not None:
        await partition.tier.trim(offset)
    await driver.call_long(partial(partition.log.trim, offset), partition)
    partition.start_moved()
    await _followed(partition, offset, leader_epoch, clock)
    return partition.start_offset


async def _followed(partition: Partition, offset: int, leader_epoch: int, clock: Clock) -> None:
    deadline_ms = clock.monotonic_ms() + FOLLOWED_MS_MAX
    news = asyncio.Event()
    partition.listen(news.set)
    try:
        while partition.trimmed_end < offset:
            if partition.leader_epoch != leader_epoch or partition.log.closed:
                raise NotLeaderError(
                    f"{partition.name} was trimmed to {offset} here, but this node does not lead "
                    "it any more",
                    hint="trim it again, at its new leader",
                )
            if clock.monotonic_ms() >= deadline_ms:
                raise OutcomeUnknownError(
                    f"{partition.name} was trimmed to {offset} here, but the next leader may still "
                    f"have what was below: {_missing(partition)}",
                    hint="trim it again",
                )
            await take_wake(news, deadline_ms, clock)
    finally:
        partition.unlisten(news.set)


def _missing(partition: Partition) -> str:
    in_sync = len(partition.state.isr)
    if in_sync < partition.min_isr:
        needed = f"{partition.min_isr} (min.insync.replicas) have to be"
        return f"{counted(in_sync, 'replica')} in sync, {needed}"
    return f"not every replica in sync has followed within {FOLLOWED_MS_MAX // 1000} s"

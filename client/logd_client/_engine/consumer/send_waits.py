"""How a commit waits for the sends of the handlers whose records it covers, and gives up."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Iterable
from typing import Final

from logd_client._core.consumer.group_reading import GroupReading
from logd_client._core.consumer.partition_reader import Hold, PartitionReader, Reset
from logd_client._core.sends import when_done
from logd_client._engine.ports import Clock
from logd_client._engine.tasks import wait_until_set
from logd_client.values import TopicPartition

logger = logging.getLogger("logd.client.group")

#: Nothing announces a revocation, or that `run` has given the sends up.
_REVIEW_MS: Final = 50.0


async def wait_for_sends(
    reading: GroupReading, clock: Clock, partitions: Iterable[TopicPartition] | None
) -> None:
    """Until those made so far have their outcomes. A partition that goes waits only for a time."""
    if not (readers := reading.with_unstored(partitions)):
        return
    # Producers finish their batches on this loop.
    answered = asyncio.Event()
    when_done([batch for each in readers for batch in each.unstored.pending()], answered.set)
    while not answered.is_set() or any(map(_goes_with_calls, readers)):
        now_ms = clock.monotonic_ms()
        for reader in (each for each in readers if each.hold & Hold.REVOKING):
            until_ms = now_ms + reading.time_for_sends_s(reader) * 1000
            reader.unstored.give_up_ms = min(reader.unstored.give_up_ms, until_ms)
        if not any(each.unstored and now_ms < each.unstored.give_up_ms for each in readers):
            return
        if answered.is_set():
            await clock.sleep_ms(_REVIEW_MS)
        else:
            await wait_until_set(answered, _REVIEW_MS)


def _goes_with_calls(reader: PartitionReader) -> bool:
    return bool(reader.unstored.concurrent_calls and reader.hold & Hold.REVOKING)


def withdraw_sends(reader: PartitionReader, reset: Reset, *, auto_commit: bool) -> None:
    """The partition goes. Its sends that are under way could arrive after the next member's.

    Only those are withdrawn whose records that member is sure to handle again. Without
    `auto_commit`, the application may keep its offsets elsewhere.
    """
    if not (calls := reader.unstored.under_way()):
        return
    is_repeated = auto_commit and (reader.committed is not None or reset is Reset.EARLIEST)
    if is_repeated:
        for call in calls:
            call.withdraw_from(max(reader.committed or 0, reader.unstored.requested_until))
    logger.warning(
        "%s[%d] is given up before its handler's sends are stored: %s may arrive after the next "
        "member's, and leave an old value last",
        *reader.tp,
        "those that cannot be withdrawn" if is_repeated else "they",
    )

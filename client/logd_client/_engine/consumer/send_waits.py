"""How a commit waits for the sends of the handlers whose records it covers."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from typing import Final

from logd_client._core.consumer.group_reading import GroupReading
from logd_client._core.consumer.partition_reader import Hold, PartitionReader
from logd_client._core.sends import when_done
from logd_client._engine.ports import Clock
from logd_client._engine.tasks import wait_until_set
from logd_client.values import TopicPartition

#: Nothing announces a revocation, or that `run` has given the sends up.
_REVIEW_MS: Final = 50.0


async def wait_for_sends(
    reading: GroupReading, clock: Clock, partitions: Iterable[TopicPartition] | None
) -> None:
    """Until those made so far have their outcomes. A partition that goes waits only for a time."""
    readers = reading.with_unstored(partitions)
    # Producers finish their batches on this loop.
    answered = asyncio.Event()
    when_done([batch for each in readers for batch in each.unstored.pending()], answered.set)
    while not answered.is_set() or any(map(_goes_with_calls, readers)):
        now_ms = clock.monotonic_ms()
        for unstored in (each.unstored for each in readers if each.hold & Hold.REVOKING):
            unstored.give_up_ms = min(unstored.give_up_ms, now_ms + reading.sends_wait_s * 1000)
        if not any(each.unstored and now_ms < each.unstored.give_up_ms for each in readers):
            return
        if answered.is_set():
            await clock.sleep_ms(_REVIEW_MS)
        else:
            await wait_until_set(answered, _REVIEW_MS)


def _goes_with_calls(reader: PartitionReader) -> bool:
    return bool(reader.unstored.concurrent_calls and reader.hold & Hold.REVOKING)

"""Finds the keys with the most waiting jobs, from the counts of a queue's partitions."""

from __future__ import annotations

from collections import Counter
from functools import partial

from logd_wire.errors import ConfigError

from logd_client._engine.jobs.queue_admin import QueueCalls
from logd_client.queue_values import KeyCount


async def busiest_keys_of(calls: QueueCalls, limit: int) -> list[KeyCount]:
    """Merges the first `limit` of each partition, since a key's jobs are normally all in one."""
    waiting: Counter[bytes] = Counter()
    for answer in await calls.everywhere(partial(calls.describe, keys=limit)):
        if not answer.keys.counted:
            raise ConfigError(
                f"queue {calls.name} does not count its jobs by key",
                hint="that needs one of queue.fair, queue.per_key and queue.rate_per_key",
            )
        waiting.update({each.key: each.waiting for each in answer.keys.busiest})
    ranked = sorted(waiting.items(), key=lambda each: (-each[1], each[0]))
    return [KeyCount(*each) for each in ranked[:limit]]

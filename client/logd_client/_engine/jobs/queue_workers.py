"""Lists the workers of a queue, each once, from the sessions of its partitions."""

from __future__ import annotations

from functools import partial
from typing import Any, Final

from logd_client._engine.jobs.queue_admin import QueueCalls
from logd_client.queue_values import WorkerInfo

#: Of one partition. Further jobs are named by their positions.
_IDS_MAX: Final = 1_000


async def workers_of(calls: QueueCalls) -> list[WorkerInfo]:
    """By name. A worker has the same session number in every partition."""
    by_number: dict[int, list[tuple[int, Any, list[str]]]] = {}
    for partition, sessions in enumerate(await calls.everywhere(partial(_sessions, calls))):
        for session, ids in sessions:
            by_number.setdefault(session.session, []).append((partition, session, ids))
    workers = [
        WorkerInfo(
            name=max(session.worker for _, session, _ in parts),
            session=f"{number:x}",
            connected=any(session.attached for _, session, _ in parts),
            partitions=tuple(partition for partition, _, _ in parts),
            window=sum(session.window for _, session, _ in parts),
            leased=sum(session.leased for _, session, _ in parts),
            jobs=tuple(each for _, _, ids in parts for each in ids),
            positions=tuple(f"{part}-{at}" for part, each, _ in parts for at in each.offsets),
        )
        for number, parts in by_number.items()
    ]
    return sorted(workers, key=lambda each: (each.name, each.session))


async def _sessions(calls: QueueCalls, partition: int) -> list[tuple[Any, list[str]]]:
    """The sessions of one partition, each with the ids of its jobs."""
    answer = await calls.describe(partition, workers=True)
    ids: dict[int, str] = {}
    if answer.leased:
        jobs, _ = await calls.jobs(partition, state="leased", limit=_IDS_MAX)
        ids = {job.offset: job.id for job in jobs}
    return [
        (each, [ids.get(offset) or f"{partition}-{offset}" for offset in each.offsets])
        for each in answer.workers
    ]

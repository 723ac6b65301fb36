"""The page of one job."""

from __future__ import annotations

import asyncio
from typing import Final

from logd_client.aio import StoredJob
from logd_client.queue_values import JobInfo
from logd_wire.errors import SerializationError

from logd.console.queues.flow import tree_around
from logd.console.queues.links import TONES, NamedQueue
from logd.console.web import Response, Visit

#: A history is searched in the log behind its job. In a larger partition a page waits only briefly
#: for that, and not at all if many records follow the job.
SMALL_BYTES: Final = 2**20
NEAR_RECORDS: Final = 10_000
_HISTORY_S: Final = 0.15
_CHILDREN_A_PAGE: Final = 25


async def job(visit: Visit) -> Response:
    queue = NamedQueue(visit)
    found = await queue.job(visit.path["id"])
    traced = await _with_history(visit, queue, found)
    found = traced or found
    children = visit.paged(found.children, _CHILDREN_A_PAGE)
    return visit.page(
        "queues/job.html",
        queue=queue,
        job=found,
        has_history=traced is not None,
        children=children,
        tree=await tree_around(visit.admin, found, tuple(children.items)),
        fraction=_fraction(found),
        tones=TONES,
    )


async def _with_history(visit: Visit, queue: NamedQueue, found: JobInfo) -> StoredJob | None:
    """None if the search is long, and was not asked for."""
    partition = (await visit.admin.describe_topic(queue.name)).partitions[found.partition]
    is_small, is_asked = partition.size_bytes <= SMALL_BYTES, bool(visit.text("history"))
    if not (is_small or is_asked or partition.end_offset - found.offset <= NEAR_RECORDS):
        return None
    # A page does not follow the cluster if that would repeat a long search.
    visit.live = is_small or not is_asked
    reading = queue.admin.get(visit.path["id"], history=True, partition=found.partition)
    is_patient = is_small or is_asked or visit.wants_events
    try:
        return await asyncio.wait_for(reading, None if is_patient else _HISTORY_S)
    except TimeoutError:
        visit.live = False
        return None


def _fraction(found: JobInfo) -> float | None:
    """A progress that is a number is a fraction, or above 1 a percentage."""
    try:
        progress = found.progress
    except SerializationError:
        return None
    if type(progress) not in (int, float) or not 0 <= progress <= 100:
        return None
    return float(progress if type(progress) is float and progress <= 1 else progress / 100)

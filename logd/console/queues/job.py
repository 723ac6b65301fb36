"""The page of one job."""

from __future__ import annotations

from typing import Final

from logd_client.queue_values import JobInfo
from logd_wire.errors import SerializationError

from logd.console.queues.flow import tree_around
from logd.console.queues.links import TONES, NamedQueue
from logd.console.web import Response, Visit

#: A history is read from the log behind its job. Beyond so many records, it is read on request.
HISTORY_RECORDS_MAX: Final = 10_000
_CHILDREN_A_PAGE: Final = 25


async def job(visit: Visit) -> Response:
    queue = NamedQueue(visit)
    found = await queue.job(visit.path["id"])
    partitions = (await visit.admin.describe_topic(queue.name)).partitions
    is_near = partitions[found.partition].end_offset - found.offset <= HISTORY_RECORDS_MAX
    if has_history := is_near or bool(visit.text("history")):
        found = await queue.admin.get(visit.path["id"], history=True, partition=found.partition)
    # A long search is not repeated every few seconds.
    visit.live = is_near or not has_history
    children = visit.paged(found.children, _CHILDREN_A_PAGE)
    return visit.page(
        "queues/job.html",
        queue=queue,
        job=found,
        has_history=has_history,
        children=children,
        tree=await tree_around(visit.admin, found, tuple(children.items)),
        fraction=_fraction(found),
        tones=TONES,
    )


def _fraction(found: JobInfo) -> float | None:
    """A progress that is a number is a fraction, or above 1 a percentage."""
    try:
        progress = found.progress
    except SerializationError:
        return None
    if type(progress) not in (int, float) or not 0 <= progress <= 100:
        return None
    return float(progress if type(progress) is float and progress <= 1 else progress / 100)

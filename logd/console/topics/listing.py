"""The list of topics."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Final

from logd_client import TopicInfo
from logd_wire.errors import UnknownTopicError

from logd.console.sampling import activity
from logd.console.web import PageRequest, Response
from logd.model.queue_config import is_queue
from logd.model.restore_source import RESTORE_SOURCE
from logd.reports.topics import summary_document

#: The figure that each value of `?sort=` puts first.
_ORDERS: Final = {"size": "size_bytes", "records": "records", "rate": "rate"}


async def topics_page(request: PageRequest) -> Response:
    """`/topics`. Only the topics of one page are measured; samples choose them for an order."""
    every = await request.admin.list_topics(
        include_internal=bool(request.text("internal")), brief=True, partitions=False
    )
    seen = await activity(request)
    text, figure = request.text("q").casefold(), _ORDERS.get(request.text("sort"))
    names = [topic.name for topic in every if text in topic.shown_name.casefold()]
    if figure:
        names.sort(key=lambda name: getattr(seen.topics.get(name), figure, 0) or 0, reverse=True)
    paged = request.paged(names)
    readers = Counter(topic for group in seen.groups.values() for topic in group.topics)
    no_readers = 0 if seen.knows("groups") and not request.is_limited else None
    rows = [
        {
            **summary_document(topic),
            "shown_name": topic.shown_name,
            "is_restoring": RESTORE_SOURCE.name in topic.config,
            "is_queue": is_queue(topic.config),
            "rate": figures.rate if (figures := seen.topics.get(topic.name)) else None,
            "groups": readers.get(topic.name, no_readers),
        }
        for topic in await _measured(request, paged.items)
    ]
    if figure:
        rows.sort(key=lambda row: row[figure] or 0, reverse=True)
    return request.page("topics/list.html", paged=paged, rows=rows, seen=seen)


async def _measured(request: PageRequest, names: Sequence[str]) -> list[TopicInfo]:
    try:
        return await request.admin.describe_topics(names, brief=True)
    except UnknownTopicError:
        # One has been deleted since the list.
        left = {
            each.name: each
            for each in await request.admin.list_topics(include_internal=True, brief=True)
        }
        return [left[name] for name in names if name in left]

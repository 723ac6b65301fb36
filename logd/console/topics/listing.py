"""The list of topics."""

from __future__ import annotations

from collections import Counter
from typing import Final

from logd.console.sampling import activity
from logd.console.web import Response, Visit
from logd.model.queue_config import is_queue
from logd.reports.topics import summary_document

#: The figure that each value of `?sort=` puts first.
_ORDERS: Final = {"size": "size_bytes", "records": "records", "rate": "rate"}


async def topics_page(visit: Visit) -> Response:
    """`/topics`."""
    topics = await visit.admin.list_topics(
        include_internal=bool(visit.text("internal")), brief=True
    )
    seen = await activity(visit)
    readers = Counter(topic for group in seen.groups.values() for topic in group.topics)
    text = visit.text("q").casefold()
    rows = [
        {
            **summary_document(topic),
            "shown_name": topic.shown_name,
            "is_queue": is_queue(topic.config),
            "rate": figures.rate if (figures := seen.topics.get(topic.name)) else None,
            "groups": readers[topic.name],
        }
        for topic in topics
        if text in topic.shown_name.casefold()
    ]
    if figure := _ORDERS.get(visit.text("sort")):
        rows.sort(key=lambda row: row[figure] or 0, reverse=True)
    return visit.page("topics/list.html", paged=visit.paged(rows), seen=seen)

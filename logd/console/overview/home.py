"""`/`: what needs attention, and the busiest topics, groups and queues."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from logd_wire.platform.clock import wall_ms
from logd_wire.words import counted

from logd.console.charts import chart, sparkline
from logd.console.sampling import activity
from logd.console.topics.dead_letter_watch import DeadLetterWatch
from logd.console.web import PageRequest, Response
from logd.reports.activity import Activity, QueueFigures, TopicFigures
from logd.reports.attention import findings, first_of_each_kind, without_findings
from logd.reports.history import Series
from logd.reports.nodes import IN_SERVICE

_OF_A_KIND: Final = 3
_ROWS: Final = 5
_LINES: Final = 4


async def home(request: PageRequest) -> Response:
    """The overview. `?attention=all` lists every finding, a page at a time."""
    seen = await activity(request)
    if request.outage is not None and not (seen.unreachable and seen.at_ms):
        raise request.outage
    found = findings(seen, wall_ms())
    found += await request.clients.shared(DeadLetterWatch).findings(seen)
    is_whole = request.text("attention") == "all"
    paged = request.paged(found if is_whole else first_of_each_kind(found, _OF_A_KIND))
    nodes, topics = seen.nodes(), seen.busiest_topics()
    groups, queues = seen.groups_by_lag(), seen.busiest_queues()
    counts = [each.counts for each in queues]
    response = request.page(
        "overview/home.html",
        status=503 if seen.unreachable else 200,
        seen=seen,
        counted=counted,
        findings=paged,
        found=len(found),
        nodes=len(nodes),
        serving=sum(each.state == IN_SERVICE for each in nodes),
        topics=topics[:_ROWS],
        topic_count=len(topics),
        groups=groups[:_ROWS],
        queues=queues[:_ROWS],
        without_findings=without_findings(seen),
        records_rate=seen.total("topics", [each.rate for each in topics]),
        done_rate=seen.total("queues", [each.done for each in queues]),
        lag=seen.total("groups", [each.lag for each in groups]),
        waiting=seen.total("queues", [each.waiting if each else None for each in counts]),
        failed=seen.total("queues", [each.failed if each else None for each in counts]),
        topics_chart=chart("Records per second", _lines(seen, "records", topics), "/s"),
        queues_chart=chart("Jobs done per second", _lines(seen, "done", queues), "/s"),
        sparkline=sparkline,
    )
    if seen.unreachable:
        response.headers["refresh"] = response.headers["retry-after"] = "3"
    return response


def _lines(
    seen: Activity, measure: str, busiest: Sequence[TopicFigures | QueueFigures]
) -> dict[str, Series]:
    """By name, so that a line keeps its colour when two change places."""
    names = sorted(each.name for each in busiest[:_LINES])
    return {name: seen.series(measure, name) for name in names}

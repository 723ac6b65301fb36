"""The live tail of a topic.

It asks for the newest records in rounds and fetches nothing in between. So a tab that stops reading
holds one round, and a topic that is faster than anybody can read costs no more than a slow one.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator
from dataclasses import replace
from typing import Final

from logd.console.topics.reading import Reader
from logd.console.topics.view import RECORDS_PER_PAGE, View, reader_of
from logd.console.web import Response, Update, Visit

#: The pause between two rounds.
PAUSE_S: Final = 0.4
#: A round that searches skips what it has not reached after so long.
_ROUND_S: Final = 0.4


async def tail(visit: Visit) -> Response:
    """`/topics/NAME/tail`: the records behind the cursor, or from now on, as events."""
    view = await View.of(visit)
    cursor = visit.request.headers.get("last-event-id") or visit.text("cursor")
    ends = {each.partition: each.end_offset for each in view.partitions if each.end_offset >= 0}
    # A partition that a cursor does not know is new, and read from its start.
    seen = view.offsets_in(cursor) if cursor else ends
    return visit.events(_updates(visit, view.topic.name, seen))


async def _updates(visit: Visit, topic: str, seen: dict[int, int]) -> AsyncGenerator[Update, None]:
    async with reader_of(visit, topic) as reader:
        while True:
            if update := await _round(visit, reader, seen):
                yield update
            await asyncio.sleep(PAUSE_S)


async def _round(visit: Visit, reader: Reader, seen: dict[int, int]) -> Update | None:
    """The newest records behind `seen`, which it advances to the ends."""
    # Partitions may have been added, or have got a leader.
    view = replace(await View.of(visit), offset="", limit=RECORDS_PER_PAGE)
    grown = [each for each in view.partitions if each.end_offset != seen.get(each.partition, 0)]
    ends = await replace(view, partitions=grown).ends(reader) if grown else {}
    starts = {each.partition: each.start_offset for each in grown}
    scan = view.scan(
        {number: range(max(seen.get(number, 0), starts[number]), ends[number]) for number in ends}
    )
    await scan.run(reader, _ROUND_S)
    records = scan.take()
    skipped = sum(map(len, scan.rest().values()))
    seen.update(ends)
    if not records and not skipped:
        return None
    html = visit.render("topics/news.html", view=view, records=records, skipped=skipped)
    return Update("prepend", "records", html, cursor=view.cursor(seen))

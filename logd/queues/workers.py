"""Who holds what in one partition; proto/logd/v1/queue.proto explains the fields."""

from __future__ import annotations

from itertools import islice
from typing import Final, NamedTuple

from logd.queues.queue import Queue

#: Of one session.
OFFSETS_MAX: Final = 100
#: Different values of `schedules` in one answer.
_RELEASES_MAX: Final = 100


class WorkerDescription(NamedTuple):
    """One session, as an operator sees it."""

    session: int
    worker: str
    attached: bool
    window: int
    leased: int
    offsets: tuple[int, ...]
    schedules: bytes = b""


def workers(queue: Queue) -> list[WorkerDescription]:
    """The sessions that have not ended, each with the jobs that it has held longest."""
    found, shown = [], set[bytes]()
    for each in queue.sessions.by_id.values():
        holder = queue.state.holders.get(each.id)
        held = holder.jobs if holder else {}
        offsets = tuple(islice(held, OFFSETS_MAX))
        it = WorkerDescription(each.id, each.worker, each.attached, each.window, len(held), offsets)
        if each.attached and each.schedules not in shown and len(shown) < _RELEASES_MAX:
            shown.add(each.schedules)
            it = it._replace(schedules=each.schedules)
        found.append(it)
    return found

"""How large a step is in the log, and how a large one is split to fit a record."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

from logd.queues.steps import (
    Admitted,
    Adopted,
    Announced,
    Arrived,
    Cancelled,
    Chained,
    Declared,
    Deduplicated,
    Deferred,
    Detached,
    Discarded,
    Failed,
    Forwarded,
    Forwarding,
    Freed,
    Held,
    Leased,
    Member,
    Moved,
    Moving,
    Noted,
    Notified,
    Progressed,
    Released,
    Removed,
    Replaced,
    Reported,
    Rescheduled,
    Retried,
    Returned,
    Revived,
    Settled,
    Staged,
    Step,
    Ticked,
    Woken,
)


def bytes_of(step: Step) -> int:
    """An upper bound of the encoded size."""
    columns = _COLUMN_BYTES.get(type(step))
    return 64 + columns(step) if columns else 64


def _bytes_of_arrived(step: Arrived) -> int:
    if not any(step[3:]):
        return 0
    members = map(_bytes_of_member, step.members)
    claims = [16 + len(each.id) for each in step.claims]
    texts = sum(map(len, step.ids)) + sum(map(len, step.removals))
    return 10 * sum(map(len, step[3:])) + texts + sum(members) + sum(claims)


def _bytes_of_member(member: Member) -> int:
    texts = sum([3 + len(each) for each in (*member.addresses, *member.labels, member.join)])
    return 32 + 2 * len(member.policies) + 18 * len(member.queues) + (16 + texts) * member.is_open


def _bytes_of_move(step: Moving | Moved | Forwarding) -> int:
    return 10 * len(step.offsets) + sum([28 + 8 * len(to.offsets) for to in step.targets])


#: By the type of a step, the size of its fields of variable length.
_COLUMN_BYTES: Final[dict[type, Callable[[Any], int]]] = {
    **dict.fromkeys(
        (Leased, Cancelled, Rescheduled, Woken),
        lambda step: 10 * len(step.offsets),
    ),
    **dict.fromkeys((Revived, Discarded), lambda step: 20 * len(step.offsets)),
    Arrived: _bytes_of_arrived,
    Adopted: lambda step: _bytes_of_member(step.member),
    Notified: lambda step: 48 * len(step.notices),
    **dict.fromkeys((Held, Released, Detached), lambda step: 20 * len(step.offsets)),
    Moved: _bytes_of_move,
    Moving: _bytes_of_move,
    Forwarding: _bytes_of_move,
    Settled: lambda step: 24 * len(step.offsets) + sum(map(len, step.results)),
    Retried: lambda step: sum([30 + 4 * len(job.error) for job in step.jobs]),
    Failed: lambda step: sum([90 + 4 * (len(job.error) + len(job.traceback)) for job in step.jobs]),
    Progressed: lambda step: sum([20 + len(job.value) for job in step.jobs]),
    Noted: lambda step: sum([30 + len(job.text) for job in step.jobs]),
    Announced: lambda step: len(step.data),
    Declared: lambda step: len(step.name),
    Chained: lambda step: len(step.name),
    Ticked: lambda step: 32 * len(step.ticks) + 10 * len(step.skipped),
    Staged: lambda step: 4 * len(step.policies) + sum(map(len, step.policies)),
    Reported: lambda step: sum([48 + 4 * len(report.error) for report in step.reports]),
    Forwarded: lambda step: 10 * len(step.refused),
    Returned: lambda step: 10 * (len(step.offsets) + len(step.unstarted)),
    Removed: lambda step: 10 * len(step.offsets),
    Deduplicated: lambda step: len(step.id),
    Deferred: lambda step: len(step.id) + bytes_of(step.jobs[0]),
    Admitted: lambda step: 20 * len(step.offsets),
    Replaced: lambda step: len(step.id),
    Freed: lambda step: 4 * len(step.ids) + sum(map(len, step.ids)),
}


def split(step: Step, bytes_max: int) -> list[tuple[Step, int]]:
    """The step, or steps of at most `bytes_max` that do the same; each with its size."""
    size = bytes_of(step)
    if size <= bytes_max or not isinstance(
        step, Settled | Returned | Retried | Failed | Progressed | Reported | Noted
    ):
        return [(step, size)]
    half, parts = len(step[1]) // 2, []
    for some in (slice(half), slice(half, None)):
        values: list[Any] = [each[some] if isinstance(each, tuple) else each for each in step]
        parts += split(type(step)(*values), bytes_max)
    return parts

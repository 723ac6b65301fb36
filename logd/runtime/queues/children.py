"""Reads the outcomes of children from the log: for their parent, and for their reports."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import dropwhile, islice
from typing import Final, NamedTuple

from logd_wire import job_headers
from logd_wire.errors import DataLossError, LogdError
from logd_wire.limits import KIB, MIB

from logd.model.work import JobFailure
from logd.queues import steps
from logd.queues.dependencies import OPEN_POLICIES, Dependency, Family
from logd.queues.flows import POLICIES, Parent
from logd.queues.steps import Outcome
from logd.runtime.queues.delivery import JobReader
from logd.runtime.queues.fields import Fields
from logd.runtime.queues.flows import children_of, texts_of
from logd.runtime.queues.loading import read_turns
from logd.storage import LogView

_PAGE_BYTES: Final = 4 * MIB
#: Of the results and errors in one move.
_ENDINGS_BYTES: Final = 256 * KIB

#: A result or a failure.
Ending = bytes | JobFailure


class JobChild(NamedTuple):
    """What a parent knows of one child; proto/logd/v1/queue.proto explains the fields."""

    queue: str
    partition: int
    id: bytes
    state: str = "pending"
    result: bytes = b""
    reason: str = ""
    error: str = ""
    on_failure: str = ""
    name: bytes = b""
    label: bytes = b""


class Known(NamedTuple):
    """What the state says about one child."""

    place: int
    policy: int
    outcome: Outcome
    report: int


def known_of(parent: Parent, start: int, limit: int) -> list[Known]:
    places = range(len(parent.policies))[start : start + limit]
    return [
        Known(at, parent.policies[at], parent.outcomes[at], parent.reports[at]) for at in places
    ]


def read_children(
    reader: JobReader, view: LogView, parent: int, known: Sequence[Known]
) -> list[JobChild]:
    """The first children, as far as they fit a page; on a reader thread. Raises LogdError."""
    records = reader.read(view, [parent, *(each.report for each in known if each.report)])
    addresses, page, size = children_of(Fields(next(records))), [], 0
    for place, policy, outcome, report in known:
        child = JobChild(*addresses[place])
        if report:
            child = _with_report(child, Fields(next(records)))
        elif outcome is not Outcome.PENDING:
            child = child._replace(reason="discarded", error="it is gone with a deleted queue")
        if outcome is Outcome.DONE:
            child = child._replace(state="done")
        elif outcome is not Outcome.PENDING:
            child = child._replace(state="failed", on_failure=POLICIES[policy])
        page.append(child)
        size += len(child.result) + len(child.error) + len(child.name)
        if size > _PAGE_BYTES:
            break
    return page


def dependencies_of(family: Family, start: int, limit: int) -> list[tuple[bytes, Dependency]]:
    """The children of a parent in an open flow, from the serial `start` on."""
    return list(
        islice(dropwhile(lambda each: each[1].serial < start, family.children.items()), limit)
    )


def read_dependencies(
    reader: JobReader, view: LogView, known: Sequence[tuple[bytes, Dependency]]
) -> list[JobChild]:
    """As `read_children`, for a parent in an open flow."""
    records = reader.read(view, [each.report for _, each in known if each.report])
    page, size = [], 0
    for address, each in known:
        queue, partition, job_id = address.split(b"/", 2)
        child = JobChild(queue.decode(), int(partition), job_id, each.outcome, label=each.label)
        if each.report:
            child = _with_report(child, Fields(next(records)))
        if each.outcome is Outcome.FAILED:
            child = child._replace(
                on_failure="fail" if each.is_fatal else OPEN_POLICIES[each.policy]
            )
        page.append(child)
        size += len(address) + len(each.label) + len(child.result + child.name) + len(child.error)
        if size > _PAGE_BYTES:
            break
    return page


def _with_report(child: JobChild, report: Fields) -> JobChild:
    reason, error = texts_of(report, "reason", "error").values()
    result, name = report.record.value or b"", report.get(job_headers.NAME)
    return child._replace(result=result, reason=reason, error=error, name=name)


def read_endings(view: LogView, turns: Mapping[int, int]) -> dict[int, Ending | None]:
    """How the first jobs have ended, each in the turn at the given offset; None where that is 0.

    It runs on a reader thread, and raises LogdError only for the first job.
    """
    known: dict[int, Ending] = {}
    found: dict[int, Ending | None] = {}
    size = 0
    for offset, turn in turns.items():
        try:
            if turn and offset not in known:
                known |= {at: it for at, it in _endings(view, turn) if turns.get(at) == turn}
            if turn and offset not in known:
                raise DataLossError(f"the turn at offset {turn} does not end the job at {offset}")
        except LogdError:
            if not found:
                raise
            break
        found[offset] = ending = known.get(offset)
        size += len(ending.error if isinstance(ending, JobFailure) else ending or b"")
        if size > _ENDINGS_BYTES:
            break
    return found


def _endings(view: LogView, offset: int) -> Iterator[tuple[int, Ending]]:
    turns = read_turns(view, offset, offset + 1, 1)[0] if offset >= view.start_offset else ()
    for _, turn in turns:
        for step in turn.steps:
            if isinstance(step, steps.Settled):
                yield from zip(step.offsets, step.results or [b""] * len(step.offsets), strict=True)
            elif isinstance(step, steps.Failed):
                yield from ((job.offset, job) for job in step.jobs)

"""The link of a worker to a queue, and the checks of its frames."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

from logd_wire.errors import InvalidRequestError, LogdError

from logd.model import work
from logd.model.access import Operation, Resource
from logd.model.quotas import Measure
from logd.model.removal import KEEP_ALL, RULE_SYNTAX, parse_rule
from logd.model.work import JobNote, WorkRequest
from logd.node.access import Access
from logd.node.broker import Broker
from logd.node.caller import Caller
from logd.node.checks import INT32_MAX, INT64_MAX, check_count, check_range, one_of
from logd.node.services.flows import may_remove
from logd.runtime.queues.link import Link

_PLACEMENTS: Final = tuple(filter(None, work.Placement))


class WorkerLink:
    """A `Link` that checks its frames, and ends when its caller may not read the queue any more."""

    def __init__(
        self, caller: Caller, name: str, link: Link, access: Access, broker: Broker
    ) -> None:
        self._caller = caller
        self._name = name
        self._link = link
        self._access = access
        link.throttle = broker.quotas.rates.throttle(
            caller.principal, caller.client_id, Measure.CONSUME_RATE
        )
        self.next, self.take, self.sent = link.next, link.take, link.sent
        access.watchers[self._check_again] = None

    def listen(self, on_news: Callable[[], None]) -> None:
        self._link.on_news = on_news

    def submit(self, frame: WorkRequest) -> None:
        check_frame(frame)
        self._link.submit(self._allowed(frame))

    async def submit_in_parts(self, frame: WorkRequest) -> None:
        check_frame(frame)
        await self._link.submit_in_parts(self._allowed(frame))

    def _allowed(self, frame: WorkRequest) -> WorkRequest:
        return within_rights(frame, self._access, self._caller, self._name)

    def close(self, *, broken: bool = True) -> None:
        self._access.watchers.pop(self._check_again, None)
        self._link.close(broken=broken)

    def _check_again(self) -> None:
        try:
            self._access.check(self._caller, Operation.READ, Resource.TOPIC, self._name)
        except LogdError as error:
            self._link.fail(error)


def within_rights(frame: WorkRequest, access: Access, caller: Caller, name: str) -> WorkRequest:
    """The frame without the removals that `prepare_removal` would refuse. Its answers count."""
    if not frame.removals or may_remove(access, caller, name):
        return frame
    keeping = (each for each in frame.removals if parse_rule(each.rule) == KEEP_ALL)
    return frame._replace(removals=tuple(keeping))


def check_notes(notes: Sequence[JobNote]) -> None:
    check_count("notes", len(notes), work.ANSWERS_MAX)
    for note in notes:
        check_range("the size of a note", len(note.text), 0, work.NOTE_BYTES_MAX)
        if note.placement:
            one_of("placement", note.placement, _PLACEMENTS)


def check_frame(frame: WorkRequest) -> None:
    if frame.notes:
        check_notes(frame.notes)
    check_range("sequence", frame.sequence, 1, INT64_MAX)
    check_range("window", frame.window, 0, INT32_MAX)
    check_range("pull", frame.pull, 0, work.LEASES_MAX)
    answers = len(frame.settled) + len(frame.retried) + len(frame.failed)
    check_count("answers", max(answers, len(frame.progress)), work.ANSWERS_MAX)
    if frame.results:
        if len(frame.results) != len(frame.settled):
            raise InvalidRequestError(
                f"{len(frame.results)} results for {len(frame.settled)} settled jobs",
                hint="send none, or one for each",
            )
        check_range("the size of a result", max(map(len, frame.results)), 0, work.RESULT_BYTES_MAX)
    if frame.started_ms and len(frame.started_ms) != len(frame.settled):
        raise InvalidRequestError(
            f"{len(frame.started_ms)} times for {len(frame.settled)} settled jobs",
            hint="send none, or one for each",
        )
    if frame.removals:
        check_count("removals", len(frame.removals), work.ANSWERS_MAX)
        if not all(parse_rule(each.rule) for each in frame.removals):
            raise InvalidRequestError("a rule of removal is malformed", hint=f"use {RULE_SYNTAX}")
    for report in frame.progress:
        check_range("the size of a progress", len(report.value), 0, work.PROGRESS_BYTES_MAX)

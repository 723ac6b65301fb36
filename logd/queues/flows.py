"""The parents and children among the jobs of a partition, and when a parent's hold ends.

    the child is         fail     ignore   continue   wait
    done                 ended    ended    ended      ended
    failed               fails    ended    starts     awaited
    discarded            fails    ended    starts     ended
    gone                 fails    ended    starts     fails

A held parent starts when all its children have ended, unless one makes it start or fail before.
"""

from __future__ import annotations

from array import array
from collections import Counter
from collections.abc import Iterable, Sequence
from copy import copy
from dataclasses import dataclass, field
from typing import Final

from logd.model.ids import ID_BYTES
from logd.queues.containers.offset_rows import offset_numbers
from logd.queues.containers.offsets import OffsetSet
from logd.queues.steps import Member, Outcome, Report

#: By the byte that stands for each in `policies`.
POLICIES: Final = {ord(name[0]): name for name in ("fail", "ignore", "continue", "wait")}
_FAIL, _IGNORE, _CONTINUE, _WAIT = POLICIES
_FAILURES: Final = (Outcome.FAILED, Outcome.GONE, Outcome.DISCARDED)
#: Stands for a queue whose deletion the parent has taken into account.
_DELETED: Final = bytes(ID_BYTES)


def _is_awaited(policy: int, outcome: Outcome) -> bool:
    if outcome not in _FAILURES:
        return outcome is Outcome.PENDING
    return policy == _FAIL or (policy == _WAIT and outcome is not Outcome.DISCARDED)


def _is_fatal(policy: int, outcome: Outcome) -> bool:
    return outcome in _FAILURES if policy == _FAIL else (policy, outcome) == (_WAIT, Outcome.GONE)


@dataclass(slots=True)
class Parent:
    """A job with children. Each of its columns has one value for each child."""

    flow: int
    policies: bytes
    #: The position in `queues` of each child's queue.
    places: bytes
    #: Topic ids. The last is that of the flow's root, which sends the children on.
    queues: list[bytes]
    outcomes: list[Outcome]
    #: The offset of each child's report; 0: none.
    reports: array[int]
    #: As in `Arrived`. They count from the end of the first hold.
    delay_ms: int = 0
    life_ms: int = 0
    awaited: int = field(init=False)
    #: A snapshot has this object, so it must not change.
    is_shared: bool = field(default=False, compare=False)

    def __post_init__(self) -> None:
        self.awaited = sum(map(_is_awaited, self.policies, self.outcomes))

    @classmethod
    def of(cls, member: Member, delay_ms: int, life_ms: int) -> Parent:
        size = len(member.policies)
        columns = [Outcome.PENDING] * size, array("q", [0]) * size
        queues = list(member.queues)
        return cls(member.flow, member.policies, member.places, queues, *columns, delay_ms, life_ms)


class Flows:
    """The jobs of one partition that are parents or children."""

    def __init__(self) -> None:
        #: In any state. A parent keeps its reports until it is gone.
        self.parents: dict[int, Parent] = {}
        self.held = OffsetSet()
        #: The held parents that are to fail, each with its error.
        self.failing: dict[int, bytes] = {}
        #: The flow of each child that is not done.
        self.children = offset_numbers()
        #: How often parents name each queue.
        self.queues: Counter[bytes] = Counter()

    def snapshot(self) -> dict[int, Parent]:
        """The parents as they are. Each is copied only before its next change."""
        for parent in self.parents.values():
            parent.is_shared = True
        return self.parents.copy()

    def _changeable(self, offset: int) -> Parent:
        parent = self.parents[offset]
        if parent.is_shared:
            parent = self.parents[offset] = copy(parent)
            parent.outcomes, parent.reports = parent.outcomes[:], parent.reports[:]
            parent.is_shared = False
        return parent

    def add_parent(self, offset: int, parent: Parent) -> None:
        self.parents[offset] = parent
        self.queues.update(each for each in parent.queues if each != _DELETED)

    def release(self, offsets: Iterable[int]) -> list[int]:
        """End the hold of those of the jobs that are held, and return them."""
        found = [offset for offset in offsets if offset in self.held]
        self.held.remove(sorted(found))
        for offset in found:
            self.failing.pop(offset, None)
        return found

    def take(self, report: Report) -> bool:
        """Whether the parent may start because of this report."""
        offset, place, outcome = report.parent, report.place, report.outcome
        parent = self._changeable(offset)
        policy, before = parent.policies[place], parent.outcomes[place]
        if before is Outcome.DONE:
            return False
        if outcome is Outcome.DISCARDED and before is not Outcome.PENDING:
            # The report with its error stays.
            outcome = Outcome.GONE
        elif report.offset:
            parent.reports[place] = report.offset
        parent.outcomes[place] = outcome
        parent.awaited += _is_awaited(policy, outcome) - _is_awaited(policy, before)
        if offset not in self.held or offset in self.failing:
            return False
        if _is_fatal(policy, outcome):
            self.failing[offset] = report.error.encode()
            return False
        return not parent.awaited or (policy == _CONTINUE and outcome in _FAILURES)

    def give_up(self, queue_id: bytes) -> list[Report]:
        """Forget a deleted queue. Returns reports in place of those that cannot come any more."""
        reports = []
        self.queues.pop(queue_id, None)
        for offset, parent in self.parents.items():
            if queue_id not in parent.queues:
                continue
            for place, outcome in enumerate(parent.outcomes):
                is_there = parent.queues[parent.places[place]] == queue_id
                may_be_unsent = outcome is Outcome.PENDING and parent.queues[-1] == queue_id
                if may_be_unsent or (is_there and outcome in (Outcome.PENDING, Outcome.FAILED)):
                    error = f"the child at index {place} is gone with a deleted queue"
                    reports.append(Report(0, offset, place, Outcome.GONE, error))
            queues = [_DELETED if each == queue_id else each for each in parent.queues]
            self._changeable(offset).queues = queues
        return reports

    def hold_again(self, offset: int) -> bool:
        """A job is retried. Returns whether it is held: failed children may be retried too."""
        if offset not in self.parents:
            return False
        parent = self._changeable(offset)
        parent.delay_ms = parent.life_ms = 0
        children = list(zip(parent.policies, parent.outcomes, strict=True))
        if not parent.awaited or any((_CONTINUE, each) in children for each in _FAILURES):
            return False
        self.held.update([offset])
        for place, (policy, outcome) in enumerate(children):
            if outcome is not Outcome.FAILED and _is_fatal(policy, outcome):
                self.failing[offset] = b"the child at index %d is gone" % place
        return True

    def forget(self, offsets: Sequence[int]) -> list[int]:
        """These jobs are gone. Returns the children among them that were not done."""
        for parent in filter(None, (self.parents.pop(offset, None) for offset in offsets)):
            for queue_id in parent.queues:
                self.queues[queue_id] -= 1
                if self.queues[queue_id] <= 0:
                    del self.queues[queue_id]
        children = [offset for offset in offsets if offset in self.children]
        self.children.discard(children)
        return children

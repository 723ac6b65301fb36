"""Open flows: parents that take children at any time, and children that can change their parent.

A parent knows each child by its address, and a child has one tie to its parent. What a report does
to a child that is pending, and to its parent:

    the child is    fail            ignore    continue        remove     wait
    done            done            done      done            done       done
    failed          failed, dooms   failed    failed, starts  forgotten  pending
    gone            failed, dooms   failed    failed, starts  forgotten  forgotten
    discarded       forgotten       forgotten forgotten       forgotten  forgotten

A child that is retried is pending again. A held parent starts when no child is pending. A report
that dooms a parent starts it too, also from a delay, and its worker fails it.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field
from enum import IntEnum
from typing import Final, NamedTuple

from logd.queues.steps import Member, Notice, Outcome

#: By the byte that stands for each in `Member.policies`.
OPEN_POLICIES: Final = {
    ord(name[0]): name for name in ("fail", "ignore", "continue", "wait", "remove")
}
_FAIL, _IGNORE, _CONTINUE, _WAIT, _REMOVE = OPEN_POLICIES
#: Of one parent. A replay depends on it, so another value needs another step.
CHILDREN_MAX: Final = 100_000


class Dependency(NamedTuple):
    """What a parent knows of one child."""

    #: Grows with each child of the parent, from 1.
    serial: int
    #: The list of children that has named it last, and its place there. Reports name both.
    listing: int
    place: int
    policy: int
    #: Pending, done or failed.
    outcome: Outcome
    #: The offset of the report with its result or error; 0: none.
    report: int
    queue_id: bytes
    #: Its producer's name for its queue.
    label: bytes
    #: From a list that has named it after a fatal failure, for its next run; 0: none.
    next_policy: int = 0

    @property
    def is_fatal(self) -> bool:
        return self.outcome is Outcome.FAILED and self.policy in (_FAIL, _WAIT)


@dataclass(slots=True)
class Family:
    """The children of one parent."""

    #: By `QUEUE/PARTITION/ID`, in the order of their serials.
    children: dict[bytes, Dependency] = field(default_factory=dict)
    pending: int = 0
    fatal: int = 0


class Tie(NamedTuple):
    """Where a child reports."""

    #: The record whose headers name the parent: the child's own, or the one that has joined it.
    #: `DETACHED`: it has no parent any more.
    source: int
    flow: int = 0
    #: Its parent has been told that it is done, so its removal is no news.
    is_done: bool = False
    #: The `logd-join` of a record that has joined it, or `NO_PARENT`.
    note: bytes = b""


DETACHED: Final = -1
NO_PARENT: Final = b"-"


class Terms(NamedTuple):
    """As in `Arrived`. They count from the end of the parent's first hold."""

    delay_ms: int = 0
    life_ms: int = 0


class Start(IntEnum):
    """What follows the end of a parent's hold. Checkpoints store these numbers."""

    AT_ONCE = 0
    #: As `AFTER_DELAY`, but a delay that has already begun ends.
    DOOMED = 1
    AFTER_DELAY = 2


class Dependencies:
    """The jobs of one partition that are parents or children in open flows."""

    def __init__(self) -> None:
        self.families: dict[int, Family] = {}
        self.ties: dict[int, Tie] = {}
        self.terms: dict[int, Terms] = {}
        #: For each parent that is to fail, the label and the id of the child that has failed.
        self.doomed: dict[int, bytes] = {}
        #: The parents whose hold or delay is to end. `Released` counts them, so a replay
        #: depends on which are here, and on their order.
        self.starting: dict[int, Start] = {}
        #: Parent and address of each child, by its listing and place.
        self.slots: dict[tuple[int, int], tuple[int, bytes]] = {}
        #: How many pending children each queue has.
        self.queues: Counter[bytes] = Counter()

    def __bool__(self) -> bool:
        return bool(self.families or self.ties)

    def put(self, parent: int, address: bytes, child: Dependency) -> None:
        family = self.families.setdefault(parent, Family())
        if before := family.children.get(address):
            self._count(family, before, -1)
            del self.slots[before.listing, before.place]
        family.children[address] = child
        self.slots[child.listing, child.place] = parent, address
        self._count(family, child, 1)

    def _remove(self, family: Family, address: bytes) -> None:
        child = family.children.pop(address)
        del self.slots[child.listing, child.place]
        self._count(family, child, -1)

    def _count(self, family: Family, child: Dependency, change: int) -> None:
        family.fatal += change * child.is_fatal
        if child.outcome is Outcome.PENDING:
            family.pending += change
            self.queues[child.queue_id] += change
            if not self.queues[child.queue_id]:
                del self.queues[child.queue_id]

    def adopt(self, parent: int, member: Member) -> bool:
        """Give a job the children that a record lists, unless they would be too many.

        A child that the parent has already is awaited again, unless its failure was fatal.
        """
        known = family.children if (family := self.families.get(parent)) else {}
        if len(known) + sum(each not in known for each in member.addresses) > CHILDREN_MAX:
            return False
        serial = next(reversed(known.values())).serial if known else 0
        for place, address in enumerate(member.addresses):
            queue, slot = member.places[place], (member.flow + member.name, place)
            if slot in self.slots:
                # After a restore, a record may be sent again.
                continue
            serial += 1
            policy, queue_id = member.policies[place], member.queues[queue]
            label = member.labels[queue]
            child = Dependency(serial, *slot, policy, Outcome.PENDING, 0, queue_id, label)
            if before := known.get(address):
                child = child._replace(serial=before.serial)
                if before.is_fatal:
                    child = before._replace(listing=child.listing, place=place, next_policy=policy)
            self.put(parent, address, child)
        return True

    def take(self, notice: Notice) -> None:
        parent, address = self.slots.get((notice.listing, notice.place), (-1, b""))
        if parent < 0:
            # An earlier report of the same step has removed the child.
            return
        family = self.families[parent]
        child, outcome = family.children[address], notice.outcome
        if outcome is not Outcome.DISCARDED:
            # The report of a retry may have been replaced by that of the next end.
            policy = child.next_policy or child.policy
            child = child._replace(outcome=Outcome.PENDING, report=0, policy=policy, next_policy=0)
            self.put(parent, address, child)
        if child.outcome is Outcome.PENDING and outcome is not Outcome.PENDING:
            self._end(parent, address, notice)

    def _end(self, parent: int, address: bytes, notice: Notice) -> None:
        family = self.families[parent]
        child, outcome = family.children[address], notice.outcome
        is_awaited = child.policy == _WAIT and not notice.is_refused
        if outcome is Outcome.DONE:
            self.put(parent, address, child._replace(outcome=outcome, report=notice.offset))
        elif outcome is Outcome.FAILED and is_awaited:
            return
        elif outcome is Outcome.DISCARDED or child.policy == _REMOVE or is_awaited:
            self._remove(family, address)
        else:
            child = child._replace(outcome=Outcome.FAILED, report=notice.offset)
            self.put(parent, address, child)
            if child.is_fatal:
                self.doomed[parent] = child.label + b":" + address.split(b"/", 2)[2]
                self.starting[parent] = Start.DOOMED
            elif child.policy == _CONTINUE and self.starting.get(parent) is not Start.DOOMED:
                self.starting[parent] = Start.AFTER_DELAY
        if not family.pending:
            start = Start.AT_ONCE if outcome is Outcome.DISCARDED else Start.AFTER_DELAY
            self.starting.setdefault(parent, start)

    def give_up(self, queue_id: bytes) -> None:
        """Forget the pending children in a deleted queue."""
        for family in self.families.values() if queue_id in self.queues else ():
            for child in list(family.children.values()):
                if child.queue_id == queue_id and child.outcome is Outcome.PENDING:
                    self.take(Notice(0, child.listing, child.place, Outcome.DISCARDED))

    def obstacle(self, parent: int) -> str:
        """Why a job cannot be done: `pending` or `failed` children. Empty if it can."""
        family = self.families.get(parent)
        return "" if not family else "pending" if family.pending else "failed" * bool(family.fatal)

    def why_not_held(self, parent: int, address: bytes) -> str:
        """Why a job cannot wait for this child, or for any if that is empty. Empty if it can."""
        family = self.families.get(parent) or Family()
        child = family.children.get(address)
        is_awaited = child and child.outcome is Outcome.PENDING if address else family.pending
        return "failed" if family.fatal else "" if is_awaited else "ended"

    def forget(self, offsets: Iterable[int]) -> list[tuple[int, Tie]]:
        """These jobs are gone. Returns the children among them whose parents are to be told."""
        news = []
        for offset in offsets:
            if family := self.families.pop(offset, None):
                children, pending = family.children.values(), Outcome.PENDING
                for child in children:
                    del self.slots[child.listing, child.place]
                self.queues -= Counter(it.queue_id for it in children if it.outcome is pending)
                for by_offset in (self.terms, self.doomed, self.starting):
                    by_offset.pop(offset, None)
            tie = self.ties.pop(offset, None)
            if tie and tie.source != DETACHED and not tie.is_done:
                news.append((offset, tie))
        return news

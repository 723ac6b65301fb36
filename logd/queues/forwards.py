"""What a partition owes to queues: the jobs of ticks, the children of flows, and their reports.

    owed -> Forwarding: in the move of its kind -> Forwarded

An entry has the offset of the record from which the forwarded one is made. It does not depend on a
job or a schedule at that offset, which may change or go meanwhile.
"""

from __future__ import annotations

from collections import OrderedDict
from typing import Final, NamedTuple

from logd.queues.steps import Forwarded, Forwarding, Kind

#: The reasons why a child does not exist.
DISCARDED: Final = b"discarded"
DUPLICATE: Final = b"duplicate"
REFUSED: Final = b"refused"
#: In place of such a reason: the child of an open flow is to run again.
RETRIED: Final = b"retried"


class PendingForward(NamedTuple):
    """A record that is yet to be forwarded: what is needed to make it, beside its source."""

    #: Of a report: the offset of the turn with the result or error, as in `Ending`; 0: none.
    turn: int = 0
    #: Of a tick: its time. Of a staged child, and of its refusal: the offset of the flow's root.
    number: int = 0
    #: Of a staged child: the policies of its own children. Of a report: why the child is gone.
    text: bytes = b""
    #: Of a report in an open flow: the record that names the parent; 0: the entry's own.
    source: int = 0


class Move(NamedTuple):
    """A move that is under way."""

    step: Forwarding
    entries: dict[int, PendingForward]


class Forwards:
    """The owed entries of each kind, oldest first, and the move of each kind."""

    def __init__(self) -> None:
        #: Only kinds that have entries.
        self.owed: dict[Kind, OrderedDict[int, PendingForward]] = {}
        self.moves: dict[Kind, Move] = {}
        #: By the number of a turn that is not written yet: the reports that point to it.
        self._unplaced: dict[int, list[int]] = {}

    def __bool__(self) -> bool:
        return bool(self.owed or self.moves)

    def add(self, kind: Kind, offset: int, entry: PendingForward) -> None:
        """It replaces an entry of that offset which is not in a move."""
        self.owed.setdefault(kind, OrderedDict())[offset] = entry
        if entry.turn < 0:
            self._unplaced.setdefault(-entry.turn, []).append(offset)

    def report_gone(self, offset: int, source: int = 0) -> None:
        """A report that is still owed keeps its error."""
        before = self.owed.get(Kind.REPORT, OrderedDict()).get(offset, PendingForward())
        self.add(Kind.REPORT, offset, before._replace(text=DISCARDED, source=source))

    def has_report(self, offset: int) -> bool:
        return self.owes(Kind.REPORT, offset)

    def offsets(self, kind: Kind) -> list[int]:
        move = self.moves.get(kind)
        return [*(move.entries if move else ()), *self.owed.get(kind, ())]

    def owes(self, kind: Kind, offset: int) -> bool:
        move = self.moves.get(kind)
        return offset in self.owed.get(kind, ()) or bool(move and offset in move.entries)

    def placed(self, number: int, turn: int) -> None:
        """The turn with this number lies at the offset `turn`."""
        for offset in self._unplaced.pop(number, ()):
            # The report of a retry may have replaced it, and be in a move.
            reports = self.owed.get(Kind.REPORT, OrderedDict())
            if offset in reports and reports[offset].turn == -number:
                reports[offset] = reports[offset]._replace(turn=turn)

    def begin(self, step: Forwarding) -> None:
        """Its reports point to turns that are placed."""
        if step.kind in self.moves:
            raise ValueError("a move is under way")
        owed = self.owed[step.kind]
        self.moves[step.kind] = Move(step, {offset: owed.pop(offset) for offset in step.offsets})
        if not owed:
            del self.owed[step.kind]

    def end(self, step: Forwarded) -> None:
        entries = self.moves.pop(step.kind).entries
        for offset in step.refused if step.kind is Kind.CHILD else ():
            self.add(
                Kind.REPORT, offset, PendingForward(number=entries[offset].number, text=REFUSED)
            )

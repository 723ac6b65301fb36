"""What an import changes, keeps and omits, and the making of those changes."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection
from concurrent.futures import ThreadPoolExecutor
from itertools import groupby
from typing import Final, Literal, NamedTuple

from logd_wire.errors import LogdError

from logd.definitions.document import Entry
from logd.model.policies import Policy

Action = Literal["create", "update"]

#: The entries of these lists do not depend on each other.
_INDEPENDENT: Final = ("exchanges", "queues", "bindings")
_AT_ONCE: Final = 8


class Change(NamedTuple):
    entry: Entry
    action: Action
    make: Callable[[], object]


class Plan:
    """The result of comparing a file with a cluster."""

    def __init__(self) -> None:
        self.changes: list[Change] = []
        #: Those among the changes that may delete messages, since their virtual host has queues.
        self.limiting: list[Policy] = []
        #: By section.
        self.unchanged: Counter[str] = Counter()
        #: Each entry that is not carried over in full, with the reason.
        self.omitted: list[tuple[str, str]] = []
        #: The omissions for which a strict import refuses the file.
        self.unsupported: list[Entry | str] = []
        self._omitted_at: set[tuple[str, int]] = set()

    def add(self, entry: Entry, action: Action, make: Callable[[], object]) -> None:
        self.changes.append(Change(entry, action, make))

    def keep(self, entry: Entry) -> None:
        self.unchanged[entry.section] += 1

    def omit(self, entry: Entry | str, reason: str, *, fails_strict: bool = True) -> None:
        self.omitted.append((str(entry), reason))
        if fails_strict:
            self.unsupported.append(entry)
        if isinstance(entry, Entry):
            self._omitted_at.add((entry.section, entry.index))

    def is_omitted(self, entry: Entry) -> bool:
        return (entry.section, entry.index) in self._omitted_at

    def omit_other_fields(self, entry: Entry, known: Collection[str]) -> None:
        for key in entry.fields:
            if key not in known:
                self.omit(entry, f"the field {key[:64]!r} is unknown")

    def apply(self, show: Callable[[str], None]) -> None:
        """Make the changes in their order. `show` takes a line of progress."""
        for section, group in groupby(self.changes, lambda change: change.entry.section):
            changes = list(group)
            pool = ThreadPoolExecutor(_AT_ONCE if section in _INDEPENDENT else 1)
            try:
                for done, _ in enumerate(pool.map(_make, changes), 1):
                    show(f"{section}: {done:,} of {len(changes):,}")
            finally:
                pool.shutdown(wait=False, cancel_futures=True)


def check_room(entry: Entry, count: int, most: int) -> None:
    """Refuse the entry with which the cluster would have too many of its kind."""
    if count > most:
        raise entry.error(f"the cluster would exceed its limit of {most:,} {entry.section}")


def _make(change: Change) -> None:
    try:
        change.make()
    except LogdError as error:
        error.message = f"{change.entry}: {error.message}"
        raise

"""What every machine whose state is a log has in common."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Generic, Protocol, TypeVar

Record = TypeVar("Record")
Record_co = TypeVar("Record_co", covariant=True)
Reply_co = TypeVar("Reply_co", covariant=True)


class InconsistentLogError(Exception):
    """A record contradicts those before it: the log is not what this version wrote."""


@dataclass(frozen=True, slots=True)
class Decision(Generic[Record_co, Reply_co]):
    """`records` go to the log in this order and are replayed at once; `reply` may be given when
    they and all records before them are committed.

    Without records the reply describes what is already so, or on its way.
    """

    records: tuple[Record_co, ...]
    reply: Reply_co


class LoggedMachine(Protocol[Record]):
    """State that only `replay` changes. Handlers return a `Decision` and may set timers."""

    def replay(self, record: Record, /) -> None:
        """Take in a record; raises InconsistentLogError."""
        ...

    def loaded(self, now_ms: int, /) -> None:
        """The log is replayed to its end, and timers start; raises InconsistentLogError."""
        ...

    def next_deadline_ms(self) -> int | None:
        """The monotonic time at which `tick` is due; None: no timer runs."""
        ...

    def tick(self, now_ms: int, wall_ms: int, trusted_since_ms: int, /) -> Decision[Record, None]:
        """Decide what is due. The wall clock has not jumped since `trusted_since_ms`."""
        ...

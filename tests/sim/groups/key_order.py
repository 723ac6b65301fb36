"""Checks the handler calls of one member of `run(concurrency=...)`, as they start and end."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from enum import Enum, auto

from logd.model.ids import TopicPartitionId


class Outcome(Enum):
    """What a call means for the next call with its key."""

    #: The same record has to come again.
    UNFINISHED = auto()
    #: The error policy may pass over it. It comes again if the member's session was in doubt.
    GIVEN_UP = auto()
    #: Only a later record may come.
    FINISHED = auto()


@dataclass(slots=True, eq=False)
class Sweep:
    """One pass over a partition. An assignment and a seek each begin another."""

    partition: TopicPartitionId
    first_unfinished: int
    finished: set[int] = field(default_factory=set)
    last_calls: dict[bytes, Call] = field(default_factory=dict)

    def finish(self, offsets: Iterable[int]) -> None:
        self.finished.update(offsets)
        while self.first_unfinished in self.finished:
            self.first_unfinished += 1

    def reopen(self, offset: int) -> None:
        """A record that is handled again holds up commits again."""
        self.finished.discard(offset)
        self.first_unfinished = min(self.first_unfinished, offset)


@dataclass(slots=True, eq=False)
class Call:
    """One call of the handler."""

    sweep: Sweep
    key: bytes | None
    offset: int
    outcome: Outcome = Outcome.UNFINISHED

    def __str__(self) -> str:
        return f"{self.key!r} at {self.offset} of {self.sweep.partition}"

    def may_precede(self, offset: int) -> bool:
        if offset == self.offset:
            return self.outcome is not Outcome.FINISHED
        return offset > self.offset and self.outcome is not Outcome.UNFINISHED


class KeyOrder:
    """The checker of one member. Order holds within a sweep, and exclusion across sweeps too."""

    def __init__(
        self, concurrency: int, complain: Callable[[str], None], sometimes: Callable[[str], None]
    ) -> None:
        self.concurrency = concurrency
        self.running: list[Call] = []
        self._complain = complain
        self._sometimes = sometimes

    def start(self, call: Call) -> None:
        sweep = call.sweep
        sweep.reopen(call.offset)
        for other in self.running:
            if other.sweep.partition != sweep.partition:
                continue
            if other.sweep is not sweep:
                self._sometimes("call beside one from before a seek or loss")
            if call.key is not None and other.key == call.key:
                self._complain(f"key-twice-at-once: {call}, beside {other.offset}")
        self.running.append(call)
        if len(self.running) == self.concurrency:
            self._sometimes("concurrency used up")
        if len(self.running) > self.concurrency:
            self._complain(f"too-many-calls: {len(self.running)} of {self.concurrency}")
        if call.key is None:
            return
        last = sweep.last_calls.get(call.key)
        sweep.last_calls[call.key] = call
        if last is not None and not last.may_precede(call.offset):
            self._complain(f"key-out-of-order: {call}, after {last.offset} {last.outcome.name}")
        if last is not None and last.offset == call.offset:
            self._sometimes("record retried")

    def end(self, call: Call) -> None:
        self.running.remove(call)
        if call.outcome is Outcome.UNFINISHED:
            return
        sweep = call.sweep
        if call.offset > sweep.first_unfinished:
            self._sometimes("record finished before an earlier one")
        sweep.finish([call.offset])

    def check_committable(self, sweep: Sweep, offset: int) -> None:
        """The group's log cannot show this for a record that an earlier sweep has finished."""
        if offset > sweep.first_unfinished:
            self._complain(
                f"committable-past-unfinished: {offset} of {sweep.partition}, "
                f"open: {sweep.first_unfinished}"
            )

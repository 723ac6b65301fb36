"""What the parts of one simulation of transactions share, and what is noted for the checker."""

from __future__ import annotations

import math
from dataclasses import dataclass, field
from typing import NamedTuple

from logd.testing.rng import SimRng
from tests.sim.world import World

#: Kept whole. Every transaction of a writer has a record here, so this topic tells its outcome.
LIST = "list"
#: What the group has made of `LIST`.
COPIES = "copies"
KEYED = "keyed"
TRIMMED = "trimmed"
#: Deleted and created again.
SCRATCH = "scratch"
#: Has one replica, and so no leader while that node is down.
SINGLE = "single"
PARTITIONS = {LIST: 3, COPIES: 1, KEYED: 1, TRIMMED: 1, SCRATCH: 1, SINGLE: 3}
GROUP = "copiers"

#: A topic's name and a partition's number.
Place = tuple[str, int]


class Write(NamedTuple):
    """One record. Its value is unique, and begins with the name of its transaction."""

    place: Place
    key: bytes | None
    value: bytes


@dataclass(slots=True, eq=False)
class Attempt:
    """One transaction as its writer knows it. Times are virtual seconds."""

    name: str
    transactional_id: str
    began_s: float
    writes: list[Write]
    #: Producer id and epoch, in protocol V2.
    identity: tuple[int, int] | None = None
    #: When the writer asked for the commit; None: it never did.
    asked_s: float | None = None
    #: Every answer about its outcome; True: committed.
    told: list[bool] = field(default_factory=list)
    #: When the first of them came.
    told_s: float = math.inf
    #: By value, where an acknowledgement said so.
    offsets: dict[bytes, int] = field(default_factory=dict)
    #: What it commits for the group that has the name of its transactional id.
    group_offset: int | None = None


class Read(NamedTuple):
    """A record that a `read_committed` consumer has returned."""

    at_s: float
    place: Place
    offset: int
    value: bytes


@dataclass(slots=True)
class Notes:
    """The history of one seed."""

    #: By name, in the order of their beginnings.
    attempts: dict[str, Attempt] = field(default_factory=dict)
    reads: list[Read] = field(default_factory=list)
    #: When a new producer asked, its transactional id, and the identity and outcome it was told.
    lasts: list[tuple[float, str, tuple[int, int] | None, bool]] = field(default_factory=list)
    #: When a writer asked for its group's stable offset, its transactional id, and the answer.
    fetched: list[tuple[float, str, int | None]] = field(default_factory=list)
    #: Partition, high watermark and stable end, as some replica had them.
    stable_ends: dict[tuple[Place, int, int], None] = field(default_factory=dict)


@dataclass(slots=True)
class TransactionWorld(World):
    """A world with transactions in it."""

    timeout_ms: int = 1_000
    #: The mean pause between the transactions of a writer.
    pause_ms: float = 50.0
    #: How often a writer stands still for about its timeout, at each step.
    dawdle_chance: float = 0.0
    #: Where transactions write beside `LIST`.
    others: tuple[str, ...] = ()
    notes: Notes = field(default_factory=Notes)

    def attempt(self, transactional_id: str, rng: SimRng) -> Attempt:
        """Draw the records of a transaction that has just begun."""
        name = f"{transactional_id}-{len(self.notes.attempts)}"
        topics = [LIST, *(rng.choice((LIST, *self.others)) for _ in range(rng.randint(0, 3)))]
        rng.shuffle(topics)
        writes = [
            Write(
                (topic, rng.randrange(PARTITIONS[topic])),
                f"{transactional_id}/{rng.randrange(3)}".encode() if topic == KEYED else None,
                f"{name}/{index}/".encode().ljust(rng.choice((20, 300)), b"."),
            )
            for index, topic in enumerate(topics)
        ]
        self.trace(f"{name} begins: {[each.place for each in writes]}")
        made = self.notes.attempts[name] = Attempt(name, transactional_id, self.loop.time(), writes)
        return made

    def tell(self, attempt: Attempt, *, committed: bool) -> None:
        self.trace(f"{attempt.name} is told: {'committed' if committed else 'aborted'}")
        self.sometimes("committed" if committed else "aborted")
        attempt.told.append(committed)
        attempt.told_s = min(attempt.told_s, self.loop.time())

    async def pause(self, rng: SimRng, mean_ms: float) -> None:
        """Often none, so that the next step meets what the last one has left under way."""
        if rng.chance(0.6):
            await self.client_clock.sleep_ms(rng.exponential(mean_ms, 10 * mean_ms))

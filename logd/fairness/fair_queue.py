"""The order in which waiting connections are served.

Virtual time is the loop time that each busy client has had. A waiting connection has a tag: the
virtual time at which the others have caught up with it. The lowest tag is served next, and virtual
time moves to that tag.
"""

from __future__ import annotations

import math
from collections import OrderedDict
from collections.abc import Iterator
from heapq import heapify, heappop, heappush
from typing import Final, Generic, TypeVar

#: The time that one turn of the loop gives to connections.
TURN_NS: Final = 1_000_000
#: What a connection that is new, or has used less than its share, may use before it has to wait.
CREDIT_NS: Final = 1_000_000
#: After so many turns, a connection is served whatever it owes.
OVERDUE_TURNS: Final = 100
#: The distance between the tags of one client's connections that have credit. Without it, a client
#: that keeps opening connections would stop virtual time, and all others would run out of credit.
_SPACING_NS: Final = 100_000


class Account:
    """What one connection has used of the loop."""

    __slots__ = ("client", "even_at", "owed_ns", "times_slowed")

    def __init__(self, client: str) -> None:
        #: Connections with the same value have one share together.
        self.client = client
        #: The cost since the connection last joined the queue, or was served without waiting.
        self.owed_ns = 0
        #: The virtual time at which it has neither debt nor credit.
        self.even_at: float = -math.inf
        #: How often it has joined the queue in debt, beside other connections.
        self.times_slowed = 0


class _Client:
    """The counts of one client's waiting connections."""

    __slots__ = ("name", "waiting", "with_credit")

    def __init__(self, name: str) -> None:
        self.name = name
        self.waiting = self.with_credit = 0


A = TypeVar("A", bound=Account)
#: Tag, order of arrival, the connection, its client, whether it has credit, turn of arrival.
_Entry = tuple[float, int, A, _Client, bool, int]


class FairQueue(Generic[A]):
    """A self-clocked fair queue of connections, with credit for those that ask for little.

    In each turn the driver calls `begin_turn`, offers new work to `admit`, and serves what `due`
    yields. It calls `charge` after each piece of work.
    """

    def __init__(self, turn_ns: float = TURN_NS) -> None:
        self._turn_ns = self._left_ns = turn_ns
        self._now: float = 0
        self._turn = self._arrivals = 0
        #: The oldest first.
        self.waiting: OrderedDict[A, _Entry[A]] = OrderedDict()
        #: It may also hold entries that have left `waiting` because they were overdue.
        self._by_tag: list[_Entry[A]] = []
        self._clients: dict[str, _Client] = {}

    def begin_turn(self) -> None:
        self._turn += 1
        self._left_ns = self._turn_ns

    def admit(self, account: A) -> bool:
        """Whether work of this connection may run at once. If not, the connection waits."""
        if self._left_ns > 0 and not self.waiting:
            # Time that nobody else wanted is no debt.
            account.owed_ns = 0
            return True
        self.add(account)
        return False

    def charge(self, account: A, cost_ns: int) -> None:
        account.owed_ns += cost_ns
        self._left_ns -= cost_ns

    def add(self, account: A) -> None:
        """Let the connection wait, unless it does already."""
        if account in self.waiting:
            return
        client = self._clients.get(account.client)
        if client is None:
            client = self._clients[account.client] = _Client(account.client)
        # Each of a client's N waiting connections pays N times, so they have one share together.
        weight = client.waiting = client.waiting + 1
        tag = max(account.even_at + account.owed_ns * weight, self._now - CREDIT_NS * weight)
        account.even_at, account.owed_ns = tag, 0
        if has_credit := tag <= self._now:
            tag = self._now + _SPACING_NS * client.with_credit
            client.with_credit += 1
        elif self.waiting:
            account.times_slowed += 1
        self._arrivals += 1
        entry = (tag, self._arrivals, account, client, has_credit, self._turn)
        self.waiting[account] = entry
        heappush(self._by_tag, entry)

    def due(self) -> Iterator[A]:
        """The connections to serve in the rest of this turn. Each leaves the queue."""
        if (overdue := self._take_overdue()) is not None:
            # This comes on top of the turn, so that it never displaces a quiet connection.
            left_ns = self._left_ns
            yield overdue
            self._left_ns = left_ns
        while self.waiting and self._left_ns > 0:
            entry = heappop(self._by_tag)
            if self.waiting.get(entry[2]) is entry:
                self._now = entry[0]
                yield self._remove(entry)

    def _take_overdue(self) -> A | None:
        if len(self._by_tag) > 2 * len(self.waiting):
            self._by_tag = list(self.waiting.values())
            heapify(self._by_tag)
        oldest = next(iter(self.waiting.values()), None)
        if oldest is None or self._turn - oldest[5] < OVERDUE_TURNS:
            return None
        account = self._remove(oldest)
        # The debt may be another's doing, such as a garbage collection, so one wait settles it.
        account.even_at = min(account.even_at, self._now)
        return account

    def _remove(self, entry: _Entry[A]) -> A:
        _, _, account, client, has_credit, _ = entry
        del self.waiting[account]
        client.with_credit -= has_credit
        client.waiting -= 1
        if not client.waiting:
            del self._clients[client.name]
        return account

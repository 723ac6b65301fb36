"""The order in which waiting connections are served.

Virtual time is the loop time that each busy client has had. A waiting connection has a tag: the
virtual time at which the others have caught up with it. The lowest tag is served next, and virtual
time moves to that tag.
"""

from __future__ import annotations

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
#: What a new connection's first work is taken to cost. If it were free, clients that keep opening
#: connections would stop virtual time, and all others would run out of credit.
_OPENING_NS: Final = 200_000
#: Connections with credit are served so many times faster than their client's share allows.
_CREDIT_PACE: Final = 4
#: The work of a light connection counts only by this fraction. Among hundreds of busy connections,
#: an equal share is less than a quiet client asks for. It differs in that its requests come alone.
_LIGHT_DIVISOR: Final = 8
#: The bound of `Account.lightness`, either way. A connection that has long been light stays so when
#: a few requests pile up in one long turn.
_LIGHTNESS_MAX: Final = 8
#: Work above this cost is not light, except in the first charges, which set a connection up.
_LIGHT_NS: Final = 300_000
_OPENING_CHARGES: Final = 8
#: The standing of a waiting connection: all but the first have credit. An enum is slower.
_DEBT, _CREDIT, _LIGHT, _NEW = range(4)


class Account:
    """What one connection has used of the loop."""

    __slots__ = (
        "charges",
        "client",
        "credit_ns",
        "earned_until",
        "lightness",
        "owed_ns",
        "times_slowed",
    )

    def __init__(self, client: str) -> None:
        #: Connections with the same value have one share together.
        self.client = client
        self.charges = 0
        #: It rises with each lone request, and falls with piles and long steps. Above 0: light.
        self.lightness = 2
        #: The cost since the connection last joined the queue, or was served without waiting.
        self.owed_ns = 0
        #: Its credit, as of the virtual time `earned_until`.
        self.credit_ns: float = CREDIT_NS
        self.earned_until: float = 0
        #: How often it has joined the queue in debt, beside other connections.
        self.times_slowed = 0


class _Client:
    """The counts of one client's waiting connections."""

    __slots__ = ("by_standing", "name", "waited", "waiting")

    def __init__(self, name: str) -> None:
        self.name = name
        self.waiting = 0
        #: How many waited when it was last served. Those come back one by one in the next turn.
        self.waited = 0
        self.by_standing = [0, 0, 0, 0]


A = TypeVar("A", bound=Account)
#: Tag, order of arrival, the connection, its client, its standing, turn of arrival.
_Entry = tuple[float, int, A, _Client, int, int]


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
        #: Those that the last `due` has served.
        self._served: dict[str, _Client] = {}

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

    def charge(self, account: A, cost_ns: int, requests: int) -> None:
        if requests > 1 or (cost_ns > _LIGHT_NS and account.charges >= _OPENING_CHARGES):
            account.lightness = max(account.lightness - (requests or 2), -_LIGHTNESS_MAX)
        elif requests and account.lightness < _LIGHTNESS_MAX:
            account.lightness += 1
        account.owed_ns += cost_ns // _LIGHT_DIVISOR if account.lightness > 0 else cost_ns
        account.charges += 1
        self._left_ns -= cost_ns

    def add(self, account: A) -> None:
        """Let the connection wait, unless it does already."""
        if account in self.waiting:
            return
        client = self._clients.get(account.client)
        if client is None:
            client = self._clients[account.client] = _Client(account.client)
        # Each of a client's N waiting connections earns an Nth, so they have one share together.
        client.waiting += 1
        weight = client.waiting if client.waiting > client.waited else client.waited
        now, owed_ns = self._now, account.owed_ns
        credit_ns = account.credit_ns - owed_ns + (now - account.earned_until) / weight
        account.owed_ns = 0
        if credit_ns < 0:
            # It waits until it has earned what it owes.
            standing, tag = _DEBT, now - credit_ns * weight
            account.credit_ns, account.earned_until = 0, tag
            account.times_slowed += bool(self.waiting)
        else:
            standing = _LIGHT if account.lightness > 0 else _CREDIT
            gap_ns = owed_ns // _CREDIT_PACE
            if not account.charges:
                standing, gap_ns = _NEW, _OPENING_NS
            # The first goes to the front. The others leave room between them for other clients.
            tag = now + gap_ns * client.by_standing[standing]
            account.credit_ns = credit_ns if credit_ns < CREDIT_NS else CREDIT_NS
            account.earned_until = now
        client.by_standing[standing] += 1
        self._arrivals += 1
        entry = (tag, self._arrivals, account, client, standing, self._turn)
        self.waiting[account] = entry
        heappush(self._by_tag, entry)

    def due(self) -> Iterator[A]:
        """The connections to serve in the rest of this turn. Each leaves the queue."""
        for name, client in self._served.items():
            if not client.waiting:
                del self._clients[name]
        self._served.clear()
        if (overdue := self._take_overdue()) is not None:
            # This comes on top of the turn, so that it never displaces a quiet connection.
            left_ns = self._left_ns
            yield overdue
            self._left_ns = left_ns
        while self.waiting and self._left_ns > 0:
            entry = heappop(self._by_tag)
            if self.waiting.get(entry[2]) is entry:
                if entry[4] == _NEW:
                    self._now += _OPENING_NS / len(self._clients)
                self._now = entry[0] if entry[0] > self._now else self._now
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
        account.earned_until = min(account.earned_until, self._now)
        return account

    def _remove(self, entry: _Entry[A]) -> A:
        _, _, account, client, standing, _ = entry
        del self.waiting[account]
        client.by_standing[standing] -= 1
        if client.name not in self._served:
            self._served[client.name], client.waited = client, client.waiting
        client.waiting -= 1
        return account

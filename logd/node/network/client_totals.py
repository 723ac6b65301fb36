"""The bytes of each user and client id, over all its connections since the node started."""

from __future__ import annotations

from collections import OrderedDict
from typing import Final, NamedTuple

#: Clients choose their ids, and some take a new one for each process.
CLIENTS_MAX: Final = 4_096


class Total(NamedTuple):
    """What a node has received from a client, and sent to it."""

    user: str
    client_id: str
    bytes_in: int
    bytes_out: int


class ClientTotals:
    """A table of `Total`s. When it is full, it forgets the client that has been idle longest."""

    def __init__(self) -> None:
        self._totals: OrderedDict[tuple[str, str], Total] = OrderedDict()

    def add(self, user: str, client_id: str, bytes_in: int, bytes_out: int) -> None:
        if (before := self._totals.pop((user, client_id), None)) is not None:
            bytes_in += before.bytes_in
            bytes_out += before.bytes_out
        self._totals[user, client_id] = Total(user, client_id, bytes_in, bytes_out)
        if len(self._totals) > CLIENTS_MAX:
            self._totals.popitem(last=False)

    def largest_first(self) -> list[Total]:
        """By the bytes of both directions together."""
        return sorted(self._totals.values(), key=lambda it: -it.bytes_in - it.bytes_out)

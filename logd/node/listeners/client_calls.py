"""Admission on a gRPC port for clients: shared limits, and the operators' reserve beyond them."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager
from typing import Final

from logd_wire.errors import OverloadedError

from logd.node.caller import Caller
from logd.node.listeners.call_limits import CallLimits, Calls
from logd.node.services.connections import ClientLimit, Connections, Slot, holder_of

_RESERVED_CALLS: Final = 64
#: Other calls cannot keep these busy, so a new connection always finds an idle one to displace.
_RESERVED_SOCKETS: Final = 8


class ClientCalls(Calls):
    """The calls under way on one client port. A connection counts for its first call's user."""

    def __init__(
        self,
        limits: CallLimits,
        connections: Connections,
        port: str,
        sockets_of: Callable[[str], int],
    ) -> None:
        super().__init__(limits)
        self._connections = connections
        self._port = port
        self._calls = connections.new_limit(limits.calls_max, "gRPC calls", "add a node")
        self._reserve = ClientLimit(_RESERVED_CALLS, "reserved calls", "use --local")
        #: By peer. A connection with only reserved calls has none.
        self._slots: dict[str, Slot] = {}
        #: How many descriptors a peer's connection takes.
        self._sockets_of = sockets_of
        if limits.sockets_max is not None:
            connections.limit_sockets(port, limits.sockets_max - _RESERVED_SOCKETS)

    def admitted(
        self, caller: Caller, *, awaited: bool = True, may_use_reserve: bool = False
    ) -> AbstractContextManager[None]:
        self._check_connection(caller.peer)
        holder = holder_of(self._port, caller)
        try:
            self._calls.check(holder)
            if caller.peer not in self._slots:
                sockets = self._sockets_of(caller.peer)
                self._slots[caller.peer] = self._connections.open(self._port, caller, sockets)
            limit = self._calls
        except OverloadedError:
            if not (may_use_reserve and self._connections.is_operator(caller)):
                raise
            limit = self._reserve
            limit.check(holder)
        return _Held(self, caller.peer, awaited, limit, holder)

    def end(self, peer: str, awaited: bool) -> None:
        super().end(peer, awaited)
        if self.is_idle(peer) and (slot := self._slots.pop(peer, None)):
            slot.release()


class _Held:
    """An admitted call, which holds one unit of a limit inside its block."""

    __slots__ = ("_awaited", "_calls", "_holder", "_limit", "_peer")

    def __init__(
        self, calls: Calls, peer: str, awaited: bool, limit: ClientLimit, holder: str
    ) -> None:
        self._calls, self._peer, self._awaited = calls, peer, awaited
        self._limit, self._holder = limit, holder

    def __enter__(self) -> None:
        self._calls.begin(self._peer, self._awaited)
        self._limit.add(self._holder, 1)

    def __exit__(self, *_: object) -> None:
        self._limit.add(self._holder, -1)
        self._calls.end(self._peer, self._awaited)

"""An HTTP listener: who may connect, and the end in good order."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable, Iterable
from contextlib import suppress
from ssl import SSLContext

from logd.http.connection import HttpConnection, HttpHandler, HttpLimits
from logd.node.network.accepting import Acceptor

_BACKLOG = 64


class HttpServer:
    """Serves `handler` on one address. Start and stop it once, on one event loop.

    With all connections in use, a new one takes the place of the oldest that is not being
    answered: whoever holds connections open, or sends slowly, keeps nobody else out.
    """

    def __init__(
        self,
        handler: HttpHandler,
        limits: HttpLimits | None = None,
        *,
        tls: Callable[[], SSLContext] | None = None,
        name: str = "admin",
    ) -> None:
        """`tls` returns the context for a new connection. `name` is the listener's setting."""
        self._name = name
        self._tls = tls
        self._handler = handler
        self._limits = limits or HttpLimits()
        self._large_bodies = asyncio.Semaphore(self._limits.large_bodies_max)
        self._acceptors: list[Acceptor] = []
        # A dict keeps the order in which they came.
        self._connections: dict[HttpConnection, asyncio.Task[None]] = {}

    @property
    def connections(self) -> int:
        return len(self._connections)

    async def start(self, address: str, *, or_any_port: bool = False) -> str:
        """Listen on `address` ("host:port", port 0: any) and return it with its real port.

        `or_any_port`: take a free port of that host when the one named is taken. Raises
        ConfigError when the address cannot be had.
        """
        acceptor = Acceptor(self._name, self._serve)
        address = await acceptor.start(address, backlog=_BACKLOG, or_any_port=or_any_port)
        self._acceptors.append(acceptor)
        return address

    def serve(self, sockets: Iterable[socket.socket]) -> None:
        """In place of `start`: accept from sockets that listen already."""
        for each in sockets:
            self._acceptors.append(Acceptor(self._name, self._serve))
            self._acceptors[-1].adopt(each)

    async def stop(self, grace_s: float) -> None:
        """Accept nobody, let answers under way be taken, and close; at most about `grace_s`."""
        for acceptor in self._acceptors:
            acceptor.close()
        tasks = list(self._connections.values())
        for connection in self._connections:
            connection.stop()
        if tasks:
            await asyncio.wait(tasks, timeout=grace_s)
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    def _serve(self, accepted: socket.socket) -> None:
        if not self._has_room():
            accepted.close()
            return
        with suppress(OSError):
            accepted.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        connection = HttpConnection(accepted, self._handler, self._limits, self._large_bodies)
        task = asyncio.get_running_loop().create_task(
            connection.run(self._tls() if self._tls else None)
        )
        self._connections[connection] = task
        task.add_done_callback(lambda _: self._connections.pop(connection, None))

    def _has_room(self) -> bool:
        """Whether one more may come; ends the one that it takes the place of."""
        if len(self._connections) < self._limits.connections_max:
            return True
        idle = next((other for other in self._connections if not other.busy), None)
        if idle is None:
            return False
        del self._connections[idle]
        idle.stop()
        return True

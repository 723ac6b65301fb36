"""The connections to one address: a new one is made whenever a call finds none that takes it."""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import Awaitable, Callable, Sequence
from typing import Final

from logd_client import _fork
from logd_client._transport import sockets
from logd_client._transport.connection import Connection, KeepaliveTimeouts
from logd_client._transport.diagnosis import SILENT
from logd_client._transport.security import Certificates
from logd_client._transport.sockets import Endpoint
from logd_client._transport.wire import Cipher, reason_of

logger = logging.getLogger("logd.client.cluster")

#: The next address of a host is tried when the last one has not answered for so long (RFC 8305).
_STAGGER_S: Final = 0.25
#: After an attempt that was slow to fail, calls wait only briefly for the next one, for a while:
#: their callers have other nodes to ask.
_BRIEF_S: Final = 0.1
_DOUBT_S: Final = 5.0
#: Slow is this share of the time that an attempt may take.
_SLOW: Final = 1 / 3
_CLOSED: Final = "the channel is closed"

Resolve = Callable[[str], Awaitable[Sequence[Endpoint]]]


class Dialer:
    """Each attempt looks the name up and reads the certificates again."""

    def __init__(
        self,
        address: str,
        certificates: Callable[[], Certificates | None],
        keepalive: KeepaliveTimeouts,
        resolve: Resolve,
    ) -> None:
        self._address = address
        self._certificates = certificates
        self._keepalive = keepalive
        self._resolve = resolve
        self._current: Connection | None = None
        #: Also those that only finish their calls.
        self._connections: set[Connection] = set()
        self._attempt: asyncio.Task[None] | None = None
        #: Why the last attempt failed; empty if it did not.
        self._failure = ""
        self._doubted_until = -math.inf
        self._is_closed = False

    @property
    def standing(self) -> Connection | None:
        """The connection, if it is not known to refuse calls."""
        current = self._current
        return current if current is not None and current.http2.refusal is None else None

    def ready(self) -> Connection | None:
        """The connection, if it takes calls without a probe."""
        current = self.standing
        return None if current is None or current.is_idle else current

    async def connection(self) -> Connection:
        """Raises ConnectionError."""
        if self.ready() is None and not self._is_closed:
            if self._attempt is None or self._attempt.done():
                self._attempt = asyncio.create_task(self._dial(), name="logd-client connect")
            is_doubted = asyncio.get_running_loop().time() < self._doubted_until
            await asyncio.wait([self._attempt], timeout=_BRIEF_S if is_doubted else None)
        if connection := self.standing:
            return connection
        raise ConnectionError(_CLOSED if self._is_closed else self._failure or "Socket closed")

    async def close(self) -> None:
        self._is_closed = True
        for connection in list(self._connections):
            connection.leave(_CLOSED)
        if self._attempt is not None:
            self._attempt.cancel()
            await asyncio.wait([self._attempt])

    async def _dial(self) -> None:
        if idle := self.standing:
            # A call that is lost on a dropped connection could not always be repeated.
            await idle.probe()
            if self.standing:
                return
        now = asyncio.get_running_loop().time
        began, what = now(), f"DNS resolution failed for {self._address}"
        try:
            endpoints = await self._resolve(self._address)
            what = "failed to connect"
            self._current, self._failure = await self._first_of(list(endpoints)), ""
        except (OSError, ValueError) as error:
            self._failure = f"{what}: {reason_of(error)}"
        is_doubted = self._failure and now() - began >= self._keepalive.connect_s * _SLOW
        self._doubted_until = now() + _DOUBT_S if is_doubted else -math.inf

    async def _first_of(self, untried: list[Endpoint]) -> Connection:
        tries: list[asyncio.Task[Connection]] = []
        winner = None
        try:
            while winner is None:
                if untried:
                    tries.append(asyncio.create_task(self._open(untried.pop(0))))
                pending = [each for each in tries if not each.done()]
                if not pending:
                    raise max((each.exception() or OSError() for each in tries), key=_progress)
                await asyncio.wait(
                    pending,
                    timeout=_STAGGER_S if untried else None,
                    return_when=asyncio.FIRST_COMPLETED,
                )
                winner = next((e.result() for e in tries if e.done() and not e.exception()), None)
            return winner
        finally:
            for each in tries:
                has_won = not each.cancel() and not each.cancelled() and not each.exception()
                if has_won and each.result() is not winner:
                    each.result().close(_CLOSED)

    async def _open(self, endpoint: Endpoint) -> Connection:
        connection = None
        try:
            async with asyncio.timeout(self._keepalive.connect_s):
                tls = self._tls()
                connected = await sockets.connect(endpoint)
                connection = Connection(connected, tls, self._keepalive, self._forget)
                if connection.http2.refusal is None:
                    self._connections.add(connection)
                await connection.greeted()
                return connection
        except BaseException as error:
            if connection is not None:
                connection.close(_CLOSED)
            if isinstance(error, TimeoutError):
                raise TimeoutError(SILENT if connection else "timed out") from None
            raise

    def _tls(self) -> Cipher | None:
        mine = self._certificates()
        if mine is None:
            return None
        with _fork.importing():
            # Only clients with TLS pay for importing `ssl`.
            from logd_client._transport.tls import Tls

        return Tls(mine, sockets.host_and_port(self._address)[0])

    def _forget(self, connection: Connection) -> None:
        self._connections.discard(connection)
        if connection.http2.is_pinged_too_often:
            self._keepalive = self._keepalive._replace(quiet_s=2 * self._keepalive.quiet_s)
            logger.warning(
                "%s closed the connection with too_many_pings: the client will ping after %g s of "
                "silence, and notice a frozen node later. Let the proxy allow a ping each second",
                self._address,
                self._keepalive.quiet_s,
            )


def _progress(error: BaseException) -> int:
    """Of several failures, the one that came furthest says most."""
    if type(error) in (ConnectionError, TimeoutError):
        return 2
    return isinstance(error, ConnectionRefusedError)

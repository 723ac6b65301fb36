"""The connections of one Database, and its transactions."""

from __future__ import annotations

import contextlib
from collections.abc import AsyncIterator, Sequence
from typing import Final

from logd_wire.errors import ClosedError, TransactionStateError

from logd_client import _fork
from logd_client._sql import tables
from logd_client._sql.connection import PooledConnection
from logd_client._sql.errors import DatabaseUnavailableError
from logd_client._sql.modes import Mode
from logd_client._sql.sources import Source

#: A forked child must neither use nor close these.
_OF_PARENT: Final[list[PooledConnection]] = []
#: The schemas that the Databases of this process have named.
NAMED_SCHEMAS: Final[set[str]] = set()


class Pool:
    """Up to `size` connections, each lent to one caller at a time.

    `settings` and `channel` are for `PooledConnection.configure`.
    """

    def __init__(
        self,
        source: Source,
        mode: Mode,
        size: int,
        timeout_s: float,
        settings: Sequence[str] = (),
        *,
        channel: str | None = None,
    ) -> None:
        self.source, self.mode, self.timeout_s = source, mode, timeout_s
        # SQLite has one writer at a time, and its own waiting is not fair.
        self._size = 1 if source.path else size
        self.settings, self._channel = settings, channel
        self._room = mode.semaphore(self._size)
        self._idle: list[PooledConnection] = []
        #: The connections that are lent, and to whom.
        self._lent: dict[PooledConnection, object] = {}
        self.closed = False
        #: None until the database has answered for the first time.
        self.is_sqlite: bool | None = None
        #: Whether the latest connection goes through a pooler.
        self.is_pooled = False
        if source.schema is not None:
            NAMED_SCHEMAS.add(source.schema)
        _fork.watch(self)

    def forked(self) -> None:
        _OF_PARENT.extend([*self._idle, *self._lent])
        self._idle, self._lent = [], {}
        self._room = self.mode.semaphore(self._size)

    @contextlib.asynccontextmanager
    async def transaction(
        self, *, for_application: bool = False
    ) -> AsyncIterator[PooledConnection]:
        connection = await self.begin(for_application=for_application)
        try:
            yield connection
        except BaseException as error:
            connection.mark_if_conflict(error)
            await self.abort(connection)
            raise
        await self.commit(connection)

    @contextlib.asynccontextmanager
    async def connection(self) -> AsyncIterator[PooledConnection]:
        """A connection outside a transaction, for reading."""
        connection = await self._borrow()
        try:
            yield connection
        except BaseException:
            await self.abort(connection)
            raise
        self._give_back(connection)

    async def begin(self, *, for_application: bool = False) -> PooledConnection:
        """A connection in a new transaction, until `commit` or `abort`."""
        while True:
            was_idle = bool(self._idle)
            connection = await self._borrow()
            try:
                await connection.begin(for_application=for_application)
            except BaseException as error:
                # The server may have restarted since the connection was used.
                is_stale = isinstance(error, DatabaseUnavailableError) and connection.is_broken
                await self.abort(connection)
                if not (was_idle and is_stale):
                    raise
            else:
                return connection

    async def commit(self, connection: PooledConnection) -> None:
        if connection not in self._lent:
            raise _fork.outcome_error()
        try:
            await connection.commit()
        except BaseException as error:
            connection.mark_if_conflict(error)
            await self.abort(connection)
            raise
        self._give_back(connection)

    async def abort(self, connection: PooledConnection) -> None:
        if connection not in self._lent:
            return
        is_clean = False
        try:
            with contextlib.suppress(Exception):
                async with self.mode.shield():
                    await connection.rollback()
                is_clean = True
        finally:
            self._give_back(connection, keep=is_clean or self.source.path is not None)

    async def _borrow(self) -> PooledConnection:
        caller = self.mode.caller()
        if self.closed:
            raise ClosedError("the database is closed")
        if self.is_sqlite and caller in list(self._lent.values()):
            raise TransactionStateError(
                "a second transaction on SQLite would wait for the one that its caller has open",
                hint="pass the open one on, as in handler(tx, record)",
            )
        if not await self.mode.acquire(self._room, self.timeout_s):
            raise DatabaseUnavailableError(
                f"no connection to database {self.source.where} was free for {self.timeout_s:g} s",
                hint="keep transactions short, or raise timeout or max_connections",
            )
        try:
            connection = self._take_idle() or await self._open()
        except BaseException:
            self._room.release()
            raise
        self._lent[connection] = caller
        return connection

    def _take_idle(self) -> PooledConnection | None:
        with contextlib.suppress(IndexError):
            while not (connection := self._idle.pop()).fits_this_thread:
                connection.close()
            return connection
        return None

    async def _open(self) -> PooledConnection:
        connection = PooledConnection(self.source, self.mode)
        try:
            await connection.open()
            if not await tables.exist(connection):
                await connection.begin()
                await tables.create(connection, is_allowed=self.source.creates_tables)
                await connection.commit()
            await connection.configure(self.settings, self._channel)
        except BaseException:
            connection.close()
            raise
        connection.has_tables, self.is_sqlite = True, connection.is_sqlite
        self.is_pooled = connection.is_pooled
        return connection

    def _give_back(self, connection: PooledConnection, *, keep: bool = True) -> None:
        del self._lent[connection]
        if keep and not connection.is_spent:
            self._idle.append(connection)
        else:
            connection.close()
        if self.closed:
            self.close()
        self._room.release()

    def close(self) -> None:
        """Close the idle connections, and the others when they come back."""
        self.closed = True
        with contextlib.suppress(IndexError):
            while True:
                self._idle.pop().close()

    def __del__(self) -> None:
        self.close()

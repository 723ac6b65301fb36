"""What the cursors of both clients share."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import islice
from typing import Any

from logd_wire.errors import TransactionStateError

from logd_client._sql.connection import PooledConnection
from logd_client._sql.link import Parameters, Result
from logd_client._sql.modes import Mode


class BaseCursor:
    """The base of both Cursors: a transaction's connection, and its last result."""

    _mode: Mode

    def __init__(self, connection: PooledConnection) -> None:
        self._connection: PooledConnection | None = connection
        self._result = Result()
        self._rows: Iterator[Any] = iter(())

    @property
    def connection(self) -> Any:
        """The driver's connection. Do not commit, roll back or close it."""
        return self._link().native

    @property
    def rowcount(self) -> int:
        """The rows that the last statement has changed."""
        return self._result.rowcount

    @property
    def description(self) -> Any:
        """The columns of the last statement, as in the DB-API."""
        return self._result.description

    @property
    def lastrowid(self) -> int | None:
        """The id of the row inserted last, with SQLite. `RETURNING` works with both databases."""
        return self._result.lastrowid

    def _link(self) -> PooledConnection:
        if self._connection is None:
            raise TransactionStateError(
                "the transaction of this cursor has ended",
                hint="use it only inside its `with db.transaction()`, or its handler",
            )
        # Otherwise the statement would be committed by itself.
        self._connection.check_transaction(may_have_failed=True)
        return self._connection

    def _end(self) -> None:
        self._connection = None

    async def _execute(self, statement: Any, parameters: Parameters | None) -> None:
        self._show(await self._link().execute(statement, parameters))

    async def _execute_many(self, statement: Any, rows: Iterable[Parameters]) -> None:
        self._show(await self._link().execute_many(statement, rows))

    def _show(self, result: Result) -> None:
        self._result, self._rows = result, iter(result.rows)

    def _fetch(self, count: int | None) -> list[Any]:
        return list(islice(self._rows, count))

"""One connection to SQLite or PostgreSQL, whichever driver it has."""

from __future__ import annotations

import contextlib
import itertools
import re
import sys
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from functools import lru_cache, partial
from typing import Any, Final, NamedTuple

from logd_client._sql.modes import DriverCall
from logd_client._sql.schemas import qualified

Parameters = Sequence[Any] | Mapping[str, Any]

_TOKENS: Final = re.compile(
    r"""('[^']*'|"[^"]*"|--[^\n]*|/\*.*?\*/)|%%|%(?:\((\w+)\))?s""", re.DOTALL
)
_DRIVERS: Final = ("sqlite3", "aiosqlite", "psycopg", "psycopg2", "asyncpg", "sqlalchemy", "django")


class _OwnStatement(str):
    """A statement of logd, to which a connection's factories of rows and cursors do not apply."""

    __slots__ = ()


class Result(NamedTuple):
    """All that a statement has returned."""

    rows: Sequence[Any] = ()
    rowcount: int = -1
    description: Any = None
    lastrowid: int | None = None


class Link:
    """A connection of sqlite3, aiosqlite or psycopg, with `%s` as the placeholder of each."""

    #: psycopg's `prepare` for logd's statements. The application may have connected to a pooler.
    _prepare: bool | None = False

    def __init__(self, native: Any, call: DriverCall, *, is_sqlite: bool) -> None:
        self.native = native
        self.call = call
        self.is_sqlite = is_sqlite
        #: Whether the tables of logd are known to exist.
        self.has_tables = False
        #: Where they are; None: on the search path.
        self.schema: str | None = None

    async def execute(self, statement: Any, parameters: Parameters | None = None) -> Result:
        if isinstance(statement, _OwnStatement):
            cursor = await self._execute_own(str(statement), parameters)
        elif parameters is None:
            cursor = await self.call(self.native.execute, statement)
        else:
            cursor = await self.call(self.native.execute, self._spelled(statement), parameters)
        description = cursor.description
        rows = await self.call(cursor.fetchall) if description else ()
        return Result(rows, cursor.rowcount, description, getattr(cursor, "lastrowid", None))

    async def _execute_own(self, statement: str, parameters: Parameters | None) -> Any:
        if self.is_sqlite:
            spelled = _for_sqlite(statement) if parameters else statement
            cursor = await self.call(self.native.execute, spelled, parameters or ())
            cursor.row_factory = None
            return cursor
        psycopg = sys.modules["psycopg"]
        cursor = self.native.cursor(row_factory=psycopg.rows.tuple_row)
        if parameters and isinstance(cursor, psycopg.RawCursor | psycopg.AsyncRawCursor):
            statement = numbered(statement, "$")
        await self.call(partial(cursor.execute, prepare=self._prepare), statement, parameters)
        return cursor

    async def execute_many(self, statement: Any, rows: Iterable[Parameters]) -> Result:
        cursor = await self.call(self.native.cursor)
        await self.call(cursor.executemany, self._spelled(statement), rows)
        return Result(rowcount=cursor.rowcount)

    async def run(self, statement: str, *parameters: Any) -> Result:
        """Execute a statement of logd's own. Its rows are tuples, whatever the row factory."""
        own = _OwnStatement(qualified(statement, self.schema))
        return await self.execute(own, parameters or None)

    @contextlib.asynccontextmanager
    async def savepoint(self) -> AsyncIterator[None]:
        """An exception undoes the block, and leaves the transaction usable."""
        await self.run("SAVEPOINT logd")
        try:
            yield
        except BaseException:
            with contextlib.suppress(Exception):
                await self.run("ROLLBACK TO SAVEPOINT logd")
                await self.run("RELEASE SAVEPOINT logd")
            raise
        await self.run("RELEASE SAVEPOINT logd")

    def _spelled(self, statement: Any) -> Any:
        return _for_sqlite(statement) if self.is_sqlite else statement


def driver_of(value: object) -> str:
    """The package of a known driver or framework that `value` is from; empty: of none."""
    for kind in type(value).__mro__:
        package = kind.__module__.partition(".")[0]
        if package in _DRIVERS:
            return package
    return ""


def sqlite_begin(native: Any) -> str:
    """The statement that begins a transaction in the mode that the connection names."""
    # A reader of SQLite that starts to write later would fail at once if another has written.
    return f"BEGIN {native.isolation_level or 'IMMEDIATE'}"


def numbered(statement: str, prefix: str) -> str:
    """A statement of logd with placeholders such as `$1` and `$2`."""
    numbers = itertools.count(1)
    return re.sub("%s", lambda _: f"{prefix}{next(numbers)}", str(statement))


@lru_cache(maxsize=512)
def _for_sqlite(statement: str) -> str:
    def spelled(token: re.Match[str]) -> str:
        if token[1] or token[0] == "%%":
            return token[0].replace("%%", "%")
        return f":{token[2]}" if token[2] else "?"

    return _TOKENS.sub(spelled, statement)

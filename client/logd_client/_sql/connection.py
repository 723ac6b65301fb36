"""A connection that logd has opened itself."""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import threading
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any, Final

from logd_wire.errors import ConfigError, LogdError, TransactionAbortedError
from logd_wire.shield import shield

from logd_client._sql import errors
from logd_client._sql.link import Link, Parameters, Result, driver_of
from logd_client._sql.modes import Mode
from logd_client._sql.sources import Source

#: libpq's status of a transaction that is open, and of one in which a statement has failed.
IN_TRANSACTION: Final = 2
IN_ERROR: Final = 3


class Connection(Link):
    """A link of a pool. It raises DatabaseUnavailableError in place of the driver's error.

    For asyncio a blocking driver gets a thread of its own.
    """

    _prepare = None

    def __init__(self, source: Source, mode: Mode) -> None:
        super().__init__(None, mode.call, is_sqlite=False)
        self._source, self._mode = source, mode
        self._thread: ThreadPoolExecutor | None = None
        self._opened_by = threading.get_ident()
        #: Whether a pooler may give each transaction another session of the server.
        self.is_pooled = False
        #: Whether the pool must replace it, even if it is still open.
        self.is_spent = False
        self._begin = "BEGIN"

    async def open(self) -> None:
        source, mode = self._source, self._mode
        if mode.is_async and (source.is_function or source.path):
            self._thread = ThreadPoolExecutor(1, "logd-client sql")
            self.call = self._in_thread
        try:
            made = await self.call(source.connect)
            if mode.is_async and inspect.isawaitable(made):
                self._end_thread()
                made, self.call = await made, mode.call
            self._adopt(made)
            # A function may have prepared the session in a transaction.
            await self.call(made.commit)
            if not self.is_sqlite:
                await self.call(made.set_autocommit, True)
                self.schema = source.schema
                await self._look_for_pooler()
            elif await self.call(getattr, made, "autocommit", None) is False:
                await self.call(setattr, made, "autocommit", True)
        except Exception as error:
            if not driver_of(error) and not isinstance(error, OSError):
                raise
            # The frames of the driver hold the password.
            raise errors.unavailable(source.where, error) from None

    def _adopt(self, made: Any) -> None:
        driver = driver_of(made)
        fits = driver in ("sqlite3", "aiosqlite", "psycopg") and hasattr(made, "commit")
        if not fits or (inspect.iscoroutinefunction(made.commit) and not self._mode.is_async):
            if inspect.iscoroutine(made):
                made.close()
            raise ConfigError(
                f"the function of the database has returned a {type(made).__name__}",
                hint="return one of sqlite3 or psycopg; for asyncio use logd_client.aio.sql",
            )
        self.native, self.is_sqlite = made, driver != "psycopg"

    async def _look_for_pooler(self) -> None:
        """A pooler makes up the process id that a client gets at its login."""
        native = self.native
        threshold, native.prepare_threshold = native.prepare_threshold, None
        same = await self.run(f"SELECT 1 WHERE pg_backend_pid() = {native.pgconn.backend_pid:d}")
        self.is_pooled = not same.rows
        if not self.is_pooled:
            native.prepare_threshold = threshold

    async def configure(self, settings: Sequence[str], channel: str | None) -> None:
        """Apply `settings` of PostgreSQL, and listen on `channel`.

        Behind a pooler other clients share the session. There the settings hold only inside
        transactions, and the connection does not listen.
        """
        if self.is_pooled:
            self._begin = "; SET LOCAL ".join(["BEGIN", *settings])
            return
        for setting in settings:
            await self.run(f"SET {setting}")
        if channel is not None:
            await self.run(f"LISTEN {channel}")

    async def _in_thread(self, function: Callable[..., Any], /, *arguments: Any) -> Any:
        assert self._thread is not None
        done = asyncio.wrap_future(self._thread.submit(function, *arguments))
        done.add_done_callback(lambda it: it.cancelled() or it.exception())
        # A rollback must happen even if its task is cancelled.
        return await shield(done)

    @property
    def fits_this_thread(self) -> bool:
        """By default sqlite3 ties a connection to the thread that has made it."""
        is_tied = self.is_sqlite and self._source.is_function and not self._mode.is_async
        return not is_tied or self._opened_by == threading.get_ident()

    # ---- statements --------------------------------------------------------------------------

    async def execute(self, statement: Any, parameters: Parameters | None = None) -> Result:
        try:
            return await super().execute(statement, parameters)
        except Exception as error:
            self.raise_if_outage(error)
            raise

    async def execute_many(self, statement: Any, rows: Iterable[Parameters]) -> Result:
        try:
            return await super().execute_many(statement, rows)
        except Exception as error:
            self.raise_if_outage(error)
            raise

    async def run(self, statement: str, *parameters: Any) -> Result:
        try:
            return await super().run(statement, *parameters)
        except LogdError:
            raise
        except Exception as error:
            raise errors.refused(self._source.where, error) from error

    def raise_if_outage(self, error: Exception) -> None:
        self.is_spent |= errors.ends_connection(error)
        if errors.is_outage(error) or self.is_broken:
            raise errors.unavailable(self._source.where, error) from error

    @property
    def is_broken(self) -> bool:
        return not self.is_sqlite and bool(self.native.closed)

    # ---- transactions ------------------------------------------------------------------------

    async def begin(self) -> None:
        # A reader of SQLite that starts to write later would fail at once if another has written.
        await self.run("BEGIN IMMEDIATE" if self.is_sqlite else self._begin)

    def check_transaction(self, *, may_have_failed: bool = False) -> None:
        """Raise if the transaction is over, or a commit would only roll it back."""
        if self.is_sqlite:
            is_sound = self.native.in_transaction
        else:
            status = self.native.pgconn.transaction_status
            is_sound = status == IN_TRANSACTION or (may_have_failed and status == IN_ERROR)
        if self.is_broken:
            raise errors.unavailable(self._source.where, ConnectionError("the connection is lost"))
        if not is_sound:
            raise TransactionAbortedError(
                "the SQL transaction has failed in an earlier statement, or was ended by hand",
                hint="let the errors of statements pass, and neither commit nor roll back yourself",
            )

    async def commit(self) -> None:
        self.check_transaction()
        try:
            await self.execute("COMMIT")
        except errors.DatabaseUnavailableError as error:
            if not self.is_broken:
                raise
            hint = "the commit may have taken effect"
            raise errors.CommitUnknownError(error.message, hint=hint) from error.__cause__

    async def rollback(self) -> None:
        await self.call(self.native.rollback)

    def close(self) -> None:
        """Close it without waiting. The database rolls back what is open."""
        with contextlib.suppress(Exception):
            if self._thread is not None:
                self._thread.submit(partial(_close, self.native))
            else:
                _close(self.native)
        self._end_thread()

    def _end_thread(self) -> None:
        if self._thread is not None:
            self._thread.shutdown(wait=False)
            self._thread = None


def _close(native: Any) -> None:
    match driver_of(native):
        case "psycopg":
            native.pgconn.finish()
        case "aiosqlite":
            native.stop()
        case "sqlite3":
            native.close()
        case _:
            pass

"""The errors of a database, and which errors of a driver mean what."""

from __future__ import annotations

import sqlite3
from typing import Final

from logd_wire.errors import LogdError, NetworkError, OutcomeUnknownError

_SQLITE_UNAVAILABLE: Final = frozenset(
    {
        sqlite3.SQLITE_BUSY,
        sqlite3.SQLITE_CANTOPEN,
        sqlite3.SQLITE_FULL,
        sqlite3.SQLITE_IOERR,
    }
)
#: SQLSTATE: connection lost, disk full, server stopping, idle too long, a standby after a failover.
_POSTGRES_UNAVAILABLE: Final = ("08", "53100", "57P", "25P03", "25006")
#: SQLSTATE: serialization failure and deadlock.
_CONFLICTS: Final = ("40001", "40P01")
#: SQLSTATE: the server's limits on resources, on statements and on waiting for locks.
_LIMITS: Final = ("53", "57014", "55P03")


class DatabaseError(LogdError):
    """The database has refused a statement of logd's own."""


class DatabaseUnavailableError(DatabaseError, NetworkError):
    """The database is down, locked or full. Trying again may help."""


class CommitUnknownError(DatabaseUnavailableError, OutcomeUnknownError):
    """The connection broke during a commit, which may have taken effect."""


def is_outage(error: BaseException) -> bool:
    """Whether a driver's error is about the database as a whole, and not about one statement."""
    if isinstance(error, sqlite3.Error):
        return getattr(error, "sqlite_errorcode", 0) & 0xFF in _SQLITE_UNAVAILABLE
    if state := _state_of(error):
        return state.startswith(_POSTGRES_UNAVAILABLE)
    return any(kind.__name__ == "OperationalError" for kind in type(error).__mro__)


def is_conflict(error: BaseException) -> bool:
    """Whether the transaction has lost against another one, and may be done again."""
    return _state_of(error) in _CONFLICTS


def unavailable(where: str, error: BaseException) -> DatabaseUnavailableError:
    return DatabaseUnavailableError(f"database {where} is unavailable: {_words(error)}")


def refused(where: str, error: BaseException) -> DatabaseError:
    """The error for a failed statement of logd's own."""
    if is_outage(error) or _state_of(error).startswith(_CONFLICTS + _LIMITS):
        return unavailable(where, error)
    return DatabaseError(
        f"database {where} has refused a statement of logd: {_words(error)}",
        hint="logd needs to read and write its tables logd_*, and to create them if missing",
    )


def _state_of(error: BaseException) -> str:
    return str(getattr(error, "sqlstate", None) or "")


def _words(error: BaseException) -> str:
    return str(error).strip().partition("\n")[0] or type(error).__name__

"""Where a database is: a URL, or a function that connects. No message shows a password."""

from __future__ import annotations

import asyncio
import contextlib
import os
import re
import sqlite3
from collections.abc import Callable
from functools import partial
from importlib import import_module
from typing import Any, Final, NamedTuple

from logd_wire.errors import ConfigError
from logd_wire.installing import install_command

_URL: Final = re.compile(r"(sqlite|postgres|postgresql)(?:\+(\w+))?://(.*)", re.DOTALL)
_FORMS: Final = "write postgresql://user:password@host:5432/name, or sqlite:///path/to/file.db"
#: With these a server that is cut off is noticed within about 30 s.
_POSTGRES_DEFAULTS: Final = {
    "connect_timeout": 10,
    "keepalives_idle": 15,
    "keepalives_interval": 5,
    "keepalives_count": 3,
    "tcp_user_timeout": 30_000,
    "fallback_application_name": "logd",
}


class Source(NamedTuple):
    """How to connect to a database and find logd's tables, and what messages call it."""

    connect: Callable[[], Any]
    where: str
    #: Of a URL of SQLite.
    path: str | None = None
    is_function: bool = False
    #: Of logd's tables in PostgreSQL; None: the search path decides.
    schema: str | None = None
    creates_tables: bool = True
    #: Of a URL of PostgreSQL: connects for asyncio, where `connect` blocks.
    connect_async: Callable[[], Any] | None = None

    def is_at(self, host: str | None, port: int | None, name: str | None) -> bool:
        """Whether its URL names this database. With SQLite, `name` is a path."""
        if self.path is not None:
            return self.path == os.path.abspath(name or "")
        ports = ("", ":5432") if port in (None, 5432) else (f":{port}",)
        return any(self.where == f"postgresql://{host or ''}{each}/{name}" for each in ports)


def is_proactor_loop() -> bool:
    """Whether the running loop is Windows' default one, which psycopg cannot use."""
    return isinstance(asyncio.get_running_loop(), getattr(asyncio, "ProactorEventLoop", ()))


def source_of(target: object, timeout_s: float) -> Source:
    """Raises ConfigError."""
    if callable(target):
        name = getattr(target, "__name__", type(target).__name__)
        return Source(target, f"of {name}()", is_function=True)
    if not isinstance(target, str):
        raise ConfigError(
            f"a {type(target).__name__} does not name a database",
            hint="pass a URL, or a function that returns a new connection",
        )
    if (url := _URL.fullmatch(target)) is None or "\0" in target:
        raise ConfigError("the database's URL is not one of PostgreSQL or SQLite", hint=_FORMS)
    scheme, driver, rest = url.groups()
    if scheme != "sqlite":
        return _postgres(rest)
    if driver not in (None, "pysqlite", "aiosqlite"):
        raise ConfigError(
            f"logd cannot use the driver {driver!r:.40}: it would write a plain, unencrypted file",
            hint="write sqlite:///PATH if that is what you want",
        )
    return _sqlite(rest, timeout_s)


def _sqlite(rest: str, timeout_s: float) -> Source:
    if rest in ("", "/", ":memory:", "/:memory:"):
        path = ":memory:"
    elif rest.startswith("/") and "?" not in rest:
        path = os.path.abspath(rest[1:])
    else:
        raise ConfigError(
            "a URL of SQLite has a path, and neither a host nor options",
            hint="write sqlite:///relative.db or sqlite:////absolute.db, or pass a function",
        )
    connect = partial(
        sqlite3.connect, path, timeout=timeout_s, isolation_level=None, check_same_thread=False
    )
    return Source(connect, f"sqlite:///{path}", path)


def _postgres(rest: str) -> Source:
    try:
        psycopg = import_module("psycopg")
    except ImportError as error:
        raise ConfigError(
            f"PostgreSQL needs psycopg: {error}",
            hint=install_command("psycopg[binary]"),
        ) from None
    options = None
    # libpq would take the rest of such a password for the host or the name, and print it.
    if not re.search("[/@?]", rest.rpartition("@")[0]):
        # Its errors quote the URL.
        with contextlib.suppress(psycopg.Error, ValueError):
            options = psycopg.conninfo.conninfo_to_dict(f"postgresql://{rest}")
    if options is None or not re.fullmatch(r"[\d,]*", options.get("port", "")):
        raise ConfigError(
            "the URL of PostgreSQL is malformed, or has an unknown option",
            hint=f"{_FORMS}; within a part write @ / ? % as %40 %2F %3F %25",
        )
    port = f":{options['port']}" if "port" in options else ""
    where = f"postgresql://{options.get('host', '')}{port}/{options.get('dbname', '')}"

    def connect(kind: Any = psycopg.Connection) -> Any:
        return kind.connect(autocommit=True, **_POSTGRES_DEFAULTS | options)

    return Source(connect, where, connect_async=partial(connect, psycopg.AsyncConnection))

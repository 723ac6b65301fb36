"""The tables that logd keeps in the application's database. Their names are fixed."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final, NamedTuple

from logd_wire.errors import ConfigError

from logd_client._sql.errors import DatabaseError, TablesMissingError
from logd_client._sql.link import Link
from logd_client._sql.schemas import HOW_TO_NAME, qualified, quoted

NAME_BYTES_MAX: Final = 255

# Every index is a constraint, because CREATE INDEX waits for writers even if the index exists.
_TABLES: Final = {
    "logd_outbox": """
        id {serial}, outbox TEXT NOT NULL, failed SMALLINT NOT NULL DEFAULT 0,
        topic TEXT NOT NULL, partition INTEGER, key {bytes}, value {bytes}, headers TEXT NOT NULL,
        job TEXT, size INTEGER NOT NULL, created_ms BIGINT NOT NULL, error TEXT,
        {key} (outbox, failed, id)""",
    "logd_relays": """
        outbox TEXT PRIMARY KEY, version BIGINT NOT NULL, relay TEXT NOT NULL,
        transactional_id TEXT NOT NULL, pending TEXT""",
    "logd_keys": """
        name TEXT NOT NULL, key {bytes} NOT NULL, expires_ms BIGINT NOT NULL,
        PRIMARY KEY (name, key), UNIQUE (expires_ms, name, key)""",
    "logd_offsets": """
        group_id TEXT NOT NULL, topic TEXT NOT NULL, partition INTEGER NOT NULL,
        topic_id TEXT NOT NULL, next BIGINT NOT NULL,
        PRIMARY KEY (group_id, topic_id, partition)""",
}
_SQLITE: Final = {"serial": "INTEGER PRIMARY KEY AUTOINCREMENT", "bytes": "BLOB", "key": "UNIQUE"}
_POSTGRES: Final = {
    "serial": "BIGINT GENERATED ALWAYS AS IDENTITY",
    "bytes": "BYTEA",
    "key": "PRIMARY KEY",
}
NAMES: Final = tuple(_TABLES)
_SQLITE_EXIST: Final = f"SELECT count(*) = {len(NAMES)} FROM sqlite_master WHERE name IN {NAMES}"
#: The catalogue also lists the tables that the role may not use.
_PLACES: Final = f"""
    SELECT CAST(nspname AS TEXT), nspname = ANY(current_schemas(false)) AS is_on_path,
        has_schema_privilege(oid, 'USAGE')
    FROM pg_namespace
    WHERE oid IN (SELECT relnamespace FROM pg_class WHERE relname IN {NAMES})
    ORDER BY array_position(current_schemas(false), nspname), nspname"""
_SEARCH_PATH: Final = """
    SELECT source, current_schema() = current_user FROM pg_settings WHERE name = 'search_path'"""
#: Values of `pg_settings.source`.
_SET_BY_CONNECTION: Final = ("client", "session")
_SET_FOR_ROLE: Final = ("user", "database user")
_HOW_TO_CREATE: Final = "run your migrations, or the statements that `logd outbox sql` prints"
_SCHEMAS_SHOWN: Final = 5
#: "logd" in ASCII.
_ADVISORY_LOCK: Final = 0x6C6F6764


class TableSchema(NamedTuple):
    """A schema that has tables of logd, as one connection sees it."""

    schema: str
    is_on_path: bool
    is_usable: bool


def definitions(schema: str | None, *, is_sqlite: bool) -> list[str]:
    """A statement for each table, which creates it if it is missing."""
    statements = []
    for name, columns in _TABLES.items():
        spelled = columns.strip().format_map(_SQLITE if is_sqlite else _POSTGRES)
        lines = re.sub(r",\s+(?![^(]*\))", ",\n    ", spelled)
        statements.append(f"CREATE TABLE IF NOT EXISTS {qualified(name, schema)} (\n    {lines}\n)")
    return statements


async def exist(link: Link) -> bool:
    if link.is_sqlite:
        found = await link.run(_SQLITE_EXIST)
    else:
        each = (f"to_regclass('{qualified(name, link.schema)}') IS NOT NULL" for name in NAMES)
        found = await link.run("SELECT " + " AND ".join(each))
    return bool(found.rows[0][0])


async def places(link: Link) -> list[TableSchema]:
    """Those on the search path come first, in its order."""
    return [] if link.is_sqlite else list(map(TableSchema._make, (await link.run(_PLACES)).rows))


async def create(link: Link, *, is_allowed: bool = True) -> None:
    """Create those that are missing, in the open transaction. Raises DatabaseError."""
    schema = None
    if not link.is_sqlite:
        # IF NOT EXISTS does not see a table that another transaction is creating.
        await link.run(f"SELECT 1 FROM pg_advisory_xact_lock({_ADVISORY_LOCK})")
        schema = await _schema_for_missing(link)
    if not is_allowed:
        others = [place for place in await places(link) if place.schema != schema]
        where = f" here, but has some in {_listed(others)}" if others else ""
        raise TablesMissingError(f"the database lacks tables of logd{where}", hint=_HOW_TO_CREATE)
    if not link.is_sqlite:
        await _check_privilege(link, schema)
    for statement in definitions(schema, is_sqlite=link.is_sqlite):
        await link.run(statement)


async def _schema_for_missing(link: Link) -> str | None:
    """Refuses a second set of tables that nobody has asked for: its rows would have no relay, and
    its offsets and keys would start from nothing."""
    if link.schema is not None:
        if (await link.run(f"SELECT to_regnamespace('{quoted(link.schema)}') IS NULL")).rows[0][0]:
            raise DatabaseError(
                f"the database has no schema {link.schema!r}",
                hint=f"check the name, or {_HOW_TO_CREATE}",
            )
        return link.schema
    if not (found := await places(link)):
        return None
    if found[0].is_on_path:
        return found[0].schema
    [(source, has_own_schema)] = (await link.run(_SEARCH_PATH)).rows
    is_kept_apart = has_own_schema and not any(place.is_usable for place in found)
    if is_kept_apart or source in _SET_BY_CONNECTION + _SET_FOR_ROLE:
        return None
    raise DatabaseError(
        f"the tables of logd are in {_listed(found)}, which is not on this role's search path",
        hint=f"name that schema with {HOW_TO_NAME}; for a second set of tables, name another",
    )


async def _check_privilege(link: Link, schema: str | None) -> None:
    statement = "SELECT has_schema_privilege(coalesce(%s, current_schema()), 'CREATE')"
    if not (await link.run(statement, schema)).rows[0][0]:
        raise TablesMissingError(
            "the database lacks tables of logd, and this role may not create them in "
            + (f"schema {schema!r}" if schema else "the first schema of its search path"),
            hint=_HOW_TO_CREATE,
        )


async def note_on_others(link: Link) -> str:
    """What to tell of tables in schemas that `link` does not read; empty: nothing."""
    found = [] if link.schema else await places(link)
    if len(found) < 2:
        return ""
    return (
        f"only the outbox in {_listed(found[:1])} is read, but {_listed(found[1:])} has tables "
        f"of logd too; name the right one with {HOW_TO_NAME}"
    )


async def has_own_search_path(link: Link) -> bool:
    return (await link.run(_SEARCH_PATH)).rows[0][0] in _SET_BY_CONNECTION


def _listed(found: Sequence[TableSchema]) -> str:
    names = ", ".join(repr(place.schema) for place in found[:_SCHEMAS_SHOWN])
    more = len(found) - _SCHEMAS_SHOWN
    return f"schema {names}" + (f" and {more} more" if more > 0 else "")


def checked_name(what: str, name: object) -> str:
    """Text that both databases store as it is. Raises ConfigError."""
    data = name.encode(errors="replace") if isinstance(name, str) else b""
    if not 0 < len(data) <= NAME_BYTES_MAX or b"\0" in data or data.decode() != name:
        raise ConfigError(
            f"{what} is {name!r:.80}", hint=f"a str of 1 to {NAME_BYTES_MAX} bytes, without NUL"
        )
    return data.decode()

"""The tables that logd keeps in the application's database. Their names are fixed."""

from __future__ import annotations

from typing import Final

from logd_wire.errors import ConfigError

from logd_client._sql.link import Link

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
_SQLITE_EXIST: Final = (
    f"SELECT count(*) = {len(_TABLES)} FROM sqlite_master WHERE name IN {tuple(_TABLES)}"
)
_POSTGRES_EXIST: Final = "SELECT " + " AND ".join(
    f"to_regclass('{name}') IS NOT NULL" for name in _TABLES
)
#: "logd" in ASCII.
_ADVISORY_LOCK: Final = 0x6C6F6764


async def exist(link: Link) -> bool:
    found = await link.run(_SQLITE_EXIST if link.is_sqlite else _POSTGRES_EXIST)
    return bool(found.rows[0][0])


async def create(link: Link) -> None:
    """Create those that are missing, in the open transaction."""
    if not link.is_sqlite:
        # IF NOT EXISTS does not see a table that another transaction is creating.
        await link.run(f"SELECT 1 FROM pg_advisory_xact_lock({_ADVISORY_LOCK})")
    for name, columns in _TABLES.items():
        spelled = columns.format_map(_SQLITE if link.is_sqlite else _POSTGRES)
        await link.run(f"CREATE TABLE IF NOT EXISTS {name} ({spelled})")


def checked_name(what: str, name: object) -> str:
    """Text that both databases store as it is. Raises ConfigError."""
    data = name.encode(errors="replace") if isinstance(name, str) else b""
    if not 0 < len(data) <= NAME_BYTES_MAX or b"\0" in data or data.decode() != name:
        raise ConfigError(
            f"{what} is {name!r:.80}", hint=f"a str of 1 to {NAME_BYTES_MAX} bytes, without NUL"
        )
    return data.decode()

"""`consumer.run(database=)`: the next offset is stored in the transaction of the effects."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

from logd_wire.errors import ClosedError, ConfigError, ForkError

from logd_client._consumer.span import Fault
from logd_client._core.group_member import Held
from logd_client._sql.connection import Connection
from logd_client._sql.cursor import BaseCursor
from logd_client._sql.database import BaseDatabase
from logd_client._sql.errors import DatabaseError, DatabaseUnavailableError, is_conflict
from logd_client.values import TopicPartition

#: A partition whose row is only claimed.
_NOWHERE: Final = -1
_ROW: Final = "group_id = %s AND topic_id = %s AND partition = %s"


class Offsets:
    """The SQL transactions of one `run`. Its methods are those of a `Unit`."""

    def __init__(self, database: BaseDatabase[Any], group_id: str | None) -> None:
        if group_id is None:
            raise ConfigError(
                "run(database=...) needs a group_id, under which it stores the offsets",
                hint="Consumer(..., group_id=...)",
            )
        self._pool, self._cursor_type = database._pool, database._cursor_type
        self._group = group_id
        #: What the database had for each partition, as far as this member knows.
        self._known: dict[Held, int] = {}
        self._open: tuple[Connection, BaseCursor] | None = None

    def bind(self, handler: Callable[..., object]) -> Callable[[Any], object]:
        mode = self._pool.mode
        if inspect.iscoroutinefunction(handler) and not mode.is_async:
            raise ConfigError("the handler is a coroutine", hint="use logd_client.aio")
        if _takes_one_argument(handler):
            # `on_error` would otherwise skip every record for its TypeError.
            raise ConfigError(
                "with database=, the handler gets two arguments, and this one takes one",
                hint="def handler(tx, record)",
            )

        def blocking(item: object) -> None:
            assert self._open is not None
            handler(self._open[1], item)
            # An error that the handler has caught is this record's, not the next one's.
            self._open[0].check_transaction()

        async def awaiting(item: object) -> None:
            assert self._open is not None
            await mode.call(handler, self._open[1], item)
            self._open[0].check_transaction()

        return awaiting if mode.is_async else blocking

    async def positions(self, partitions: Sequence[Held]) -> Mapping[TopicPartition, int]:
        async with self._pool.connection() as connection:
            found = await connection.run(
                "SELECT topic_id, partition, next FROM logd_offsets WHERE group_id = %s",
                self._group,
            )
        stored = {(topic_id, partition): offset for topic_id, partition, offset in found.rows}
        for held in partitions:
            self._known[held] = stored.get(self._row_of(held)[1:], _NOWHERE)
        return {held.tp: self._known[held] for held in partitions if self._known[held] >= 0}

    async def begin(self) -> None:
        connection = await self._pool.begin()
        self._open = connection, self._cursor_type(connection)

    async def claim(self, partition: Held) -> bool:
        assert self._open is not None
        run, row, known = self._open[0].run, self._row_of(partition), self._known[partition]
        if known == _NOWHERE:
            await run(
                "INSERT INTO logd_offsets (group_id, topic_id, partition, topic, next) "
                "VALUES (%s, %s, %s, %s, %s) ON CONFLICT DO NOTHING",
                *row,
                partition.tp.topic,
                _NOWHERE,
            )
        locked = await run(
            f"UPDATE logd_offsets SET next = next WHERE {_ROW} AND next = %s", *row, known
        )
        return locked.rowcount == 1

    async def commit(self, offsets: Mapping[Held, int]) -> None:
        assert self._open is not None
        connection, cursor = self._open
        for held, offset in offsets.items():
            statement = f"UPDATE logd_offsets SET next = %s WHERE {_ROW}"
            await connection.run(statement, offset, *self._row_of(held))
        cursor._end()
        self._open = None
        await self._pool.commit(connection)
        self._known.update(offsets)

    async def abort(self) -> None:
        if self._open is not None:
            (connection, cursor), self._open = self._open, None
            cursor._end()
            await self._pool.abort(connection)

    def fault(self, error: Exception) -> Fault:
        if isinstance(error, DatabaseUnavailableError) or is_conflict(error):
            # A database that has never answered is more likely misspelled than restarting.
            return Fault.FATAL if self._pool.is_sqlite is None else Fault.PASSING
        is_fatal = isinstance(error, DatabaseError | ClosedError | ForkError)
        return Fault.FATAL if is_fatal else Fault.RECORD

    def _row_of(self, held: Held) -> tuple[str, str, int]:
        return self._group, held.topic_id.hex(), held.tp.partition


def _takes_one_argument(handler: Callable[..., object]) -> bool:
    """False if in doubt: a wrapper such as `idempotent` may take more than its signature says."""
    is_plain = inspect.isfunction(handler) or inspect.ismethod(handler)
    if not is_plain or hasattr(handler, "__wrapped__"):
        return False
    parameters = inspect.signature(handler).parameters.values()
    kinds = [each.kind for each in parameters if each.kind < each.KEYWORD_ONLY]
    return len(kinds) == 1 and kinds[0] is not inspect.Parameter.VAR_POSITIONAL

"""`consumer.run(database=)`: the next offset is stored in the transaction of the effects."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Coroutine, Mapping
from typing import Any, NamedTuple, TypeVar

from logd_wire.errors import ClosedError, ConfigError, ForkError

from logd_client._annotations import signature_of
from logd_client._consumer.span import Fault, Places, Reached
from logd_client._core.consumer.group_member import Held
from logd_client._core.consumer.partition_reader import PartitionReader
from logd_client._engine.consumer.engine import ConsumerEngine
from logd_client._engine.consumer.probes import fingerprint
from logd_client._runtime import Lifecycle
from logd_client._sql import positions
from logd_client._sql.connection import PooledConnection
from logd_client._sql.cursor import BaseCursor
from logd_client._sql.database import BaseDatabase
from logd_client._sql.errors import DatabaseError, DatabaseUnavailableError, is_conflict
from logd_client._sql.history import Receipt, Stamp
from logd_client._sql.survey import Survey, key_of
from logd_client._user_functions import (
    NotRunError,
    awaited,
    check_function,
    check_result,
    is_coroutine_function,
)

T = TypeVar("T")


class _Known(NamedTuple):
    """A partition's position in the database, as far as this member knows."""

    reader: PartitionReader
    stamp: Stamp
    #: As `Receipt.first`.
    first: int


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
        self._known: dict[Held, _Known] = {}
        self._open: tuple[PooledConnection, BaseCursor] | None = None

    def bind(self, handler: Callable[..., object]) -> Callable[[Any], object]:
        mode = self._pool.mode
        if is_coroutine_function(handler) and not mode.is_async:
            raise ConfigError("the handler is a coroutine", hint="use logd_client.aio")
        check_function("the handler", handler, can_await=True)
        if _takes_one_argument(handler):
            # `on_error` would otherwise skip every record for its TypeError.
            raise ConfigError(
                "with database=, the handler gets two arguments, and this one takes one",
                hint="def handler(tx, record)",
            )

        def blocking(item: object) -> None:
            assert self._open is not None
            check_result("the handler", handler(self._open[1], item))
            # An error that the handler has caught is this record's, not the next one's.
            self._open[0].check_transaction()

        async def awaiting(item: object) -> None:
            assert self._open is not None
            answer = await mode.call(handler, self._open[1], item)
            check_result("the handler", await awaited(answer))
            self._open[0].check_transaction()

        return awaiting if mode.is_async else blocking

    async def positions(
        self, life: Lifecycle[ConsumerEngine], readers: Mapping[PartitionReader, Held]
    ) -> Places:
        survey = Survey(life.use(), self._group, readers)
        sought = {each.tp for each in readers if each.sought and not each.metadata}
        await self._on_io_thread(life, survey.ask_group())
        async with self._pool.connection() as connection:
            rows = await positions.read(connection, self._group)
        found = await self._on_io_thread(life, survey.ask_logs(rows, sought))
        stamps = {tp: evidence.verified() for tp, evidence in found.items()}
        # A partition gets its row before its first record, so that a dump says where it begins.
        changes = [
            (key, tp.topic, stamp)
            for tp, stamp in stamps.items()
            if rows.own(key := survey.keys[tp]) != (stamp.next, stamp)
        ]
        if changes:
            async with self._pool.transaction() as connection:
                for key, topic, stamp in sorted(changes):
                    # If another member was faster, `claim` notices it.
                    await rows.replace(connection, key, topic, stamp)
        places: Places = {**survey.postponed}
        for reader, held in readers.items():
            self._known.pop(held, None)
            if held.tp in found:
                stamp, receipt = stamps[held.tp], found[held.tp].receipt
                self._note(held, _Known(reader, stamp, -1 if receipt is None else receipt.first))
                # A restored log may have records where the old one had markers behind that record.
                places[held.tp] = stamp.offset + 1 if stamp.fingerprint else stamp.next
        return places

    async def _on_io_thread(
        self, life: Lifecycle[ConsumerEngine], call: Coroutine[Any, Any, T]
    ) -> T:
        return await life.arun(call) if self._pool.mode.is_async else life.run(call, "run")

    def _note(self, held: Held, known: _Known) -> None:
        self._known[held] = known
        known.reader.metadata = Receipt(known.first, known.stamp.next).text()

    async def begin(self) -> None:
        connection = await self._pool.begin(for_application=True)
        self._open = connection, self._cursor_type(connection)

    async def claim(self, partition: Held) -> bool:
        assert self._open is not None
        key, known = key_of(self._group, partition), self._known.get(partition)
        return known is not None and await positions.lock(
            self._open[0], key, partition.tp.topic, known.stamp.next
        )

    async def commit(self, offsets: Mapping[Held, Reached]) -> None:
        assert self._open is not None
        connection, cursor = self._open
        stamps = {held: _moved(self._known[held].stamp, each) for held, each in offsets.items()}
        for held, stamp in stamps.items():
            await positions.write(connection, key_of(self._group, held), held.tp.topic, stamp)
        cursor._end()
        self._open = None
        await self._pool.commit(connection)
        for held, stamp in stamps.items():
            self._note(held, self._known[held]._replace(stamp=stamp))

    async def abort(self) -> None:
        if self._open is not None:
            (connection, cursor), self._open = self._open, None
            cursor._end()
            await self._pool.abort(connection)

    def fault(self, error: Exception) -> Fault:
        if isinstance(error, DatabaseUnavailableError) or is_conflict(error):
            # A database that has never answered is more likely misspelled than restarting.
            return Fault.FATAL if self._pool.is_sqlite is None else Fault.PASSING
        is_fatal = isinstance(error, DatabaseError | ClosedError | ForkError | NotRunError)
        if self._open is not None and self._open[0].has_conflict:
            # The handler has caught the conflict, and this error follows from it.
            return Fault.PASSING
        if not is_fatal and self._open is not None and self._open[0].is_broken:
            # A handler that uses `tx.connection` gets the driver's own error for an outage.
            return Fault.PASSING
        return Fault.FATAL if is_fatal else Fault.RECORD


def _moved(stamp: Stamp, reached: Reached) -> Stamp:
    if reached.last is not None:
        last = reached.last
        return Stamp(stamp.cluster_id, reached.offset, last.offset, fingerprint(last))
    return stamp if reached.offset == stamp.next else Stamp(stamp.cluster_id, reached.offset)


def _takes_one_argument(handler: Callable[..., object]) -> bool:
    """False if in doubt: a wrapper such as `idempotent` may take more than its signature says."""
    is_plain = inspect.isfunction(handler) or inspect.ismethod(handler)
    if not is_plain or hasattr(handler, "__wrapped__"):
        return False
    parameters = signature_of(handler).parameters.values()
    kinds = [each.kind for each in parameters if each.kind < each.KEYWORD_ONLY]
    return len(kinds) == 1 and kinds[0] is not inspect.Parameter.VAR_POSITIONAL

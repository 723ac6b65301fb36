"""What the Outboxes of both clients share."""

from __future__ import annotations

from abc import ABC, abstractmethod
from concurrent.futures import Future
from typing import Any, ClassVar

from logd_wire.errors import ConfigError

from logd_client._config import integer
from logd_client._producing import BaseProducer
from logd_client._sql import rows
from logd_client._sql.database import BaseDatabase, checked_database
from logd_client._sql.joining import join
from logd_client._sql.relay import STOP_TIMEOUT_S, OutboxRelay
from logd_client._sql.store import FailedRow, Store
from logd_client._stopping.service import Service
from logd_client._stopping.shutdown import Stoppable


class BaseOutbox(ABC):
    """The base of both Outboxes: their name and database."""

    _database_type: ClassVar[type[BaseDatabase[Any]]]
    _producer_type: ClassVar[type[BaseProducer]]

    def __init__(self, database: BaseDatabase[Any], name: str = "default") -> None:
        self._pool = checked_database(database, self._database_type)._pool
        self._store = Store(self._pool)
        self.name = rows.checked_outbox(name)
        self._closed = False
        #: For each call of `relay` in progress, what is done at its end.
        self._relays: list[Future[None]] = []

    @abstractmethod
    def close(self) -> object:
        """Set `_closed`."""

    async def _add(self, tx: object, record: tuple[str, rows.Row]) -> str:
        record_id, row = record
        await rows.insert(await join(tx, self._pool.mode, self._pool), self.name, row)
        return record_id

    async def _relay(self, producer: object, *, standby: bool) -> None:
        if not isinstance(producer, self._producer_type):
            raise ConfigError(
                f"the producer is a {type(producer).__module__}.{type(producer).__name__}",
                hint=f"pass a {self._pool.mode.package}.Producer",
            )
        for option in ("key_serializer", "value_serializer"):
            if producer._options.get(option) is not None:
                raise ConfigError(
                    f"the relay of outbox {self.name!r} would not use the producer's {option}",
                    hint="give it a producer without one, and pass encoded bytes to outbox.add",
                )
        relay = OutboxRelay(
            self._pool, [self.name], producer, lambda: self._closed, standby=standby
        )
        run = Stoppable(self.close, timeout_s=STOP_TIMEOUT_S, abort_s=0)
        async with self._pool.mode.enter(Service(run, is_real=producer._environment.has_threads)):
            self._relays.append(ended := Future[None]())
            try:
                await relay.run()
            finally:
                self._relays.remove(ended)
                ended.set_result(None)

    async def _pending(self) -> int:
        return sum(each.waiting for each in await self._store.backlog(self.name))

    async def _failed(self, limit: int) -> list[FailedRow]:
        return await self._store.failed(self.name, integer("limit", limit, 1, 2**31 - 1))

    def __repr__(self) -> str:
        return f"<Outbox {self.name!r} in {self._pool.source.where}>"

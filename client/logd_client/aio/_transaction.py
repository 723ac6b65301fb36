"""A producer's transactions. `make sync-admin` generates the synchronous ones."""

from __future__ import annotations

from types import TracebackType
from typing import TYPE_CHECKING, Protocol, Self

from logd_wire.errors import (
    ClosedError,
    ConfigError,
    FencedError,
    TransactionAbortedError,
    TransactionStateError,
)

from logd_client._producing import Appender, BaseProducer
from logd_client._runtime import END_SECONDS
from logd_client._shield import Shield
from logd_client.transaction_values import EndedTransaction, TransactionId
from logd_client.values import Committable

if TYPE_CHECKING:
    from logd_client._core.producer.transaction import Progress
    from logd_client._engine.consumer.engine import ConsumerEngine
    from logd_client._runtime import Lifecycle


class AnyConsumer(Protocol):
    """A `Consumer` of either client."""

    _life: Lifecycle[ConsumerEngine]


class Transaction:
    """The context manager of one transaction; `Producer.transaction` makes it."""

    def __init__(self, appender: Appender) -> None:
        self._appender = appender
        self._life = appender.life
        self._progress: Progress | None = None

    @property
    def id(self) -> TransactionId:
        """Its identity, by which `last_transaction` names it. It is known inside of the block."""
        if self._progress is None:
            raise TransactionStateError(
                "the transaction has not begun", hint="`with producer.transaction() as it:`"
            )
        return self._progress.id

    async def __aenter__(self) -> Self:
        await self._begin()
        return self

    async def __aexit__(
        self,
        exc_type: type[BaseException] | None,
        exc_value: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        if exc_type is None:
            await self._commit()
            return
        try:
            await self._abort()
        except FencedError as fenced:
            # Whoever is told to do it again has to learn that this is of no use.
            if isinstance(exc_value, TransactionAbortedError):
                raise fenced from None

    async def _begin(self) -> None:
        engine = self._appender.transactional()
        while (progress := engine.begin()) is None:
            await self._life.arun(engine.last_transaction())
        self._progress = progress

    async def _commit(self) -> None:
        engine, progress = self._appender.transactional(), self._progress
        assert progress is not None
        try:
            await self._life.arun(engine.commit(progress))
        finally:
            # Interrupted before the coordinator was asked.
            engine.abort(progress)

    async def _abort(self) -> None:
        """Raises FencedError. It leaves alone what `close` has aborted, or a parent process has."""
        if self._progress is None or self._appender.is_inherited():
            return
        try:
            engine = self._appender.transactional()
            engine.abort(self._progress)
            async with Shield(END_SECONDS):
                await self._life.arun(engine.aborted())
        except ClosedError:
            return


class TransactionCalls(BaseProducer):
    """The base of `Producer` with the calls that need a `transactional_id`."""

    def transaction(self) -> Transaction:
        """A block whose records and offsets take effect together: it commits at its end, and an
        exception aborts it and passes. The first one fences earlier producers with the same id.

        Raises TransactionAbortedError (nothing of it counts: do it again), FencedError (another
        producer has the id: stop), or OutcomeUnknownError (see `last_transaction`).
        """
        self._appender.need_transactional_id()
        return Transaction(self._appender)

    async def send_offsets(self, consumer: AnyConsumer, offsets: Committable = None) -> None:
        """Commit offsets of the consumer's group with the open transaction. `offsets` as in
        `Consumer.commit`; None: behind everything that was returned so far.

        The consumer commits nothing by itself from now on. RebalanceError: a partition has gone to
        another member. The transaction is lost, and the consumer returns again what is not
        committed.
        """
        engine = self._appender.transactional()
        membership = getattr(consumer, "_membership", None)
        if membership is None:
            raise ConfigError(
                f"send_offsets takes a consumer, not {type(consumer).__name__}",
                hint="send_offsets(consumer), or send_offsets(consumer, offsets)",
            )
        reader = consumer._life.use()
        membership.group_of(reader, "send_offsets")
        call = engine.send_offsets(reader, lambda: membership.offsets_of(reader, offsets))
        await self._life.arun(call)

    async def last_transaction(self) -> EndedTransaction | None:
        """The transaction of this id that has ended last, and how; None: there is none.

        A new producer fences those before it, aborts what they left open, and tells of their last
        transaction that wrote something. After an OutcomeUnknownError it waits for the outcome, and
        raises that error again while no coordinator answers.
        """
        engine = self._appender.transactional()
        return await self._life.arun(engine.last_transaction())

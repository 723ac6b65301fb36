"""The consumer for asyncio."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Mapping, Sequence
from concurrent.futures import Future
from types import TracebackType
from typing import TYPE_CHECKING, Any, Self, TypeVar, Unpack, overload

from logd_wire import shortcut
from logd_wire.errors import ClosedError

from logd_client._config import ConsumerOptions, options_from
from logd_client._consumer.membership import ON_COMMIT, OnCommit, tell_committed
from logd_client._consumer.state import only_of
from logd_client._consumer.time_search import time_range
from logd_client._consumer.to_end import ReadToEnd
from logd_client._runtime import END_SECONDS
from logd_client._shield import Shield
from logd_client._user_functions import check_function
from logd_client.aio._consumer.calls import ConsumerCalls
from logd_client.values import Committable, Deserializer, Record, Time, TopicPartition

K_co = TypeVar("K_co", covariant=True)
V_co = TypeVar("V_co", covariant=True)
K = TypeVar("K")
V = TypeVar("V")


class Consumer(ConsumerCalls[K_co, V_co]):
    """Reads records of all partitions of `topics`, or of those given to `assign`; with a
    `group_id` those that the group gives to this member of it.

    A partition begins at the position given by a seek, or where its group has committed; without
    both `auto_offset_reset` decides, and its default "error" raises NoOffsetError at the first
    read. Nothing happens before the first use. Times are in milliseconds, sizes in bytes, as the
    names say; `timeout` arguments are seconds.

    In a group what was returned is finished when the reader comes back for more, and only what is
    finished is committed by itself (`enable_auto_commit`), from time to time, when a partition
    goes, and at `close`. Whoever reads with several threads or tasks commits records instead. The
    heartbeat does not depend on the reader: a handler may take as long as it likes, and keeps its
    partitions; only when one of them has to go, it has `rebalance_timeout_ms` to come back.

    The options are those of `logd_client.Consumer`.
    """

    if TYPE_CHECKING:
        # Type checkers infer the types of keys and values only from overloads of this class.

        @overload
        def __init__(
            self: Consumer[bytes, bytes],
            *topics: str,
            bootstrap_servers: str | Sequence[str] | None = ...,
            **options: Unpack[ConsumerOptions],
        ) -> None: ...
        @overload
        def __init__(
            self: Consumer[K, bytes],
            *topics: str,
            bootstrap_servers: str | Sequence[str] | None = ...,
            key_deserializer: Deserializer[K],
            **options: Unpack[ConsumerOptions],
        ) -> None: ...
        @overload
        def __init__(
            self: Consumer[bytes, V],
            *topics: str,
            bootstrap_servers: str | Sequence[str] | None = ...,
            value_deserializer: Deserializer[V],
            **options: Unpack[ConsumerOptions],
        ) -> None: ...
        @overload
        def __init__(
            self: Consumer[K, V],
            *topics: str,
            bootstrap_servers: str | Sequence[str] | None = ...,
            key_deserializer: Deserializer[K],
            value_deserializer: Deserializer[V],
            **options: Unpack[ConsumerOptions],
        ) -> None: ...
        def __init__(self, *arguments: Any, **options: Any) -> None: ...

    @classmethod
    def from_config(cls, conf: Mapping[str, Any], *topics: str) -> Consumer[Any, Any]:
        """Make one from Kafka's dotted names, such as `{"bootstrap.servers": "localhost:7171"}`."""
        made: Consumer[Any, Any] = cls(*topics, **options_from("Consumer", conf))
        return made

    # ---- reading ---------------------------------------------------------------------------

    def __aiter__(self) -> AsyncIterator[Record[K_co, V_co]]:
        """Records as they come. Ends after `consumer_timeout_ms` without one (None: never), after
        `wakeup`, and when the consumer is closed meanwhile."""
        return shortcut(self._records(), self._read_state.fetcher.outlet, self._slice)

    async def _records(self) -> AsyncGenerator[Record[K_co, V_co], None]:
        state, fetcher = self._read_state, self._read_state.fetcher
        while True:
            # Not started: another subscription is to take effect.
            if state.started:
                for decoded in fetcher.outlet:
                    yield decoded
                    if self._slice.over():
                        await self._give_way()
            try:
                record = await self._wait_unless_idle()
            except ClosedError:
                return
            if record is None:
                return
            yield record
            await self._give_way()

    def read_to_end(self) -> AsyncIterator[Record[K_co, V_co]]:
        """Every record from the current positions to the ends of the partitions, for `async for`.

        This call asks for the ends, and the first step of the loop waits for the answer. Otherwise
        it is like `logd_client.Consumer.read_to_end`: it raises rather than end early.
        """
        read = ReadToEnd(self._read_state, self._membership, self._environment.monotonic_s)
        found = self._life.submit(read.find_ends())
        return shortcut(self._records_to_end(read, found), read.outlet, self._slice)

    async def read_between(
        self, since: Time | None, until: Time | None = None
    ) -> AsyncIterator[Record[K_co, V_co]]:
        """`logd_client.Consumer.read_between`, for `async for`."""
        times = time_range(since, until)
        async for offsets in self.offsets_between(await self._offsets_to_replay(), *times):
            read = ReadToEnd(self._read_state, self._membership, self._environment.monotonic_s)
            narrowed = self._life.submit(read.narrow_to(offsets))
            async for record in self._records_to_end(read, narrowed):
                if times.holds(record.timestamp_ms):
                    yield record

    async def _records_to_end(
        self, read: ReadToEnd, found: Future[None]
    ) -> AsyncGenerator[Record[K_co, V_co], None]:
        # Through `arun`, which tells a close from the cancellation of this task.
        await self._life.arun(_outcome(found))
        fetcher = await self._reader()
        while True:
            await self._tell()
            if fetcher.heavy():
                await self._prepare(fetcher, None)
            if (record := read.take()) is not None:
                yield record
                for decoded in read.outlet:
                    yield decoded
                    if self._slice.over():
                        await self._give_way()
            elif (deadline := read.wait_until_s()) is None:
                return
            elif not await self._wait(fetcher, None, deadline):
                read.check_wakeup()

    async def getone(
        self, *partitions: TopicPartition, timeout: float | None = None
    ) -> Record[K_co, V_co] | None:
        """The next record (of `partitions`, if given); None after `timeout` seconds or `wakeup`."""
        is_quick = not partitions and not self._slice.over()
        record = self._read_state.take_decoded() if is_quick else None
        return await self._wait_one(only_of(partitions), timeout) if record is None else record

    # ---- commits ---------------------------------------------------------------------------

    def commit_async(self, offsets: Committable = None, callback: OnCommit | None = None) -> None:
        """The same without waiting. `callback` is called on this loop. A partition's commits are
        made in the order of the calls, and those that wait are merged.

        Raises ConfigError if `callback` is a coroutine or generator function.
        """
        check_function(ON_COMMIT, callback, can_await=False)
        engine = self._life.use()
        wanted = self._membership.offsets_of(engine, offsets)
        future = asyncio.wrap_future(self._life.submit(engine.commit_merged(wanted)))
        future.add_done_callback(lambda done: tell_committed(done, wanted, callback))

    # ---- the end ---------------------------------------------------------------------------

    async def close(self) -> None:
        """Stop reading; a read that waits ends. A group is told, what is finished committed, and
        partitions go to the other members at once. Idempotent.

        It does so in a cancelled scope of anyio too. If it is interrupted, it goes on in the
        background."""
        try:
            async with Shield(END_SECONDS):
                await self._hand_over()
        finally:
            engine = self._life.end()
            if engine is not None:
                engine.fetcher.close()
                self._life.close(engine)
            await self._life.until_closed()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self,
        exc_type: type[BaseException] | None,
        exc_value: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self._membership.end_block(exc_value)
        await self.close()


async def _outcome(future: Future[None]) -> None:
    await asyncio.wrap_future(future)

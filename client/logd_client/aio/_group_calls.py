"""The consumer for asyncio as a member of a group: subscribing, committing, handlers."""

from __future__ import annotations

import asyncio
import inspect
import logging
from collections.abc import Awaitable, Callable
from typing import Any, Generic, TypeVar

from logd_wire.errors import ClosedError

from logd_client._consuming import checked
from logd_client._core.fetch_state import News
from logd_client._core.fetcher import Fetcher
from logd_client._grouping import Committable, OnCommit, tell_committed
from logd_client._plain_calls import PlainCalls
from logd_client._running import BatchView, Run, Work, check_handlers
from logd_client._runtime import until_done
from logd_client.aio._turns import TakesTurns
from logd_client.on_error import DeadLetter, OnError, Stop, stop
from logd_client.values import Record, TopicPartition

logger = logging.getLogger("logd.client.consumer")

K_co = TypeVar("K_co", covariant=True)
V_co = TypeVar("V_co", covariant=True)
K = TypeVar("K")
V = TypeVar("V")


class Batch(BatchView[K, V]):
    """What `each_batch` is called with."""

    async def commit(self) -> None:
        """Commit what is resolved; nothing, when the partition has gone."""
        offsets = self._to_commit()
        if offsets:
            await self._life.arun(self._engine.commit(offsets))

    async def commit_if_necessary(self) -> None:
        """The same, if `auto_commit_interval_ms` has passed since the last commit; with
        `enable_auto_commit=False`, where nothing else commits, each time."""
        if self._commit_is_due():
            await self.commit()


class GroupCalls(PlainCalls, TakesTurns, Generic[K_co, V_co]):
    """See the module."""

    async def _reader(self) -> Fetcher:
        raise NotImplementedError

    async def _wait(
        self, fetcher: Fetcher, only: frozenset[TopicPartition] | None, deadline: float | None
    ) -> bool:
        raise NotImplementedError

    # ---- membership ------------------------------------------------------------------------

    async def unsubscribe(self) -> None:
        """Leave the group. What was finished is committed, if that was chosen."""
        group = self._grouping.to_leave()
        try:
            await self._hand_over()
        finally:
            self._grouping.unsubscribe()
            if group is not None:
                await until_done(self._life.finish(group.leave))

    # ---- commits ---------------------------------------------------------------------------

    async def commit(self, offsets: Committable = None) -> None:
        """Store where to go on: behind a record or several, at offsets, or behind everything that
        was returned, or given to a handler, so far. Nothing new to store is no error, and no call.

        Raises RebalanceError when the partition may be another member's.
        """
        engine = self._life.use()
        wanted = self._grouping.offsets_of(engine, offsets)
        await self._life.arun(engine.commit(wanted))

    def commit_async(self, offsets: Committable = None, callback: OnCommit | None = None) -> None:
        """The same without waiting. `callback` is called on this loop. Commits are made in the
        order of the calls."""
        engine = self._life.use()
        wanted = self._grouping.offsets_of(engine, offsets)
        future = asyncio.wrap_future(self._life.submit(engine.commit(wanted)))
        future.add_done_callback(lambda done: tell_committed(done, wanted, callback))

    async def committed(self, partition: TopicPartition) -> int | None:
        """What the group has committed: the next offset to read; None: nothing."""
        tp = checked(partition)
        engine = self._life.use()
        group = self._grouping.group_of(engine, "committed")
        return (await self._life.arun(group.offsets.fetch([tp]))).get(tp)

    # ---- what the application is told ------------------------------------------------------

    async def _tell(self) -> None:
        """Call what the application wants to hear of. Every read begins with it."""
        await self._give_way()
        reading = self._life.use().reading
        while (announcement := reading.next_announcement()) is not None:
            callback = self._grouping.callbacks.of(announcement.news)
            try:
                if callback is not None:
                    await _result(callback(list(announcement.partitions)))
            except BaseException as problem:
                reading.not_announced(announcement, problem)
                raise
            reading.announced(announcement)

    async def _hand_over(self) -> None:
        """Stop reading, and tell the application that what it has is going."""
        group = self._grouping.to_leave()
        if group is None:
            return
        partitions = await self._life.arun(group.stop_reading())
        # Of what it lost before it may not have heard yet.
        await self._tell()
        callback = self._grouping.callbacks.of(News.REVOKED)
        if partitions and callback is not None:
            await _result(callback(list(partitions)))

    # ---- handlers --------------------------------------------------------------------------

    async def run(
        self,
        each_record: Callable[[Record[K_co, V_co]], object] | None = None,
        *,
        each_batch: Callable[[Batch[K_co, V_co]], object] | None = None,
        on_error: OnError | None = None,
        max_records: int | None = None,
    ) -> None:
        """Call a handler, a coroutine or not, with what comes, record by record or by batches of
        one partition, until `wakeup`, `close`, or so long as `consumer_timeout_ms` says without
        one.

        Only what handlers have finished is committed by itself. `on_error` (see
        `logd_client.on_error`; default: stop) says what becomes of a record at which the handler
        raises, or that a deserializer refuses; a partition that waits for another attempt does not
        keep the others waiting.
        """
        check_handlers(each_record, each_batch, on_error)
        engine = self._life.use()
        count = self._front.most(max_records)
        run = Run(engine, on_error or stop(), count, self._environment.monotonic_s)
        handler = self._by_record(each_record) if each_record else _by_batch(each_batch)
        try:
            fetcher = await self._reader()
            if topic := run.dead_letter_topic:
                await self._life.arun(run.check_dead_letter_topic(topic))
            while await self._run_once(run, fetcher, handler):
                pass
        except ClosedError:
            if not self._life.closed:
                raise
        finally:
            run.end()

    async def _run_once(
        self, run: Run, fetcher: Fetcher, handler: Callable[[Batch[Any, Any]], Awaitable[None]]
    ) -> bool:
        """Handle what is there, or wait for something; False: that was all."""
        run.begin_wait(self._front.iteration_seconds)
        while True:
            if fetcher.take_wakeup():
                return False
            await self._tell()
            work = run.take()
            if work is not None:
                await self._handle(run, work, handler)
                return True
            if await self._wait(fetcher, None, run.wait_until_s()):
                continue
            if run.is_over():
                return False

    async def _handle(
        self, run: Run, work: Work, handler: Callable[[Batch[Any, Any]], Awaitable[None]]
    ) -> None:
        batch: Batch[Any, Any] = Batch(self._life, work.reader, work.records)
        try:
            if work.error is not None:
                raise work.error
            await handler(batch)
        except Exception as error:
            if run.is_stale(work):
                logger.info("%s went while its handler failed: %r", work.reader.tp, error)
                # It may only have seemed so: to a process that stood still.
                run.put_back(work, batch)
                return
            failure = run.failed(work, batch, error)
            if isinstance(failure.action, Stop):
                raise
            if isinstance(failure.action, DeadLetter):
                try:
                    await self._life.arun(run.send_away(failure, error))
                except BaseException:
                    run.put_back(work, batch)
                    raise
                run.sent_away(work, failure)
        except BaseException:
            run.put_back(work, batch)
            raise
        else:
            run.done(work, batch)

    def _by_record(
        self, each_record: Callable[[Record[Any, Any]], object]
    ) -> Callable[[Batch[Any, Any]], Awaitable[None]]:
        async def handle(batch: Batch[Any, Any]) -> None:
            for record in batch._one_by_one():
                answer = each_record(record)
                if answer is not None and inspect.isawaitable(answer):
                    await answer
                if self._turn.over():
                    # It is finished also when the run is cancelled here.
                    batch.resolve(record)
                    await self._give_way()

        return handle


def _by_batch(
    each_batch: Callable[[Batch[Any, Any]], object] | None,
) -> Callable[[Batch[Any, Any]], Awaitable[None]]:
    assert each_batch is not None

    async def handle(batch: Batch[Any, Any]) -> None:
        await _result(each_batch(batch))

    return handle


async def _result(answer: object) -> None:
    """Callbacks may be coroutines, or not."""
    if inspect.isawaitable(answer):
        await answer

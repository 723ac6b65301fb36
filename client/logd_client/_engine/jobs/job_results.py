"""Waits for jobs to end. All waiters of a partition share a few `Queue.Await` calls."""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine, Iterable
from itertools import islice
from typing import Any, Final

from logd_proto.v1 import queue_pb2
from logd_wire.errors import ClosedError, ErrorCode, LogdError, TimeoutError, UnknownTopicError

from logd_client._core.refusals import is_refusal
from logd_client._engine.cluster import Cluster
from logd_client._transport.methods import QUEUE_AWAIT

_OFFSETS_MAX: Final = 1_000
_AHEAD_MAX: Final = 200
_WAIT_MS: Final = 5_000
_CALLS_MAX: Final = 64
#: For each open call, new waiters gather so long for the next.
_GATHER_S: Final = 0.002


class JobResults:
    """The waiters of one partition."""

    def __init__(self, cluster: Cluster, queue: str, topic_id: bytes, partition: int) -> None:
        self._cluster = cluster
        self._queue, self._topic_id, self._partition = queue, topic_id, partition
        self._waiters: dict[int, list[asyncio.Future[queue_pb2.JobDescription]]] = {}
        #: Offsets that no call asks for.
        self._uncovered: dict[int, None] = {}
        self._gathering = self._closed = False
        self._tasks: dict[asyncio.Task[None], None] = {}
        #: The offset after that of the last result, and finished jobs that were read ahead.
        self._next = -1
        self._ahead: dict[int, queue_pb2.JobDescription] = {}

    @property
    def is_in_use(self) -> bool:
        return bool(self._tasks)

    async def wait(self, offset: int, later: Iterable[int]) -> queue_pb2.JobDescription:
        """The job once it has ended, through any number of failovers.

        For a caller that asks for one job after another, the `later` ones are read ahead.
        """
        in_order, self._next = offset == self._next, -1
        if in_order and offset not in self._ahead and (more := list(islice(later, _AHEAD_MAX))):
            found = await self.look([offset, *more])
            self._ahead = {job.offset: job for job in found if job.state == "done"}
        job = self._ahead.pop(offset, None) or await self._wait(offset)
        self._next = offset + 1
        return job

    async def _wait(self, offset: int) -> queue_pb2.JobDescription:
        ended: asyncio.Future[queue_pb2.JobDescription] = asyncio.get_running_loop().create_future()
        if offset not in self._waiters:
            self._cover([offset])
        waiters = self._waiters.setdefault(offset, [])
        waiters.append(ended)
        try:
            return await ended
        finally:
            waiters.remove(ended)

    def _cover(self, offsets: list[int]) -> None:
        self._uncovered.update(dict.fromkeys(offsets))
        if self._uncovered and not (self._gathering or self._closed):
            self._gathering = True
            self._spawn(self._gather())

    def _spawn(self, work: Coroutine[Any, Any, None]) -> None:
        task = asyncio.create_task(work, name="logd-client results")
        self._tasks[task] = None
        task.add_done_callback(self._tasks.pop)

    async def _gather(self) -> None:
        while self._uncovered:
            await asyncio.sleep((len(self._tasks) - 1) * _GATHER_S)
            if len(self._tasks) <= _CALLS_MAX:
                offsets = list(islice(self._uncovered, _OFFSETS_MAX))
                for offset in offsets:
                    del self._uncovered[offset]
                self._spawn(self._ask(offsets))
        self._gathering = False

    async def _ask(self, offsets: list[int]) -> None:
        try:
            ended = {job.offset: job for job in await self.look(offsets, _WAIT_MS)}
        except LogdError as error:
            self._fail(offsets, error)
            return
        for offset in offsets:
            if offset in ended or not self._waiters[offset]:
                for waiter in self._waiters.pop(offset):
                    if not waiter.done():
                        waiter.set_result(ended[offset])
        self._cover([offset for offset in offsets if offset in self._waiters])

    async def look(self, offsets: list[int], wait_ms: int = 0) -> list[queue_pb2.JobDescription]:
        """Those of the jobs that have ended; none if the leader does not answer."""
        cluster, name = self._cluster, self._queue
        state = cluster.metadata.topic(name)
        leader = cluster.metadata.leader(name, self._partition)
        if cluster.is_missing(name) or (leader is not None and leader.topic_id != self._topic_id):
            raise UnknownTopicError(
                f"queue {name!r} was deleted, with its jobs",
                hint="if it is restored, look the job up by its id with `queue.get`",
                retriable=False,
            )
        if state is not None and state.error is not None and is_refusal(state.error):
            raise state.error
        if leader is not None:
            request = queue_pb2.AwaitRequest(
                queue=name, partition=self._partition, offsets=offsets, max_wait_ms=wait_ms
            )
            connection = cluster.connection(leader.address)
            try:
                answer = await connection.call(QUEUE_AWAIT, request, timeout_ms=2 * _WAIT_MS)
                return list(answer.jobs)
            except LogdError as error:
                if not (error.retriable or isinstance(error, TimeoutError)):
                    raise
        await cluster.pace_refresh()
        try:
            await cluster.refresh([name])
        except LogdError as error:
            if error.code is ErrorCode.CLUSTER_ID_MISMATCH:
                raise
        return []

    def _fail(self, offsets: list[int], error: LogdError) -> None:
        for offset in offsets:
            for waiter in self._waiters.pop(offset):
                if not waiter.done():
                    waiter.set_exception(error)

    async def close(self) -> None:
        self._closed = True
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        self._fail(list(self._waiters), ClosedError("the app is closed"))

"""Fetches the dead letters that a queue's leader has made, for a worker's `on_failed`."""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections import deque
from typing import Final

from logd_proto.v1 import queue_pb2
from logd_wire import WireRecord
from logd_wire.errors import LogdError

from logd_client._core.jobs.work_session import JobRun, WorkSession
from logd_client._engine.cluster import ASK_TIMEOUT_MS
from logd_client._engine.jobs.job_children import is_parent
from logd_client._engine.jobs.worker import Worker
from logd_client._engine.tasks import wait_until_set
from logd_client._transport.methods import QUEUE_JOBS

logger = logging.getLogger("logd.client.worker")

#: A worker that dies takes so many with it.
_PAGE_JOBS: Final = 20
#: The pause between two rounds over the partitions, and what each partition adds to it.
_ROUND_S: Final = 1.0
_PARTITION_S: Final = 0.02

Failure = tuple[JobRun, queue_pb2.JobDescription]


class JobFailures:
    """A reader of one queue's dead letters, which asks the partitions in turn.

    It runs on the I/O loop.
    """

    def __init__(self, worker: Worker, queue: str) -> None:
        self._worker, self._queue = worker, queue
        self._round: deque[int] = deque()
        self._pause_s = 0.0

    async def next(self) -> list[Failure]:
        """Wait for some; none once the worker stops."""
        # In a task of the client, so that a cluster in memory knows the polling for routine.
        return await asyncio.create_task(self._poll(), name="logd-client dead letters")

    async def _poll(self) -> list[Failure]:
        worker = self._worker
        while not (worker.stopping or worker.ended.is_set()):
            if not self._round:
                await self._begin_round()
            elif found := await self._ask(partition := self._round.popleft()):
                self._round.append(partition)
                return found
        return []

    async def _begin_round(self) -> None:
        await wait_until_set(self._worker.ended, self._pause_s * 1000)
        topic = self._worker.cluster.metadata.topic(self._queue)
        self._round.extend(topic.partitions if topic else ())
        self._pause_s = _ROUND_S + _PARTITION_S * len(self._round)

    async def _ask(self, partition: int) -> list[Failure]:
        cluster = self._worker.cluster
        if (leader := cluster.metadata.leader(self._queue, partition)) is None:
            return []
        request = queue_pb2.JobsRequest(
            queue=self._queue, partition=partition, state="unreported", limit=_PAGE_JOBS
        )
        try:
            connection = cluster.connection(leader.address)
            answer = await connection.call(QUEUE_JOBS, request, timeout_ms=ASK_TIMEOUT_MS)
        except LogdError as error:
            logger.debug("%s[%d]: no report of dead letters: %s", self._queue, partition, error)
            return []
        session = WorkSession(0, 0, self._queue, partition)
        failures = [(_run_of(session, job), job) for job in answer.jobs]
        for run, _ in failures:
            if is_parent(run):
                with contextlib.suppress(LogdError):
                    await self._worker.children.load(run)
        return failures


def _run_of(session: WorkSession, job: queue_pb2.JobDescription) -> JobRun:
    stored = job.record
    key, value = (getattr(stored, it) if stored.HasField(it) else None for it in ("key", "value"))
    headers = tuple((it.key, it.value if it.HasField("value") else None) for it in stored.headers)
    record = WireRecord(job.offset, stored.timestamp_ms, key, value, headers)
    return JobRun(session, 0.0, job.offset, job.failures, job.losses, record)

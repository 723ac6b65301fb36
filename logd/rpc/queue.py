"""Queues: the stream of a worker, and the calls that inspect and change a partition."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import asdict, fields
from functools import partial
from typing import Final

from logd_proto.v1 import common_pb2, queue_pb2
from logd_wire.errors import InvalidRequestError, ShuttingDownError

from logd.model.work import JobNote, JobProgress
from logd.node.caller import Caller
from logd.node.services.worker_link import WorkerLink
from logd.queues.listing import JobDescription
from logd.rpc.api import ServerStream
from logd.rpc.edge import Edge
from logd.rpc.queue_fields import refuse_unused_in_change, refuse_unused_in_jobs
from logd.rpc.work_frames import fields_of, first_frame, later_frame
from logd.rpc.work_lanes import WorkLanes
from logd.runtime.pacing import Pacer
from logd.runtime.signal import until_either_ends

ROWS_AT_ONCE: Final = 64


class QueueHandlers:
    """The handlers of the gRPC service `Queue`."""

    def __init__(self, edge: Edge) -> None:
        self._queues = edge.services.queues
        self._pacer = partial(Pacer, edge.clock, ROWS_AT_ONCE)

    async def _described(self, jobs: Iterable[JobDescription]) -> list[queue_pb2.JobDescription]:
        return [_job(job) async for job in self._pacer().each(jobs)]

    async def work(self, stream: ServerStream) -> None:
        """Serve one stream of a session."""
        first = await _read(stream)
        if first is None:
            return
        work = await self._queues.work(stream.caller, *first_frame(first))
        del first
        try:
            await until_either_ends(_pass_frames(stream, work), _pass_responses(work, stream))
        except ShuttingDownError:
            work.close(broken=False)
            raise
        finally:
            work.close()

    async def work_many(self, stream: ServerStream) -> None:
        """Serve one stream of several sessions."""
        await WorkLanes(self._queues, stream).serve()

    async def renew(
        self, request: queue_pb2.RenewRequest, caller: Caller
    ) -> queue_pb2.RenewResponse:
        renewed = await self._queues.renew(
            caller, request.queue, request.partition, request.session, request.attempt
        )
        return queue_pb2.RenewResponse(renewed=renewed)

    async def describe(
        self, request: queue_pb2.DescribeQueueRequest, caller: Caller
    ) -> queue_pb2.DescribeQueueResponse:
        where = caller, request.queue, request.partition
        workers, counts = await self._queues.workers(*where) if request.workers else ([], None)
        waiting: list[int] = []
        if request.priorities or counts is None:
            waiting, counts = await self._queues.priorities(*where, request.priorities[:])
        values = counts._asdict()
        values["totals"] = asdict(counts.totals)
        values["workers"] = [each._asdict() for each in workers]
        if request.workers:
            values["event_readers"] = await self._queues.event_readers(*where)
        if request.minutes and (found := await self._queues.minutes(*where, request.minutes)):
            values["minutes"] = {field.name: getattr(found, field.name) for field in fields(found)}
        if request.keys:
            keys = await self._queues.busiest_keys(*where, request.keys)
            busiest = [{"key": key, "waiting": count} for key, count in (keys or {}).items()]
            values["keys"] = {"counted": keys is not None, "busiest": busiest}
        return queue_pb2.DescribeQueueResponse(**values, waiting_by_priority=waiting)

    async def jobs(self, request: queue_pb2.JobsRequest, caller: Caller) -> queue_pb2.JobsResponse:
        refuse_unused_in_jobs(request)
        where = caller, request.queue, request.partition
        if request.state == "children":
            children, cursor = await self._queues.children(
                *where, request.offset, cursor=request.cursor[:], limit=request.limit
            )
            found = [
                queue_pb2.JobChild(**child._asdict())
                async for child in self._pacer().each(children)
            ]
            return queue_pb2.JobsResponse(children=found, cursor=cursor)
        if request.state == "holder":
            jobs = await self._queues.holder_of(*where, request.id)
            return queue_pb2.JobsResponse(jobs=await self._described(jobs))
        if request.state == "staged":
            jobs, cursor = await self._queues.staged(
                *where, request.offset, cursor=request.cursor[:], limit=request.limit
            )
            return queue_pb2.JobsResponse(jobs=await self._described(jobs), cursor=cursor)
        if request.state:
            jobs, cursor = await self._queues.jobs(
                *where,
                request.state,
                cursor=request.cursor[:],
                limit=request.limit,
                skip=request.skip,
                schedule=request.id,
            )
            return queue_pb2.JobsResponse(jobs=await self._described(jobs), cursor=cursor)
        job = await self._queues.job(
            *where,
            request.id or request.offset,
            history=request.history,
            until_end=request.until_end,
            lines=request.lines,
        )
        return queue_pb2.JobsResponse(jobs=[_job(job)] if job else [])

    async def change(
        self, request: queue_pb2.ChangeQueueRequest, caller: Caller
    ) -> queue_pb2.ChangeQueueResponse:
        refuse_unused_in_change(request)
        where = caller, request.queue, request.partition
        if request.action == "prepare_removal":
            self._queues.prepare_removal(*where)
            return queue_pb2.ChangeQueueResponse()
        if request.action == "report":
            report = JobProgress(request.report.offset, request.report.value, request.report.is_log)
            return queue_pb2.ChangeQueueResponse(count=await self._queues.report(*where, report))
        if request.action == "announce":
            await self._queues.announce(*where, request.event)
            return queue_pb2.ChangeQueueResponse()
        if request.action == "measure":
            await self._queues.measure(*where, request.minutes)
            return queue_pb2.ChangeQueueResponse()
        if request.action == "purge_key":
            count, cursor = await self._queues.purge_key(
                *where, request.key, states=request.states[:], cursor=request.cursor[:]
            )
            return queue_pb2.ChangeQueueResponse(count=count, cursor=cursor)
        count = await self._queues.change(
            *where,
            request.action,
            offsets=request.offsets[:],
            states=request.states[:],
            delay_ms=request.delay_ms if request.HasField("delay_ms") else None,
            priority=request.priority if request.HasField("priority") else None,
            schedule=request.name,
            notes=[JobNote(each.offset, each.text, each.placement) for each in request.notes],
        )
        return queue_pb2.ChangeQueueResponse(count=count)

    async def ended(
        self, request: queue_pb2.AwaitRequest, caller: Caller
    ) -> queue_pb2.AwaitResponse:
        where = caller, request.queue, request.partition
        if request.moved:
            if request.topic_id:
                raise InvalidRequestError("topic_id has no effect with moved", hint="leave it out")
            dropped = await self._queues.moved(*where, request.offsets[:], request.max_wait_ms)
            return queue_pb2.AwaitResponse(dropped=dropped)
        jobs = await self._queues.ended(
            *where, request.offsets[:], request.max_wait_ms, topic_id=request.topic_id
        )
        return queue_pb2.AwaitResponse(jobs=await self._described(jobs))

    async def events(
        self, request: queue_pb2.EventsRequest, caller: Caller
    ) -> queue_pb2.EventsResponse:
        page = await self._queues.events(
            caller,
            request.queue,
            request.partition,
            request.cursor[:],
            since_ms=request.since_ms,
            limit=request.limit,
            wait_ms=request.max_wait_ms,
            reader_name=request.reader,
        )
        response = queue_pb2.EventsResponse(
            cursor=page.cursor.numbers(), at_end=page.at_end, now_ms=page.now_ms
        )
        async for event, cursor, label in self._pacer().each(page.events):
            response.events.add(
                **event._asdict(), id=label.id, name=label.name, cursor=cursor.numbers()
            )
        return response


async def _read(stream: ServerStream) -> queue_pb2.WorkRequest | None:
    request = await stream.read()
    assert request is None or isinstance(request, queue_pb2.WorkRequest)
    return request


async def _pass_frames(stream: ServerStream, work: WorkerLink) -> None:
    while (request := await _read(stream)) is not None:
        await work.submit_in_parts(later_frame(request))


async def _pass_responses(work: WorkerLink, stream: ServerStream) -> None:
    ended = False
    while not ended:
        response = await work.next()
        ended = response.ended
        await stream.write(queue_pb2.WorkResponse(**fields_of(response)))
        del response


def _job(job: JobDescription) -> queue_pb2.JobDescription:
    values = {field.name: getattr(job, field.name) for field in fields(job)}
    del values["lines"]
    values["history"] = [event._asdict() for event in job.history]
    if record := job.record:
        values["record"] = common_pb2.Record(
            key=record.key,
            value=record.value,
            headers=[common_pb2.Header(key=name, value=value) for name, value in record.headers],
            timestamp_ms=record.timestamp,
            offset=record.offset,
        )
    return queue_pb2.JobDescription(**values)

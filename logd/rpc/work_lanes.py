"""`Queue.WorkMany`: the sessions of one worker at this node, each in a lane of one stream."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from functools import partial
from typing import Final

from logd_proto.v1 import queue_pb2
from logd_wire.errors import InvalidRequestError, LogdError, ShuttingDownError
from logd_wire.limits import MIB, WORK_LANES_MAX

from logd.model.work import WorkAttach, WorkRequest, WorkResponse
from logd.node.checks import check_count
from logd.node.services.queues import QueueService
from logd.node.services.worker_link import WorkerLink
from logd.rpc.api import ServerStream
from logd.rpc.errors import to_proto
from logd.rpc.work_frames import fields_of, first_frame, joined_lane, later_frame
from logd.runtime.signal import until_either_ends

#: A message ends with the response that takes it beyond this size. Larger records go alone.
_MESSAGE_BYTES: Final = MIB
#: Nothing is read while the first frames that wait for their queues are larger.
_ATTACHING_BYTES_MAX: Final = MIB
#: One step of the loop takes frames of this `weight`; a frame adds some to that of its answers.
_STEP_WEIGHT: Final = 2_000
_FRAME_WEIGHT: Final = 30
#: One step writes the responses of so many lanes.
_STEP_LANES: Final = 64


@dataclass(slots=True, eq=False)
class _Lane:
    """One session on the stream."""

    number: int
    #: The first frame and its size, until the session is attached or refused.
    attaching: tuple[WorkAttach, WorkRequest, int] | None
    task: asyncio.Task[None] | None = None
    work: WorkerLink | None = None
    refusal: LogdError | None = None


class WorkLanes:
    """The node's side of one stream. One task takes the responses of all lanes that have news."""

    def __init__(self, queues: QueueService, stream: ServerStream) -> None:
        self._queues = queues
        self._stream = stream
        self._budget = queues.shared_budget()
        self._loop = asyncio.get_running_loop()
        self._lanes: dict[int, _Lane] = {}
        #: Those that attach sessions; also for closed lanes, until they have ended.
        self._tasks: dict[asyncio.Task[None], None] = {}
        self._latest = 0
        self._attaching_bytes = 0
        self._attached = asyncio.Event()
        self._due: dict[_Lane, None] = {}
        self._news: asyncio.Future[None] = self._loop.create_future()
        self._failure: BaseException | None = None

    async def serve(self) -> None:
        """Until the stream ends. Raises LogdError."""
        is_broken = True
        try:
            await until_either_ends(self._read(), self._write())
        except ShuttingDownError:
            is_broken = False
            raise
        finally:
            for lane in list(self._lanes.values()):
                self._close(lane, broken=is_broken)
            await asyncio.gather(*self._tasks, return_exceptions=True)

    async def _read(self) -> None:
        while (request := await self._stream.read()) is not None:
            assert isinstance(request, queue_pb2.WorkManyRequest)
            await self._take(request)
            del request
            while self._attaching_bytes > _ATTACHING_BYTES_MAX:
                self._attached.clear()
                await self._attached.wait()

    async def _take(self, request: queue_pb2.WorkManyRequest) -> None:
        check_count("frames", max(len(request.frames), len(request.closed)), WORK_LANES_MAX)
        for number in request.closed:
            if lane := self._lanes.get(number):
                self._close(lane)
        weight = 0
        for each in request.frames:
            if each.lane > self._latest:
                self._open(each.lane, each.frame)
            elif lane := self._lanes.get(each.lane):
                if lane.work is None:
                    raise InvalidRequestError(
                        f"lane {each.lane} has a second frame before its first response",
                        hint="set `ping` in the first frame, and wait for `heard`",
                    )
                frame = later_frame(each.frame)
                weight += _FRAME_WEIGHT + frame.weight
                if weight < _STEP_WEIGHT:
                    lane.work.submit(frame)
                else:
                    await lane.work.submit_in_parts(frame)
                    await asyncio.sleep(0)
                    weight = 0
            elif each.lane < 1:
                raise InvalidRequestError(f"lane is {each.lane}", hint="lanes count from 1")

    def _open(self, number: int, request: queue_pb2.WorkRequest) -> None:
        check_count("lanes", len(self._lanes) + 1, WORK_LANES_MAX)
        self._latest = number
        size = request.ByteSize()
        lane = self._lanes[number] = _Lane(number, (*first_frame(request), size))
        self._attaching_bytes += size
        lane.task = self._loop.create_task(self._attach(lane))
        self._tasks[lane.task] = None
        lane.task.add_done_callback(partial(self._attach_ended, lane, size))

    async def _attach(self, lane: _Lane) -> None:
        assert lane.attaching is not None
        try:
            lane.work = await self._queues.work(
                self._stream.caller, *lane.attaching[:2], self._budget
            )
            lane.work.listen(partial(self._mark_due, lane))
        except LogdError as error:
            lane.refusal = error.with_traceback(None)
        self._mark_due(lane)

    def _attach_ended(self, lane: _Lane, size: int, task: asyncio.Task[None]) -> None:
        lane.attaching = lane.task = None
        self._attaching_bytes -= size
        self._attached.set()
        del self._tasks[task]
        if not task.cancelled() and task.exception():
            self._failure = task.exception()
            self._mark_due(lane)

    def _close(self, lane: _Lane, *, broken: bool = True) -> None:
        del self._lanes[lane.number]
        self._due.pop(lane, None)
        if lane.task is not None:
            lane.task.cancel()
        if lane.work is not None:
            lane.work.listen(lambda: None)
            lane.work.close(broken=broken)

    def _mark_due(self, lane: _Lane) -> None:
        self._due[lane] = None
        if not self._news.done():
            self._news.set_result(None)

    async def _write(self) -> None:
        while self._failure is None:
            if self._due:
                await self._write_some()
            else:
                self._news = self._loop.create_future()
                await self._news
        raise self._failure

    async def _write_some(self) -> None:
        message, size, large = queue_pb2.WorkManyResponse(), 0, None
        add, served = message.responses.add, list[WorkerLink]()
        while self._due and size < _MESSAGE_BYTES and large is None and len(served) < _STEP_LANES:
            lane = next(iter(self._due))
            del self._due[lane]
            response = self._response_of(lane)
            if isinstance(response, LogdError):
                size += add(lane=lane.number, error=to_proto(response)).ByteSize()
            elif response is not None and lane.work is not None:
                served.append(lane.work)
                if len(response.records) > _MESSAGE_BYTES:
                    large = joined_lane(lane.number, response)
                else:
                    size += add(lane=lane.number, response=fields_of(response)).ByteSize()
            del response
        if size:
            await self._stream.write(message)
        if large is not None:
            await self._stream.write(large)
        for work in served:
            work.sent()
        if len(served) == _STEP_LANES:
            await asyncio.sleep(0)

    def _response_of(self, lane: _Lane) -> WorkResponse | LogdError | None:
        """Closes the lane with its last response."""
        try:
            response = lane.work.take() if lane.work else lane.refusal
        except LogdError as error:
            response = error
        if isinstance(response, LogdError) or (response and response.ended):
            self._close(lane)
        return response

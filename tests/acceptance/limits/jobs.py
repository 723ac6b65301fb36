"""Loads of queues and flows."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Any

from logd_client._transport import methods
from logd_client._transport.channel import Http2Transport
from logd_proto.v1 import queue_pb2
from logd_wire import job_headers

from logd.model.work import ANSWERS_MAX
from logd.runtime.pacing import slices
from tests.acceptance.limits.records import Headers, batch_of
from tests.acceptance.limits.rig import PATIENCE_MS, Rig, ask, expect, share, until
from tests.support.kafka import producing


class _Worker:
    """One session, and the offsets of the jobs that it has got."""

    def __init__(self, stream: Any) -> None:
        self._stream = stream
        self._sent = self._confirmed = self._received = 0
        self.offsets: list[int] = []

    async def send(self, window: int = 0, **fields: Any) -> None:
        """Returns when the frame is confirmed, and the window is full."""
        self._sent += 1
        fields |= {"sequence": self._sent, "received": self._received, "window": window}
        await self._stream.write(queue_pb2.WorkRequest(**fields))
        while self._confirmed < self._sent or len(self.offsets) < window:
            response = await self._stream.read()
            self._confirmed = max(self._confirmed, response.confirmed)
            self._received = max(self._received, response.lease)
            self.offsets += response.offsets


class _Queue:
    """The queue `q`, which node 1 leads, with raw calls: the client would split large ones."""

    def __init__(self, rig: Rig, topic_id: bytes) -> None:
        self._rig, self._topic_id = rig, topic_id
        self.admin = rig.admin.queue("q")
        self.channel = self.connect()

    @classmethod
    async def create(cls, rig: Rig, **config: str) -> _Queue:
        settings = {f"queue.{name}": value for name, value in config.items()}
        settings |= {"queue": "true", "max.message.bytes": "8MiB"}
        made = await rig.admin.create_topic("q", replica_assignment=[[*rig.nodes]], config=settings)
        queue = cls(rig, bytes.fromhex(made.id))
        await queue.admin.counts()
        request = queue_pb2.ChangeQueueRequest(queue="q", action="prepare_controls")
        await queue.call(methods.QUEUE_CHANGE, request)
        return queue

    def connect(self) -> Any:
        channel = Http2Transport().connect(self._rig.nodes[1].address)
        self._rig.held.push_async_callback(channel.close)
        return channel

    async def call(self, method: str, request: object) -> Any:
        return await self.channel.unary(method, request, timeout_ms=PATIENCE_MS)

    async def add(self, count: int, headers: Callable[[int], Headers] = lambda _: []) -> None:
        self._rig.phase("add")
        link = await self._rig.kafka()
        for some in slices(range(count), 10_000):
            await ask(link, "Produce", 9, **producing("q", batch_of(map(headers, some))))

    async def reach(self, state: str, count: int) -> None:
        async def is_reached() -> bool:
            return bool(getattr(await self.admin.counts(), state) == count)

        await until(is_reached)

    async def lease(self, count: int, session: int, channel: Any = None) -> _Worker:
        stream = (channel or self.channel).stream(methods.QUEUE_WORK)
        self._rig.held.callback(stream.cancel)
        attach = queue_pb2.WorkAttach(
            topic_id=self._topic_id, session=session, attempt=1, timeout_ms=PATIENCE_MS
        )
        worker = _Worker(stream)
        await worker.send(count, attach=attach)
        return worker

    async def move(self) -> None:
        """Another node loads the state."""
        self._rig.phase("change the leader")
        await self._rig.admin.transfer_leader("q", 0, max(self._rig.nodes))
        await self.admin.counts()


async def deduplication(rig: Rig, count: int) -> None:
    queue = await _Queue.create(rig)
    await queue.add(count, lambda n: [(job_headers.DEDUP, b"%d" % n)])
    await queue.reach("waiting", count)
    await queue.move()
    rig.phase("purge")
    expect("purged jobs", await queue.admin.purge("waiting"), count)


async def leases(rig: Rig, count: int) -> None:
    """One worker gives all jobs back, and the next finishes them. The last end removes others."""
    queue = await _Queue.create(rig, keep_done="-1")
    await queue.add(count)
    rig.phase("lease")
    worker = await queue.lease(count, 1)
    await queue.admin.workers()
    rig.phase("leave")
    await worker.send(leave=True)
    worker = await queue.lease(count, 2)
    rig.phase("finish")
    for some in slices(worker.offsets, ANSWERS_MAX):
        await worker.send(settled=some)
    await queue.reach("done", count)
    kept = count - count // 20 + 1
    await queue.add(1, lambda _: [(job_headers.KEEP_DONE, b"%d" % kept)])
    rig.phase("remove")
    worker = await queue.lease(1, 3)
    await worker.send(settled=worker.offsets)
    await queue.reach("done", kept)


async def workers(rig: Rig, count: int) -> None:
    queue = await _Queue.create(rig)
    await queue.add(count)
    rig.phase("attach")
    for sessions in slices(range(1, count + 1), 100):
        channel = queue.connect()
        await asyncio.gather(*(queue.lease(1, each, channel) for each in sessions))
    rig.phase("describe")
    expect("workers", (await queue.admin.counts()).leased, count)
    await queue.admin.workers()
    await queue.move()


async def listings(rig: Rig, count: int) -> None:
    """Each listing at its own limit, if `count` is 1 000."""
    queue = await _Queue.create(rig, fair="true")
    await queue.add(16 * count, lambda n: [(job_headers.PRIORITY, b"%d" % (n % count))])
    await queue.reach("waiting", 16 * count)
    worker = await queue.lease(1, 1)
    (offset,) = worker.offsets
    rig.phase("log")
    line = queue_pb2.JobProgress(offset=offset, value=b"x" * 1000, is_log=True)
    for lines in slices([line] * 3 * count, 16):
        await worker.send(progress=lines)
    await queue.call(
        methods.QUEUE_JOBS,
        queue_pb2.JobsRequest(queue="q", offset=offset, history=True, lines=True),
    )
    rig.phase("describe")
    request = queue_pb2.DescribeQueueRequest(queue="q", priorities=range(count), keys=count // 10)
    await queue.call(methods.QUEUE_DESCRIBE, request)
    rig.phase("page")
    expect("jobs", len((await queue.admin.page("waiting", limit=count // 2))[0]), count // 2)
    rig.phase("events")
    await queue.call(
        methods.QUEUE_EVENTS, queue_pb2.EventsRequest(queue="q", since_ms=1, limit=count)
    )


async def schedules(rig: Rig, count: int) -> None:
    """All are due in the same second."""
    queue = await _Queue.create(rig)
    rig.phase("declare")
    await share(
        [rig.app.queue("q")] * 200,
        range(count),
        lambda it, n: it.schedule(f"s{n}", "task", cron="*/5 * * * * *", overlap="skip"),
    )
    rig.phase("tick")
    await queue.reach("waiting", count)
    expect("schedules", len(await queue.admin.schedules()), count)


async def _run_flow(rig: Rig, root: Any, queues: list[Any]) -> None:
    async def task() -> None:
        pass

    await _Queue.create(rig)
    for queue in queues:
        queue.task(name="task")(task)
    rig.phase("add")
    (added,) = await queues[0].add_many([root])
    rig.phase("work")
    worker = asyncio.create_task(rig.app.run(200))
    try:
        await added.result()
    finally:
        worker.cancel()
        await asyncio.wait([worker])


async def wide_flow(rig: Rig, count: int) -> None:
    """A root and nine parents, whose lists of children are nearly full."""
    queue = rig.app.queue("q")
    families = slices((queue.job("task") for _ in range(count - 10)), count // 9)
    root = queue.job("task").after(*(queue.job("task").after(*each) for each in families))
    await _run_flow(rig, root, [queue])


async def deep_flow(rig: Rig, count: int) -> None:
    queues = [rig.app.queue(f"q{n or ''}") for n in range(count)]
    root = queues[-1].job("task")
    for queue in reversed(queues[:-1]):
        root = queue.job("task").after(root)
    await _run_flow(rig, root, queues)


async def children(rig: Rig, count: int) -> None:
    """An open flow, whose root takes a thousand more children with each batch."""
    queue, link = await _Queue.create(rig), await rig.kafka()
    rig.phase("add")
    for some in slices(range(count), 1_000):
        flow = [(job_headers.FLOW, b"%d" % (some[0] + 1)), (job_headers.OPEN, b"1")]
        listed = (job_headers.CHILDREN, b"\n".join(b"q/0/c%d" % n for n in some))
        records = [[*flow, (job_headers.ID, b"root"), (job_headers.JOIN, b"1"), listed]]
        flow += [(job_headers.TO, b"q"), (job_headers.PARENT, b"q/0/root")]
        records += [
            [*flow, (job_headers.ID, b"c%d" % n), (job_headers.INDEX, b"%d" % index)]
            for index, n in enumerate(some)
        ]
        await ask(link, "Produce", 9, **producing("q", batch_of(records)))
    await queue.reach("waiting", count)
    await queue.move()
    rig.phase("purge")
    expect("purged parents", await queue.admin.purge("held"), 1)

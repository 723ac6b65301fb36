"""The raw records of schedules and flows, and calls to whichever node leads their queues."""

from __future__ import annotations

import asyncio
import itertools
from typing import NamedTuple

from logd_wire import WireRecord, decode_batch, encode_batch

from logd.model.work import JobFailure, WorkAttach, WorkRequest
from logd.node.services.records import PlainRecords
from logd.runtime.messages.forwarder import Forwarder
from tests.support.rights import ROOT


def record(value=b"", **headers):
    """`on_failure="wait"` is the header `logd-on-failure`; None leaves a header out."""
    found = [(f"logd-{name.replace('_', '-')}", text) for name, text in headers.items()]
    encoded = tuple((name, str(text).encode()) for name, text in found if text is not None)
    return WireRecord(0, 1, None, value, encoded)


def schedule(name="s", value=b"", **headers):
    return record(value, kind="schedule", id=name, **headers)


class Node(NamedTuple):
    """A job of a flow. Its address is QUEUE/PARTITION/ID."""

    address: str
    children: tuple
    headers: dict


def node(address, *children, **headers):
    return Node(address, children, headers)


def flow(job, token="t", **own):
    queue, partition, job_id = job.address.split("/")
    where = {"to": queue, "partition": partition} if own else {}
    lines = "\n".join(child.address for child in job.children) or None
    headers = {"id": job_id, "flow": token, "children": lines, **where, **own, **job.headers}
    records = [record(job_id.encode(), **headers)]
    for index, child in enumerate(job.children):
        records += flow(child, token, parent=job.address, index=index)
    return records


def open_flow(job, token="t"):
    marked = (("logd-open", b"1"),)
    return [each._replace(headers=each.headers + marked) for each in flow(job, token)]


def adoption(job, offset, token="t"):
    """The records that give the job at this offset the children of `job`."""
    return open_flow(job._replace(headers={"kind": "adoption", "adopter": offset}), token)


def batch_of(records):
    return encode_batch([each._replace(offset=at) for at, each in enumerate(records)])


class Queues:
    """Every call goes to the present leader. A queue is `NAME` or `NAME/PARTITION`."""

    def __init__(self, cluster):
        self.cluster, self._sessions = cluster, itertools.count(1)

    async def create(self, *names, partitions=1, **settings):
        config = {"queue": "true"} | {k.replace("__", "."): v for k, v in settings.items()}
        for name in names:
            await self.cluster.create_topic(name, partitions=partitions, config=config)
        await asyncio.sleep(0.2)
        return self

    @property
    def broker(self):
        return next(each for each in self.cluster.processes.values() if each.up).node.broker

    def _where(self, queue):
        name, _, partition = queue.partition("/")
        return name, int(partition or 0)

    def leader(self, queue):
        name, partition = self._where(queue)
        return self.broker.image.topic_named(name).partition(partition).leader_id

    def services(self, queue):
        return self.cluster.processes[self.leader(queue)].node.services

    def call(self, method, queue, *arguments, **options):
        call = getattr(self.services(queue).queues, method)
        return call(ROOT, *self._where(queue), *arguments, **options)

    async def add(self, queue, *records, caller=ROOT):
        async def encode():
            return batch_of(records)

        plain = PlainRecords(len(records), 1, (), encode)
        append = self.services(queue).records.append
        return (await append(caller, *self._where(queue), plain, acks=-1))[1]

    async def jobs(self, queue, state, **options):
        found, cursor = [], ()
        while True:
            page, cursor = await self.call("jobs", queue, state, cursor=cursor, limit=0, **options)
            found += page
            if not cursor:
                return found

    async def ids(self, queue, state):
        jobs = await self.jobs(queue, state)
        return [dict(job.record.headers)["logd-id"].decode() for job in jobs]

    async def job(self, address):
        queue, _, job_id = address.rpartition("/")
        return await self.call("job", queue, job_id.encode(), history=False)

    async def state(self, address):
        """After all that is under way."""
        await asyncio.sleep(1)
        return (await self.job(address)).state

    async def change(self, action, address, **options):
        offsets = [(await self.job(address)).offset]
        return await self.call(
            "change", address.rpartition("/")[0], action, offsets=offsets, **options
        )

    async def children(self, address):
        found, cursor, offset = [], (), (await self.job(address)).offset
        while True:
            queue = address.rpartition("/")[0]
            page, cursor = await self.call("children", queue, offset, cursor=cursor, limit=1_000)
            found += page
            if not cursor:
                return found

    async def work(self, queue, answer=lambda job_id: job_id.upper(), most=10_000):
        """Run what waits, and return its ids. A text from `answer` is an error."""
        await asyncio.sleep(1)
        name, partition = self._where(queue)
        count = min((await self.call("counts", queue)).waiting, most)
        attach = WorkAttach(
            self.broker.image.topic_ids[name], partition, next(self._sessions), 1, 30_000
        )
        link = await self.services(queue).queues.work(ROOT, attach, WorkRequest(1, pull=count))
        ids, lease = {}, 0
        while len(ids) < count:
            given = await link.next()
            lease = given.lease
            for offset, each in zip(given.offsets, decode_batch(given.records), strict=True):
                ids[offset] = dict(each.headers)["logd-id"]
        answers = {offset: answer(job_id) for offset, job_id in ids.items()}
        done = {at: result for at, result in answers.items() if isinstance(result, bytes)}
        failed = tuple(JobFailure(at, "attempts", answers[at]) for at in answers if at not in done)
        results = tuple(done.values())
        link.submit(WorkRequest(2, lease, 0, 0, tuple(done), results, failed=failed, leave=True))
        while not (await link.next()).ended:
            pass
        link.close()
        return [job_id.decode() for job_id in ids.values()]

    async def fail_over(self, queue):
        """Kill the leader, and start it again once another node has taken over."""
        await self.cluster.crash(leader := self.leader(queue))
        await asyncio.sleep(10)
        await self.cluster.restart(leader)
        await asyncio.sleep(2)


def stall_a_move(monkeypatch, kind, *, is_sent):
    """The next move of a kind never ends. Returns a future of the name of its queue."""
    send, stalled = Forwarder._send, asyncio.get_running_loop().create_future()

    async def stalls(forwarder, step, *arguments):
        if step.kind is not kind or stalled.done():
            return await send(forwarder, step, *arguments)
        if is_sent:
            await send(forwarder, step, *arguments)
        stalled.set_result(forwarder._partition.topic)
        return await asyncio.Event().wait()

    monkeypatch.setattr(Forwarder, "_send", stalls)
    return stalled

"""Backups between simulated clusters, through a real directory."""

from __future__ import annotations

import asyncio
import contextlib

from logd_wire import decode_batch, iter_headers

from logd.backups import creating, pruning, restoring
from logd.backups.calls import Calls, Progress
from logd.backups.folder import Folder
from logd.backups.thinning import Keep
from logd.backups.topic_restoring import TopicRequest, restore_topic
from logd.model.ids import TopicPartitionId
from logd.testing import MemoryCluster

ROOT = "Node:1"


class Interrupted(Exception):
    pass


class Watched(Calls):
    """Awaits `before(method, request)` ahead of each call."""

    def __init__(self, cluster, before, principal):
        super().__init__(cluster.admin(principal=principal).engine)
        self._before = before or (lambda *_: asyncio.sleep(0))

    async def blocking(self, work, *arguments):
        """The simulation has no threads."""
        return work(*arguments)

    async def anywhere(self, method, request):
        await self._before(method, request)
        return await super().anywhere(method, request)

    async def at_leader(self, method, request):
        await self._before(method, request)
        return await super().at_leader(method, request)


class Backups:
    def __init__(self, path):
        self.path = path
        self.folder = Folder(path)
        self.notes = []

    def _progress(self):
        return Progress(lambda _: None, self.notes.append)

    async def create(self, cluster, before=None, principal=ROOT, *, verify=False):
        with self.folder.locked(writes=True):
            calls = Watched(cluster, before, principal)
            return await creating.create(calls, self.folder, self._progress(), verify)

    def prune(self, **keep):
        with self.folder.locked(writes=True):
            pruning.prune(self.folder, self.folder.load(), Keep(**keep))

    async def restore(self, cluster, before=None, *, number=None, factor=None, principal=ROOT):
        backup = self.folder.load(number)
        restoring.verify(self.folder, backup, self._progress())
        calls = Watched(cluster, before, principal)
        return await restoring.Restoration(calls, self.folder, backup, self._progress()).run(factor)

    async def restore_topic(self, cluster, name, before=None, **options):
        calls, request = Watched(cluster, before, ROOT), TopicRequest(name, **options)
        return await restore_topic(calls, self.folder, request, self._progress())

    @contextlib.asynccontextmanager
    async def restored(self, nodes=1, **options):
        async with new_cluster(nodes) as new:
            assert await self.restore(new, **options)
            await asyncio.sleep(1)
            yield new


def new_cluster(nodes=1, **options):
    return MemoryCluster(nodes=nodes, seed="new", **options)


def at_call(number, action=None, matches=lambda _request: True):
    """A `before` that acts ahead of one of the matching calls. By default it interrupts."""
    seen = 0

    async def before(_method, request):
        nonlocal seen
        if matches(request) and (seen := seen + 1) == number:
            if action is None:
                raise Interrupted
            await action()

    return before


def image_of(cluster):
    return next(each for each in cluster.processes.values() if each.up).node.broker.image


def partition_of(cluster, name, number=0, node=None):
    """The leader's copy, or that of `node`."""
    topic = image_of(cluster).topic_named(name)
    broker = cluster.processes[node or topic.partition(number).leader_id].node.broker
    return broker._partitions.get(TopicPartitionId(topic.topic_id, number))


def stored(cluster, name, number=0, node=None):
    """Start, end and records of a log."""
    view, records = partition_of(cluster, name, number, node).view, []
    offset, end = view.start_offset, view.written_end_offset
    while offset < end:
        data, offset = view.read(offset, bytes_max=2**20, limit_offset=end)
        for position, header in iter_headers(data):
            records += [] if header.is_control else decode_batch(data, position)
    return view.start_offset, end, [each for each in records if each.offset >= view.start_offset]


def table(cluster, name):
    newest = {record.key: record.value for record in stored(cluster, name)[2]}
    return {key: value for key, value in newest.items() if value is not None}


async def write(cluster, name, values, *, key=None, partition=0, **options):
    """One batch for each value. `key` makes its key of it."""
    async with cluster.producer(principal=ROOT) as producer:
        for value in values:
            keyed = key(value) if callable(key) else key
            await producer.send_and_wait(name, value, key=keyed, partition=partition, **options)


def numbered(count, first=0, size=0):
    return [(b"%d" % number).ljust(size) for number in range(first, first + count)]

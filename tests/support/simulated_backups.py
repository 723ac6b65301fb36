"""The real `create` and pruning, with stand-ins that are fast enough for thousands of runs."""

import asyncio
import contextlib
import functools
from collections import defaultdict

from logd_proto.v1 import backup_pb2 as pb
from logd_wire import iter_headers, stamp

from logd.backups import creating, pruning
from logd.backups.calls import Progress
from logd.backups.folder import Chunk, Folder, chunk_key
from logd.backups.store import first_archived
from logd.backups.thinning import MINUTE_MS, Keep
from logd.buckets.objects import Entry
from logd.testing import run
from tests.integration.backup.rig import image_of, partition_of, write

#: About what S3's listing has for one object.
_ENTRY_BYTES = 300


class MemoryBucket:
    """A `Store` that counts requests and bytes, and like a bucket cannot see its readers."""

    where = "memory"
    writing = reading = contextlib.nullcontext

    def __init__(self):
        self.objects, self._folders = {}, defaultdict(dict)
        self.now_ms = self.requests = self.moved_bytes = 0

    def _count(self, size, requests=1):
        self.requests += requests
        self.moved_bytes += size

    def has_readers(self):
        return None

    def put(self, key, data):
        self._count(len(data))
        self.objects[key] = data
        self._folders[key.split("/")[0]][key] = Entry(key, len(data), self.now_ms)

    def pretend(self, key, size):
        """List a chunk that cannot be read."""
        self._folders["logs"][key] = Entry(key, size, self.now_ms)

    def put_if_absent(self, key, data):
        if key not in self.objects:
            self.put(key, data)
        return self.objects[key] == data

    def get(self, key):
        self._count(len(self.objects.get(key, b"")))
        return self.objects.get(key)

    def refuse_archived(self, entries):
        for _ in first_archived(entries):
            self._count(1)

    def names(self):
        return {name for name, entries in self._folders.items() if entries}

    def list(self, prefix):
        entries = list(self._folders[prefix].values())
        self._count(_ENTRY_BYTES * len(entries), 1 + len(entries) // 1_000)
        return entries

    def delete(self, keys):
        for index, key in enumerate(keys):
            self._count(len(key), index % 1_000 == 0)
            self.objects.pop(key, None)
            self._folders[key.split("/")[0]].pop(key, None)


@functools.cache
def _image_and_batch(partitions, record_bytes):
    async def sample(cluster):
        await cluster.create_topic("t", partitions=partitions)
        await write(cluster, "t", [bytes(record_bytes)])
        read = partition_of(cluster, "t").view.read(0, bytes_max=1, limit_offset=1)
        found.extend((image_of(cluster), read.records))

    found = []
    run(sample)
    return found


class _Cluster:
    """Stands in for `Calls`. Each partition of its topic has the same record at every offset."""

    def __init__(self, partitions, record_bytes, store):
        self.image, self.batch = _image_and_batch(partitions, record_bytes)
        self.clock, self._store = self, store
        self.start = self.end = 0

    def wall_ms(self):
        return self._store.now_ms

    def new_id(self):
        return self.wall_ms().to_bytes(16)

    async def connect(self):
        return self.image

    async def topic_defaults(self):
        return ({},)

    async def blocking(self, function, *arguments):
        return function(*arguments)

    async def at_leader(self, _method, request):
        offsets = range(request.offset, self.end)[: -(-request.bytes_max // len(self.batch))]
        return pb.ReadLogResponse(
            batches=b"".join(stamp(self.batch, offset, 0) for offset in offsets),
            start_offset=self.start,
            end_offset=self.end,
            size_bytes=(self.end - self.start) * len(self.batch),
        )


class SimulatedBackups:
    """Backups of a topic whose partitions keep their newest `retained` records."""

    def __init__(self, partitions=1, record_bytes=10, retained=2**62):
        self.store, self.notes, self._retained = MemoryBucket(), [], retained
        self._cluster = _Cluster(partitions, record_bytes, self.store)

    @property
    def folder(self):
        """A new one each time, as a new process has."""
        return Folder(self.store, lambda: self.store.now_ms / 1000)

    def run(self, records=1, *, after_ms=MINUTE_MS, verify=False, **keep):
        """Let time pass, add records to each partition, back up and prune."""
        cluster, progress = self._cluster, Progress(lambda _: None, self.notes.append)
        self.notes.clear()
        self.store.now_ms += after_ms
        cluster.end += records
        cluster.start = max(cluster.end - self._retained, 0)
        with contextlib.closing(asyncio.new_event_loop()) as loop:
            creation = creating.create(cluster, self.folder, progress, verify)
            backup = loop.run_until_complete(creation).backup
        pruning.prune(self.folder, backup, Keep(**keep))
        return backup

    def pretend(self, size, backups):
        """Begin with this many backups of one partition of `size` bytes, without their records."""
        first, step = self.run(), creating.CHUNK_BYTES // len(self._cluster.batch)
        [(name, log)] = first.logs.items()
        offsets = range(0, size // len(self._cluster.batch), step)
        chunks = tuple(Chunk(at, at + step, creating.CHUNK_BYTES, "0" * 64) for at in offsets)
        for chunk in chunks:
            self.store.pretend(chunk_key(name, chunk), chunk.size)
        self._cluster.end = chunks[-1].end_offset
        logs = {name: log._replace(end_offset=self._cluster.end, chunks=chunks)}
        for number in range(2, backups + 1):
            self.folder.commit(first._replace(number=number, logs=logs))

    def check(self, backup, folder=None):
        """Read a backup, and assert that it has each offset once."""
        for name, log in backup.logs.items():
            chunks = ((folder or self.folder).read(name, chunk) for chunk in log.chunks)
            found = [header.base_offset for data in chunks for _, header in iter_headers(data)]
            assert found == list(range(min(found[0], log.start_offset), log.end_offset))

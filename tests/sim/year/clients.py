"""The applications of the year. Each does some `work` on a busy day, and can `check` its data.

The lifetimes are the manual's defaults, spelled out so that a changed default fails too.
"""

from __future__ import annotations

import itertools
import math
from contextlib import suppress

from logd_client import TopicPartition
from logd_wire.errors import GroupNotFoundError

from logd.runtime.groups.coordinator import partition_of
from logd.testing.clients import MemoryAdmin, MemoryProducer, StrictConsumer
from tests.sim.queues.apps import connect
from tests.sim.year.clocks import DAY, HOUR, WEEK
from tests.sim.year.lifetimes import Lifetime

TOPICS = {
    "events": {},
    "table": {"cleanup.policy": "compact"},
    "window": {"cleanup.policy": "compact,delete"},
    # By default a queue keeps more finished jobs than this year has.
    "delay": {"queue": "true", "queue.keep_done": "2"},
    "ttl": {"queue": "true"},
}
_EVENTS = TopicPartition("events", 0)
#: An idle segment is rolled after a week, and compacted; a tombstone goes a day later. A node
#: takes one such step after each skip, of up to a week.
_COMPACTED_MS = 4 * WEEK


class Clients:
    """A factory of real clients."""

    def __init__(self, world):
        self._world, self._numbers = world, itertools.count()
        self.admin = MemoryAdmin(*self._environment())

    def name(self, kind):
        """A new name. All share partition 0 of the internal topics, which thus ages fastest."""
        names = (f"{kind}-{number}" for number in self._numbers)
        return next(name for name in names if partition_of(name) == 0)

    def _environment(self):
        world, name = self._world, self.name("client")
        transport, address = world.network.transport(name), ",".join(world.bootstrap)
        return transport, world.client_clock, world.rng.child(name), address

    def producer(self, **options):
        return MemoryProducer(*self._environment(), **options)

    def consumer(self, *topics, **options):
        return StrictConsumer(*self._environment(), topics, auto_offset_reset="earliest", **options)


class Application:
    def __init__(self, world, clients, lifetimes):
        self._world, self._clients, self._lifetimes = world, clients, lifetimes
        self._rng, self._now_ms = world.rng.child(type(self).__name__), world.loop.true_ms

    async def rest(self):
        """Leave nothing behind that outlasts the idle weeks."""


class Streams(Application):
    """Producers, with and without transactions, and a reader of all that they have written."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        #: It stays for the whole year, and writes seldom.
        self._veteran = self._clients.producer()
        #: Key and value of each committed record, by topic and offset.
        self._written = {}
        #: The offset of each key's newest record in the table.
        self._newest = {}
        self._keys = []

    async def work(self):
        if self._rng.chance(0.3):
            self._committed(await self._write(self._veteran))
        async with self._clients.producer() as producer:
            self._committed(await self._write(producer))
        if self._rng.chance(0.5):
            await self._transact()

    async def _transact(self):
        name, began_ms = self._clients.name("transactor"), self._now_ms()
        async with self._clients.producer(transactional_id=name) as producer:
            with suppress(InterruptedError):
                async with producer.transaction():
                    records = await self._write(producer)
                    if self._rng.chance(0.3):
                        self._world.sometimes("transaction aborted")
                        raise InterruptedError
                self._committed(records)
        self._lifetimes.begin("transactional id", name, Lifetime(began_ms, WEEK, WEEK))

    async def _write(self, producer):
        key, began_ms = self._clients.name("key").encode(), self._now_ms()
        value = key.ljust(200)
        records = [(topic, key, value) for topic in ("events", "window", "table")]
        records += [("table", old, None) for old in self._keys[1:-2]]
        records += [("table", b"busy", value)] * self._rng.randrange(3)
        sent = [await producer.send(topic, value, key=key) for topic, key, value in records]
        offsets = [(await each).offset for each in sent]
        return [(began_ms, at, *record) for at, record in zip(offsets, records, strict=True)]

    def _committed(self, records):
        for began_ms, offset, topic, key, value in records:
            self._written[topic, offset] = key, value
            if topic == "table":
                self._update(began_ms, offset, key, value)
            else:
                # A segment takes records for a week, and stays for a week after the last.
                self._lifetimes.begin("record", (topic, offset), Lifetime(began_ms, WEEK, 2 * WEEK))

    def _update(self, began_ms, offset, key, value):
        begin = self._lifetimes.begin
        if key in self._newest:
            begin("value", ("table", self._newest[key]), Lifetime(began_ms, 0, _COMPACTED_MS))
        elif key != b"busy":
            self._keys.append(key)
        self._newest[key] = offset
        if value is None:
            self._keys.remove(key)
        else:
            begin("value", ("table", offset), Lifetime(began_ms, math.inf, math.inf))
        # A log keeps its very last record, so the next record starts a tombstone's deadline.
        for place, lifetime in self._lifetimes.of("tombstone").items():
            if lifetime.most_ms == math.inf:
                most_ms = began_ms - lifetime.began_ms + _COMPACTED_MS
                begin("tombstone", place, lifetime._replace(most_ms=most_ms))
        if value is None:
            begin("tombstone", ("table", offset), Lifetime(began_ms, DAY, math.inf))

    async def check(self):
        async with self._clients.consumer("events", "window", "table") as consumer:
            read = {
                (it.topic, it.offset): (it.key, it.value) async for it in consumer.read_to_end()
            }
        for place, record in read.items():
            assert self._written.get(place) == record, f"never-committed: {place} {record}"
        table = dict(record for (topic, _), record in read.items() if topic == "table")
        for key, offset in self._newest.items():
            assert table.get(key) == self._written["table", offset][1], f"wrong-value: {key}"
        for kind in ("record", "value", "tombstone"):
            self._lifetimes.observe(kind, read)
        known = await self._clients.admin.list_transactions()
        self._lifetimes.observe("transactional id", {each.transactional_id for each in known})


class Groups(Application):
    """Groups that commit once, that return, or whose member stays for weeks without a commit."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self._members, self._offsets = {}, {}

    async def work(self):
        rng = self._rng
        if rng.chance(0.25):
            await self.rest()
        empty = [name for name in self._lifetimes.of("offset") if name not in self._members]
        name = rng.choice(empty) if empty and rng.chance(0.3) else self._clients.name("group")
        member = self._clients.consumer("events", group_id=name, enable_auto_commit=False)
        self._members[name] = member
        self._offsets[name] = (await member.getone()).offset + 1
        await member.commit({_EVENTS: self._offsets[name]})
        self._lifetimes.begin("offset", name, Lifetime(self._now_ms(), math.inf, math.inf))
        if len(self._members) > 1:
            await self._leave(name)

    async def _leave(self, name):
        self._lifetimes.begin("offset", name, Lifetime(self._now_ms(), WEEK, WEEK))
        await self._members.pop(name).close()

    async def rest(self):
        for name in list(self._members):
            await self._leave(name)

    async def check(self):
        present = set()
        for name in self._lifetimes.of("offset"):
            with suppress(GroupNotFoundError):
                if found := await self._clients.admin.group_offsets(name):
                    assert found == {_EVENTS: self._offsets[name]}, f"wrong-offset: {name} {found}"
                    present.add(name)
        self._lifetimes.observe("offset", present)


class Jobs(Application):
    """A queue of delayed jobs whose worker is seldom there, and one whose jobs all expire."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        #: The same for all jobs, because only the next job of a queue expires.
        self._ttl_ms = self._rng.choice((2 * DAY, WEEK))

    async def work(self):
        if self._rng.chance(0.3):
            await self.rest()
        delay_ms = self._rng.choice((HOUR, 2 * DAY, WEEK, 20 * DAY))
        async with connect(self._world, self._clients.name("app")) as app:
            for kind, ms in (("delay", delay_ms), ("ttl", self._ttl_ms)):
                name = self._clients.name("job")
                self._lifetimes.begin(kind, name, Lifetime(self._now_ms(), ms, ms))
                await app.queue(kind).add("work", id=name, **{kind: ms / 1000})

    async def rest(self):
        async with connect(self._world, self._clients.name("worker")) as app:
            async for message in app.queue("delay").take(timeout=0.2):
                self._lifetimes.end("delay", message.id)
                await message.ack()
                self._world.sometimes("job done")

    async def check(self):
        for kind, before, after in (("delay", "delayed", "waiting"), ("ttl", "waiting", "failed")):
            queue = self._clients.admin.queue(kind)
            jobs = [await queue.get(name) for name in self._lifetimes.of(kind)]
            self._lifetimes.observe(kind, {job.id for job in jobs if job.state == before})
            for job in jobs:
                assert job.state in (before, after), f"wrong-state: {job}"
                if job.state == "failed":
                    await job.discard()

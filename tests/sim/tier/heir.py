"""The end of a seed in which a new cluster attaches the topic, while the old one returns."""

import asyncio
from contextlib import suppress

from logd_client import TopicPartition
from logd_wire.errors import LogdError

from logd.testing import MemoryCluster
from tests.sim.tier.checker import DELETE_DELAY_S, PARTITIONS, TOPIC, is_records, offsets_of

SWEEPS_S = 3 * (DELETE_DELAY_S + 2)


class Succession:
    """The old cluster's clients and the bucket's faults go on meanwhile."""

    def __init__(self, world, seed, config):
        self.world, self.old, self.checker = world, world.cluster, world.checker
        self.rng, self.bucket = world.rng.child("heir"), world.bucket
        self.new = MemoryCluster(nodes=self.rng.choice([1, 3]), seed=f"heir/{seed}", config=config)
        self.new.bucket = self.bucket

    async def run(self, stop_clients):
        checker = self.checker
        self.bucket.is_away = False
        while not any(key.startswith("catalog/") for key in self.bucket.objects):
            await asyncio.sleep(0.2)
        async with self.new:
            uploaded = [checker.pointer(number).end_offset for number in range(PARTITIONS)]
            for node in self.old.processes:
                await self.old.crash(node, power_loss=self.rng.chance(0.5))
            attached, _ = await asyncio.gather(self._attach(), self._return())
            for each, end in zip(attached.partitions, uploaded, strict=True):
                checker.require(each.end_offset >= end, "attached-short", f"{each} before {end}")
                checker.require(not each.missing, "attached-gap", each)
                checker.require(
                    each.start_offset <= checker.trimmed[each.partition], "start-ahead", each
                )
            self._protect(attached)
            await asyncio.sleep(self.rng.uniform(0, 5))
            await stop_clients()
            added = await self._write()
            await self._let_the_old_one_delete()
            for each in attached.partitions:
                await self._read(each, added[each.partition])
            await self._delete()

    async def _return(self):
        await asyncio.sleep(self.rng.uniform(0, 1.5))
        await asyncio.gather(*map(self.old.restart, self.old.processes))

    async def _attach(self):
        admin, config = self.new.admin(request_timeout_ms=5_000), {"retention.records": -1}
        await asyncio.sleep(self.rng.choice([0, 1, 8]) * self.rng.random())
        for attempt in range(30):
            if attempt == 4:
                self.bucket.fates = []
            with suppress(LogdError):
                for found in await admin.list_tier(TOPIC):
                    if found.state == "here":
                        return found
                    self.checker.note(f"attaching {found.folder}")
                    return await admin.attach_tier(found.folder, config=config, take_over=True)
            self.checker.counts["attach repeated"] += 1
            await asyncio.sleep(0.5)
        raise AssertionError("the topic cannot be attached")

    def _protect(self, attached):
        """Only the heir's own orphans may go, and what a deletion under way has named."""
        self.checker.counts["attached"] += 1
        starts = [each.start_offset for each in attached.partitions]
        kept = {
            key
            for key in self.checker.live()
            if offsets_of(key).stop > starts[int(key.split("/")[2])]
        }
        self.checker.deleted = lambda key: self.checker.require(
            key not in kept, "attached-deleted", key
        )

    async def _write(self):
        added, producer = [{} for _ in range(PARTITIONS)], self.new.producer()
        for at in range(40):
            value, number = (b"heir %d" % at).ljust(400), at % PARTITIONS
            sent = await producer.send_and_wait(TOPIC, value, partition=number)
            added[number][sent.offset] = value
        return added

    async def _let_the_old_one_delete(self):
        admin = self.old.admin()
        with suppress(LogdError):
            await admin.claim_tier()
        self.checker.trimmed = [2**62] * PARTITIONS
        await admin.delete_records(TOPIC, dict.fromkeys(range(PARTITIONS), -1))
        await asyncio.sleep(SWEEPS_S)
        await admin.delete_topic(TOPIC)
        await asyncio.sleep(SWEEPS_S)
        self.checker.require(not self.checker.image().tier.is_used, "topic-stays", "in the old one")

    async def _read(self, attached, added):
        checker, number, end = self.checker, attached.partition, attached.end_offset
        async with self.new.strict_consumer(auto_offset_reset="earliest") as consumer:
            consumer.assign([TopicPartition(TOPIC, number)])
            got = {each.offset: each.value async for each in consumer.read_to_end()}
        checker.require(min(added) == end, "attached-offsets", f"{min(added)} follows {end}")
        later = {at: got.pop(at) for at in [*got] if at >= end}
        checker.require(later == added, "wrong-record", f"the heir's own in {number}")
        checker.judge("heir", number, attached.start_offset, [*got.items()], committed=True)
        kept = {
            at
            for at, (value, _) in checker.written[number].items()
            if attached.start_offset <= at < end and value not in checker.aborted
        }
        checker.require(kept <= got.keys(), "lost", f"{number}: {sorted(kept - got.keys())[:5]}")

    async def _delete(self):
        self.checker.deleted = lambda _key: None
        await self.new.admin().delete_topic(TOPIC)
        await asyncio.sleep(SWEEPS_S)
        left = [key for key in self.bucket.objects if is_records(key)]
        self.checker.require(not left, "topic-stays", left[:3])

"""A topic that is trimmed again and again, and gets a large batch now and then.

Both interrupt shipping. In the end, each replica is read:

* trimmed-returned: its log starts before a trim that was answered.
* trimmed-lost: an acknowledged record that no trim has asked for is not at its offset.
"""

from __future__ import annotations

from logd_client._core.producer.accumulator import BatchingConfig
from logd_client._engine.cluster import ClusterConfig
from logd_client._engine.producer.engine import ProducerConfig, ProducerEngine
from logd_wire import decode_batch
from logd_wire.errors import LogdError

from logd.storage.sync import STAGED_BYTES_MAX
from tests.sim.keyed import make_topic, new_admin

NAME = "trimmed"
CONFIG = {"segment.bytes": "128KiB", "retention.ms": "-1", "min.insync.replicas": "2"}
#: A trim leaves so many of the acknowledged records.
_KEPT = 8


class TrimmedWorker:
    """Writes and trims until the world stops producing; then `check` judges."""

    def __init__(self, world):
        self._world = world
        self._rng = world.rng.child(f"worker/{NAME}")
        #: By offset: what was acknowledged, and lies behind every trim that was asked for.
        self._kept = {}
        self._trimmed_end = 0

    async def run(self):
        world, rng = self._world, self._rng
        if not await make_topic(world, NAME, CONFIG):
            return
        config = ProducerConfig(
            cluster=ClusterConfig(bootstrap_servers=world.bootstrap, request_timeout_ms=3_000.0),
            batching=BatchingConfig(delivery_timeout_ms=8_000.0),
            max_block_ms=5_000.0,
        )
        transport = world.network.transport(NAME)
        producer = ProducerEngine(transport, world.client_clock, rng.child("producer"), config)
        admin, number = new_admin(world, "trimmer"), 0
        while world.producing:
            number += 1
            value = (b"%d" % number).ljust(STAGED_BYTES_MAX if rng.chance(0.06) else 20)
            try:
                batch, index = await producer.send(NAME, value, partition=0)
                await producer.wait(batch)
                self._kept[batch.base_offset + index] = value
                if len(self._kept) > _KEPT and rng.chance(0.1):
                    await self._trim(admin)
            except LogdError as error:
                world.trace(f"{NAME} {number}: {error.code.name}")
            await world.client_clock.sleep_ms(rng.exponential(60.0, 500.0))
        await producer.close()
        await admin.close()

    async def _trim(self, admin):
        self._kept = dict(sorted(self._kept.items())[-_KEPT:])
        offset = min(self._kept)
        await admin.delete_records(NAME, {0: offset})
        self._trimmed_end = offset

    def check(self, nodes):
        """All replicas must be in sync."""
        problems = self._world.problems
        for node_id in nodes.ids:
            for view in (each.view for each in nodes.partitions(node_id) if each.topic == NAME):
                if view.start_offset < self._trimmed_end:
                    problems.append(f"trimmed-returned: {view.start_offset} on node {node_id}")
                for offset, value in self._kept.items():
                    if _value_at(view, offset) != value:
                        problems.append(f"trimmed-lost: offset {offset} on node {node_id}")


def _value_at(view, offset):
    if not view.start_offset <= offset < view.written_end_offset:
        return None
    found = view.read(offset, bytes_max=1, limit_offset=view.written_end_offset)
    return next((it.value for it in decode_batch(found.records, 0) if it.offset == offset), None)

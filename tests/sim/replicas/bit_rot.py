"""The fault `bit_rot`: bits flip on all running replicas, and no healing takes it back.

Each batch is spared on one node, so every replica may be damaged while no record is lost. The
scrubber and range repair must make all copies equal again.
"""

from __future__ import annotations

from collections.abc import Mapping

from logd.model.ids import TopicPartitionId
from logd.storage import Ledger
from logd.testing.process import SimProcess
from tests.sim.watch import folder_of, read_segments
from tests.sim.world import World
from tests.support.flips import flip, intact_batches, unobserved

NAME = "bit_rot"
#: These faults destroy a copy, which may be the spared one.
EXCLUDED = ("older_disk", "damage", "bad_journal", "reassign", "drain")
SCRUBBER = {"scrub.interval_ms": "2s", "scrub.bytes_per_second": "16MiB"}


class BitRot:
    """Flips bits in the topics that are not compacted."""

    def __init__(self, world: World, processes: Mapping[int, SimProcess]) -> None:
        self._world = world
        self._processes = processes
        self._rng = world.rng.child(NAME)
        #: The copies that have had a flip, by node and partition.
        self.touched: dict[tuple[int, TopicPartitionId], None] = {}
        self._flipped: set[tuple[int, TopicPartitionId, int]] = set()

    def _keys(self) -> list[TopicPartitionId]:
        topics = self._world.topics
        return [TopicPartitionId(it.topic_id, n) for it in topics for n in range(it.partitions)]

    async def run(self) -> None:
        """Never returns."""
        while True:
            await self._world.client_clock.sleep_ms(self._rng.uniform(50, 800))
            key = self._rng.choice(self._keys())
            end = self._end_on_all(key)
            flipped = [end and self._flip_one(node_id, key, end) for node_id in self._processes]
            if all(flipped):
                self._world.sometimes("every replica damaged")

    def _end_on_all(self, key: TopicPartitionId) -> int:
        """Below it, every node has the same batches, and its ledger vouches for them."""
        ends = []
        for process in self._processes.values():
            copy = process.node._partitions.get(key) if process.up else None
            with unobserved(process.files) as files:
                ends.append(Ledger.peek(files, "ledger").get((key.topic_id, key.partition), 0))
            ends.append(0 if copy is None else copy.high_watermark)
        return min(ends)

    def _flip_one(self, node_id: int, key: TopicPartitionId, end: int) -> bool:
        files = self._processes[node_id].files
        batches = [
            batch
            for batch in intact_batches(files, folder_of(key.topic_id, key.partition))
            if batch.offsets.stop <= end
            and batch.offsets.start % len(self._processes) + 1 != node_id
            and (node_id, key, batch.offsets.start) not in self._flipped
        ]
        if not batches or files.free_bytes() <= 0:
            return False
        batch = self._rng.choice(batches)
        bit = self._rng.randrange(8 * batch.size)
        self._world.trace(f"bit {bit} flips on node {node_id} in {batch}")
        flip(files, batch, bit)
        self._flipped.add((node_id, key, batch.offsets.start))
        self.touched[node_id, key] = None
        return True

    async def wait_repaired(self) -> None:
        """Until the files of all replicas hold the same bytes."""
        for key in dict.fromkeys(key for _, key in self.touched):
            while len({self._bytes(process, key) for process in self._processes.values()}) > 1:
                await self._world.client_clock.sleep_ms(500)

    def _bytes(self, process: SimProcess, key: TopicPartitionId) -> bytes:
        with unobserved(process.files) as files:
            return b"".join(read_segments(files, key.topic_id, key.partition))

"""The passing of time for partitions: followers out of time, lost contact, damage that was met."""

from __future__ import annotations

from typing import Final

from logd.model.ids import TopicPartitionId
from logd.runtime.ports import Clock
from logd.runtime.records.partition import Partition
from logd.runtime.replicas.replica_fetcher import ReplicaFetcher
from logd.runtime.signal import Signal

#: How often leaders look for followers out of time, and for how many without a pause for requests.
TICK_MS: Final = 250
TICK_PORTION: Final = 500


class Ticks:
    """The timer of all partitions of a node."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._partitions: dict[TopicPartitionId, Partition] = {}
        self._changed = Signal()

    def watch(self, found: Partition) -> None:
        """A partition is new, or is led or copied otherwise than before."""
        self._partitions[found.id] = found
        self._changed.set()

    def forget(self, found: Partition) -> None:
        """A partition is closed."""
        self._partitions.pop(found.id, None)

    async def run(self, fetcher: ReplicaFetcher | None) -> None:
        """Tick until cancelled; `fetcher` is None where there are no other nodes."""
        while True:
            changed = self._changed.next
            if not any(map(_needs_ticks, self._partitions.values())):
                await changed.wait()
            await self._clock.sleep_ms(TICK_MS)
            every = list(self._partitions.values())
            for first in range(0, len(every), TICK_PORTION):
                if first:
                    await self._clock.sleep_ms(0)
                now_ms = self._clock.monotonic_ms()
                for found in every[first : first + TICK_PORTION]:
                    found.tick(now_ms)
                    if fetcher is not None and found.must_report:
                        fetcher.repair(found.id)


def _needs_ticks(found: Partition) -> bool:
    """Whether time alone changes anything: for the only replica, which leads, it does not."""
    return len(found.state.replicas) > 1 or found.may_begin_to_lead(found.leader_epoch)

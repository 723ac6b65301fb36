"""The transactions that are open in the partitions that this node leads, and their markers.

A partition of `__consumer_offsets` has no control batches: its group machine takes the marker.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import NamedTuple

from logd_wire.errors import NotCoordinatorError

from logd.model.ids import TopicPartitionId
from logd.model.names import GROUP_TOPIC
from logd.model.transactions import Leftover, Marker
from logd.runtime.groups.coordinator import GroupCoordinator
from logd.runtime.replicas.partition import Partition


class Aged(NamedTuple):
    """An open transaction, and for how long it has been open."""

    transaction: Leftover
    age_ms: int


def check_begun(partition: Partition, leader_epoch: int) -> None:
    """Raise a retriable error unless this node has begun to lead the partition in that epoch."""
    if not partition.leads(leader_epoch):
        raise NotCoordinatorError(f"the leadership of {partition.name} is changing")


@dataclass(frozen=True, slots=True)
class LedLogs:
    """The open transactions of ordinary partitions and of `__consumer_offsets`, in one view.

    It does not show batches and markers that are still queued for the disk.
    """

    #: Raises LogdError unless this node takes writes for the partition.
    writable: Callable[[TopicPartitionId], Partition]
    partitions: Callable[[], Iterable[Partition]]
    groups: GroupCoordinator
    #: The clock that stamps appends.
    wall_ms: Callable[[], int]

    def find(self, key: TopicPartitionId) -> Partition:
        """Raises LogdError unless this node leads the partition and is in service."""
        partition = self.writable(key)
        partition.check_led_here()
        return partition

    def older(self, partition: Partition, producer_id: int, epoch: int) -> Leftover | None:
        """An open transaction of this producer whose epoch is below `epoch`."""
        if partition.topic == GROUP_TOPIC:
            pending = self.groups.open_transactions(partition.id)
            lowest = min((e.epoch for e in pending if e.producer_id == producer_id), default=epoch)
        else:
            found = partition.log.transactions.get(producer_id)
            lowest = epoch if found is None else found.epoch
        return Leftover(partition.id, producer_id, lowest) if lowest < epoch else None

    def all_open(self) -> list[Aged]:
        now_ms = self.wall_ms()
        found = [
            Aged(Leftover(partition.id, each.producer_id, each.epoch), now_ms - each.since_ms)
            for partition in self.partitions()
            if partition.led_epoch is not None
            for each in partition.log.transactions.all()
        ]
        return found + [
            Aged(Leftover(each.partition, each.producer_id, each.epoch), each.age_ms)
            for each in self.groups.open_transactions()
        ]

    async def mark(self, partition: Partition, marker: Marker, coordinator_epoch: int) -> None:
        """End the transaction if it is open; returns when that is committed. Raises LogdError.

        The marker is queued before the first `await`, so no later batch can overtake it.
        """
        if partition.topic == GROUP_TOPIC:
            await self.groups.end_transaction(marker)
        else:
            await partition.append_marker(marker, coordinator_epoch)

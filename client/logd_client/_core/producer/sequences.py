"""The producer ids and sequences of an idempotent producer. `sender` gives the rules."""

from __future__ import annotations

from typing import Final, NamedTuple

from logd_client._core.ports import Lock
from logd_client._core.producer.batch import PartitionQueue, ProducerBatch

SEQUENCE_MASK: Final = 0x7FFFFFFF


class Position(NamedTuple):
    """The place of a batch among those that its producer sends to one partition."""

    producer_id: int
    producer_epoch: int
    sequence: int


class Sequences:
    """The numbering of one producer's batches. It is changed on the I/O thread alone.

    `lock` is that of the accumulator.
    """

    def __init__(self, lock: Lock) -> None:
        self._lock = lock
        #: The producer id and epoch for a queue that has none.
        self.identity: tuple[int, int] | None = None
        #: A producer id is needed: obtain one and call `Sender.on_identity`.
        self.wants_identity = False
        #: The queues that wait for it.
        self.waiting: dict[PartitionQueue, None] = {}
        #: The queues that have taken an identity since `start_over`; None: that is not called.
        self._used: list[PartitionQueue] | None = None

    def assign(self, queue: PartitionQueue, batch: ProducerBatch) -> bool:
        """Give `batch` its sequence; False: it has to wait."""
        if queue.needs_new_identity:
            if queue.in_flight:
                return False
            self._retire(queue)
        if batch.sequence >= 0:
            return True
        if queue.identity is None:
            if self.identity is None:
                self.wants_identity = True
                self.waiting[queue] = None
                return False
            queue.identity = self.identity
            queue.next_sequence = 0
            if self._used is not None:
                self._used.append(queue)
        batch.identify(*queue.identity, queue.next_sequence)
        queue.next_sequence = (queue.next_sequence + batch.count) & SEQUENCE_MASK
        return True

    def _retire(self, queue: PartitionQueue) -> None:
        """Nothing is in flight, nothing waiting is in the log: start over under another id."""
        queue.needs_new_identity = False
        if self.identity == queue.identity:
            self.identity = None
        queue.identity = None
        with self._lock:
            for batch in queue.closed:
                batch.sequence = -1

    def position(self, queue: PartitionQueue) -> Position | None:
        """The position of the next batch of an idle `queue`; None: not known. From any thread."""
        if queue.in_flight or queue.needs_new_identity:
            return None
        if queue.identity is not None:
            return Position(*queue.identity, queue.next_sequence)
        identity = self.identity
        return None if identity is None else Position(*identity, 0)

    def advance(self, queue: PartitionQueue, position: Position) -> int:
        """Go on at `position` in `queue`; return how many records that passes over."""
        before = 0 if queue.identity is None else queue.next_sequence
        queue.identity = position.producer_id, position.producer_epoch
        queue.next_sequence = position.sequence
        return (queue.next_sequence - before) & SEQUENCE_MASK

    def take_back(self, queue: PartitionQueue, batch: ProducerBatch) -> bool:
        """Close the gap that `batch` leaves, where that is certain; return whether it is."""
        if batch.sequence < 0 or batch.maybe_appended or batch in queue.in_flight:
            return False
        with self._lock:
            others = [*queue.in_flight, *queue.closed]
        if any(other is not batch and other.sequence >= 0 for other in others):
            return False
        queue.next_sequence = batch.sequence
        return True

    def start_over(self, identity: tuple[int, int]) -> None:
        """The next transaction numbers its batches from 0. All earlier batches are done.

        A leader that knows the producer id takes only sequence 0 to begin an epoch, so a window
        stays as wide as it is.
        """
        for queue in self._used or ():
            if queue.identity is None or queue.identity[0] != identity[0]:
                queue.window = 1
            queue.identity, queue.needs_new_identity = None, False
        self.identity, self._used = identity, []
        self.stop_waiting()

    def renew_identity(self) -> None:
        """Queues were forgotten. Their successors start at sequence 0, and under the same producer
        id a leader would take their batches for duplicates."""
        self.identity = None

    def stop_waiting(self) -> dict[PartitionQueue, None]:
        """A producer id came, or was refused. Return the queues that have waited for it."""
        waiting, self.waiting = self.waiting, {}
        self.wants_identity = False
        return waiting


def position_after(batch: ProducerBatch) -> Position:
    sequence = (batch.sequence + batch.count) & SEQUENCE_MASK
    return Position(batch.producer_id, batch.producer_epoch, sequence)

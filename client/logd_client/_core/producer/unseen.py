"""The failed records of a producer that no callback or caller has seen."""

from __future__ import annotations

import copy
from collections.abc import Iterable

from logd_wire.errors import ErrorCode, LogdError
from logd_wire.words import counted

from logd_client._core.producer.batch import ProducerBatch, Tally


class Unseen:
    """What `flush` and `close` raise for. Any thread, under the lock of the accumulator."""

    def __init__(self) -> None:
        self._tallies: dict[tuple[str, ErrorCode], Tally] = {}

    def add(self, batch: ProducerBatch, indices: Iterable[int], error: LogdError) -> None:
        """These records of a batch that callers hold have failed."""
        tally = self._tallies.setdefault((batch.topic, error.code), Tally(error))
        if not tally.count:
            tally.error = error
        if batch.tallies is None:
            batch.tallies = {}
        for index in indices:
            if batch.tallies.setdefault(index, tally) is tally:
                tally.count += 1

    def take(self) -> LogdError | None:
        """One error for all, of the first one's class. They count as seen from now on."""
        tallies = {kind: each for kind, each in self._tallies.items() if each.count}
        self._tallies = {}
        if not tallies:
            return None
        first = next(iter(tallies.values())).error
        count = counted(sum(each.count for each in tallies.values()), "record")
        topics = ", ".join(dict.fromkeys(topic for topic, _ in tallies))
        error = copy.copy(first)
        error.message = f"delivery of {count} to {topics} failed: {first.message}"
        error.args, error.__cause__ = (error.message,), first.__cause__
        return error


def see(batch: ProducerBatch, indices: Iterable[int]) -> None:
    """Somebody has taken charge of these records, whether they have failed or will."""
    with batch.queue.topic.accumulator.lock:
        if batch.tallies is None:
            batch.tallies = {}
        for index in indices:
            if (tally := batch.tallies.get(index)) is not None:
                tally.count -= 1
            batch.tallies[index] = None

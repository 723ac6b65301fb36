"""Batches whose check takes several steps of the loop, or that wait for earlier ones."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Collection, Iterable, Iterator
from typing import Final, NamedTuple

from logd_wire.errors import LogdError, ShuttingDownError

from logd.queues.arrivals import Options
from logd.runtime.ports import Clock, Spawn
from logd.runtime.replicas.outcomes import OnOutcome
from logd.runtime.replicas.partition import Partition

#: Batches that are written together arrive in one step of the loop, and indexing a job takes about
#: 10 microseconds. A batch with jobs to index therefore waits while so many are being written.
#: Another client's replicated write waits for about four such steps.
INCOMING_JOBS_MAX: Final = 512
#: Reading smaller batches takes longer than indexing them, so few are written together.
_PACED_JOBS_MIN: Final = 16
_PAUSE_MS: Final = 1


def is_paced(options: Options) -> bool:
    return options.size >= _PACED_JOBS_MIN and bool(
        options.may_have_duplicates or options.delays or options.keys
    )


def is_crowded(incoming: Collection[Options]) -> bool:
    return sum(each.size for each in incoming) >= INCOMING_JOBS_MAX


def pauses(incoming: Collection[Options]) -> Iterator[int]:
    """A check that lasts until enough of the `incoming` batches have arrived or failed."""
    while is_crowded(incoming):
        yield _PAUSE_MS


class Unchecked(NamedTuple):
    """A batch on its way to the log. `check` and `append` raise LogdError, which `reply` gets."""

    #: Yields after each short step, with the ms to pause, if any.
    check: Iterable[int | None]
    append: Callable[[], None]
    reply: OnOutcome


class Intake:
    """The batches of each partition that wait for a check, in the order of their arrival.

    They stay on their producers' budgets until they are answered, which bounds their number.
    """

    def __init__(self, clock: Clock, spawn: Spawn) -> None:
        self._clock = clock
        self._spawn = spawn
        self.waiting: dict[Partition, deque[Unchecked]] = {}
        self.is_stopped = False

    def add(self, partition: Partition, batch: Unchecked) -> None:
        if partition not in self.waiting:
            self.waiting[partition] = deque()
            self._spawn(self._check_all(partition), "queue intake")
        self.waiting[partition].append(batch)

    async def _check_all(self, partition: Partition) -> None:
        line = self.waiting[partition]
        try:
            while line:
                try:
                    for pause_ms in line[0].check:
                        await self._clock.sleep_ms(pause_ms or 0)
                    if self.is_stopped:
                        return
                    partition.check_readable()
                    line[0].append()
                except LogdError as error:
                    line[0].reply(error)
                line.popleft()
        finally:
            for batch in self.waiting.pop(partition):
                batch.reply(ShuttingDownError("the node stops"))

"""Batches whose check takes several steps of the loop, and those that wait behind them."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable
from typing import NamedTuple

from logd_wire.errors import LogdError, ShuttingDownError

from logd.runtime.ports import Clock, Spawn
from logd.runtime.records.outcomes import OnOutcome
from logd.runtime.records.partition import Partition


class Unchecked(NamedTuple):
    """A batch on its way to the log. `check` and `append` raise LogdError, which `reply` gets."""

    #: Yields after each short step.
    check: Iterable[None]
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
                    for _ in line[0].check:
                        await self._clock.sleep_ms(0)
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

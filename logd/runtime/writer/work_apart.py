"""Work on one log that mostly waits for the disk, done beside the rounds of the writer.

    begin(call) -> on a thread that syncs, a few calls at a time -> back to the writer, with what
                   came for the same log meanwhile

The writer's next round finishes a call: it syncs, answers, and meets the error that there was.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, Final, NoReturn

from logd.runtime.ports import Disk, Spawn
from logd.runtime.writer.disk_operations import Operation, QueuedCall, WrittenLog

#: Calls that run at once. More of them would not be done sooner, but keep the syncs of the rounds
#: waiting.
CALLS_MAX: Final = 4


class WorkApart:
    """The calls that run beside the writer's rounds, and the operations that wait for them.

    `resume` gets a finished call and the operations that were held for it. It puts them at the head
    of the writer's queue, so that their log's operations keep their order.
    """

    def __init__(self, disk: Disk, resume: Callable[[Sequence[Operation]], None]) -> None:
        self._disk = disk
        self._resume = resume
        self._room = asyncio.Semaphore(CALLS_MAX)
        #: What is to follow a call, by the log that the call is busy with.
        self._held: dict[int, list[Operation]] = {}
        self.under_way = False

    @property
    def waiting(self) -> int:
        """How much is held."""
        return sum(each.count or 1 for each in self.held())

    def held(self) -> list[Operation]:
        return [each for held in self._held.values() for each in held]

    def is_busy(self, log: WrittenLog) -> bool:
        return id(log) in self._held

    def hold(self, operation: Operation) -> None:
        """Let `operation` follow the call that is busy with its log."""
        self._held[id(operation.target)].append(operation)

    def begin(self, call: QueuedCall, spawn: Spawn) -> None:
        """Nothing else may be under way in the log of `call`."""
        self._held[id(call.target)] = []
        self.under_way = True
        spawn(self._do(call), "work apart")

    async def _do(self, call: QueuedCall) -> None:
        async with self._room:
            try:
                result = await self._disk.sync(call.work)
            except Exception as error:
                call.work = partial(_fail, error)
            else:
                call.work = partial(_return, result)
        # The call goes through a round once more, where its `work` only yields this outcome.
        call.apart = False
        held = self._held.pop(id(call.target))
        self.under_way = bool(self._held)
        self._resume([call, *held])


def _return(result: Any) -> Any:
    return result


def _fail(error: Exception) -> NoReturn:
    raise error

"""Ends an asyncio program as Ctrl-C does: its main task is cancelled, and then its loop raises.

A SystemExit from a task would stop the loop at once, in the middle of other tasks' cleanup.
"""

from __future__ import annotations

import asyncio
import contextvars
import logging
import sys
from typing import Any, Final

logger = logging.getLogger("logd.client")

#: The main task's cancellation reaches the tasks of its groups within this time.
_SPREAD_S: Final = 0.1


class Unwinding:
    """The end of the running loop, which raises `SystemExit(code)`."""

    def __init__(self, code: int) -> None:
        self._code = code
        #: The tasks whose runs have ended, and the futures that they wait for.
        self._parked: dict[asyncio.Task[Any], asyncio.Future[None]] = {}
        self._task: asyncio.Task[None] | None = None

    def park(self) -> asyncio.Future[None]:
        """A future for the current task to await. It is only ever cancelled."""
        task = asyncio.current_task()
        assert task is not None
        self._parked[task] = task.get_loop().create_future()
        return self._parked[task]

    def begin(self) -> None:
        if self._task is None:
            self._task = asyncio.create_task(self._unwind(), context=contextvars.Context())

    async def _unwind(self) -> None:
        tasks = set(self._parked)
        if (main := _detach_main_task()) is not None:
            tasks.add(main)
            main.cancel()
            await asyncio.wait([main], timeout=_SPREAD_S)
        for parked in self._parked.values():
            parked.cancel()
        if tasks:
            await asyncio.wait(tasks)
        if main is not None and not main.cancelled() and (error := main.exception()):
            logger.error("the program's cleanup has failed", exc_info=error)
        asyncio.get_running_loop().call_soon(sys.exit, self._code)


def _detach_main_task() -> asyncio.Task[Any] | None:
    """The task of `run_until_complete`, whose end then no longer stops the loop."""
    for task in asyncio.all_tasks():
        # Neither asyncio nor uvloop has a public way to find it.
        for callback, _ in getattr(task, "_callbacks", None) or ():
            if "run_until_complete" in getattr(callback, "__qualname__", ""):
                task.remove_done_callback(callback)
                return task
    return None

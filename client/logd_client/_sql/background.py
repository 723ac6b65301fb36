"""Work that a relay does beside its own loop."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Awaitable, Callable

from logd_client._sql.modes import Mode, finish


class Background:
    """A thread, or with asyncio a task, that calls `work` after each `wake` and ends when idle.

    What `work` raises is appended to `errors`, and it is not called again.
    """

    def __init__(
        self, mode: Mode, work: Callable[[], Awaitable[None]], errors: list[Exception]
    ) -> None:
        self._mode, self._work, self._errors = mode, work, errors
        self._lock = threading.Lock()
        self._is_due = self._is_running = False
        self._thread: threading.Thread | None = None
        self._task: asyncio.Task[None] | None = None

    def wake(self) -> bool:
        """Return whether it was idle."""
        with self._lock:
            was_running, self._is_due, self._is_running = self._is_running, True, True
        if was_running:
            return False
        if self._mode.is_async:
            self._task = asyncio.create_task(self._run())
        else:
            thread = threading.Thread(
                target=finish, args=[self._run()], name="logd-client relay", daemon=True
            )
            thread.start()
            self._thread = thread
        return True

    async def _run(self) -> None:
        try:
            while self._goes_again():
                await self._work()
        except Exception as error:
            self._errors.append(error)

    def _goes_again(self) -> bool:
        with self._lock:
            self._is_running, self._is_due = self._is_due, False
            return self._is_running

    def cancel(self) -> None:
        """Interrupt a task. A thread finishes its call."""
        if self._task is not None:
            self._task.cancel()

    async def join(self) -> None:
        if self._task is not None:
            await asyncio.gather(self._task, return_exceptions=True)
        elif self._thread is not None:
            self._thread.join()

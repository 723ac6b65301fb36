"""The block around the run of a consumer, a worker or a relay."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import math
import time
from typing import Final

from logd_client._inside_run import inside_run
from logd_client._stopping.main_thread import main_thread
from logd_client._stopping.registry import registry
from logd_client._stopping.shutdown import POLL_S, Role, Shutdown, Stoppable

logger = logging.getLogger("logd.client")

#: An event loop sleeps through a signal that reaches another thread, so it wakes this often.
_WAKE_S: Final = 0.25
#: How long the loop of process 1 may go on after its runs have returned.
_PROCESS_ONE_S: Final = 5.0


class Service:
    """A `with` or `async with` block in which signals stop `run`.

    After a signal, leaving it waits for the other runs, and then unwinds the program.
    `is_real`: it is not on a virtual clock, where signals are left alone.
    """

    def __init__(self, run: Stoppable, *, is_real: bool = True) -> None:
        self._run = run
        self._was_inside_run = inside_run.get()
        self._is_watched = is_real and not self._was_inside_run
        self._undo = contextlib.ExitStack()
        self._waking: asyncio.TimerHandle | None = None

    def __enter__(self) -> None:
        run = self._run
        if self._is_watched:
            registry.add(run)
            self._undo.callback(registry.remove, run)
            if run.is_in_main_thread and run.timeout_s < math.inf:
                self._undo.enter_context(main_thread.overheard(registry.overhear_sigterm))
        inside_run.set(True)

    def __exit__(self, _type: object, error: BaseException | None, _traceback: object) -> None:
        if (shutdown := self._leave(error)) is None:
            return
        while shutdown.holds_back(self._run):
            time.sleep(POLL_S)
        self._release(shutdown)
        if not self._returns(shutdown):
            raise SystemExit(shutdown.code)

    async def __aenter__(self) -> None:
        self.__enter__()
        if self._is_watched and self._run.is_in_main_thread:
            self._keep_waking()

    async def __aexit__(self, _type: object, error: BaseException | None, _trace: object) -> None:
        if self._waking is not None:
            self._waking.cancel()
        if (shutdown := self._leave(error)) is None:
            return
        loop = asyncio.get_running_loop()
        unwinding = shutdown.unwindings[loop]
        parked = None if self._returns(shutdown) else unwinding.park()
        while shutdown.holds_back(self._run):
            await asyncio.sleep(POLL_S)
        self._release(shutdown)
        if parked is not None:
            unwinding.begin()
            await parked
        elif self._run.role is Role.PART and len(asyncio.all_tasks()) > 1:
            loop.call_later(_PROCESS_ONE_S, unwinding.begin)

    def _keep_waking(self) -> None:
        self._waking = asyncio.get_running_loop().call_later(_WAKE_S, self._keep_waking)

    def _leave(self, error: BaseException | None) -> Shutdown | None:
        """The shutdown to wait for; None: there is none, or the caller unwinds anyway."""
        inside_run.set(self._was_inside_run)
        self._undo.close()
        if (shutdown := self._run.shutdown) is None:
            return None
        if not isinstance(error, Exception | None):
            self._release(shutdown)
            return None
        if error is not None and not self._returns(shutdown):
            logger.error("a run has failed during the shutdown", exc_info=error)
        return shutdown

    def _returns(self, shutdown: Shutdown) -> bool:
        return self._run.role is not Role.PART or shutdown.is_process_one

    def _release(self, shutdown: Shutdown) -> None:
        shutdown.restore_default()
        if self._run.leads and not shutdown.ends_program:
            registry.resume()

"""An event loop for a worker. Unlike that of `asyncio.run`, no handler can end it or hold it up."""

from __future__ import annotations

import asyncio
import logging
import traceback
from collections.abc import Callable, Coroutine
from typing import Any, Final

logger = logging.getLogger("logd.client.worker")

#: How long the tasks that handlers have left behind get to clean up.
_LEFT_BEHIND_S: Final = 1.0
#: The modules in which a loop waits.
_SELECTORS: Final = ("selectors", "asyncio.windows_events")


Loop = asyncio.AbstractEventLoop


def run(
    work: Coroutine[Any, Any, bool],
    *,
    awaits_leftovers: bool,
    on_pause: Callable[[Loop], None] | None = None,
) -> bool:
    """`awaits_leftovers`: if `work` returns True, wait for the tasks and threads that remain.

    `on_pause` is called whenever the loop has stopped. What it runs gets another loop from
    `asyncio.get_event_loop`.
    """
    loop, is_clean = asyncio.new_event_loop(), False
    if on_pause is None:
        asyncio.set_event_loop(loop)
    try:
        is_clean = _result(loop, work, on_pause)
        return is_clean
    finally:
        try:
            timeout_s = None if awaits_leftovers and is_clean else _LEFT_BEHIND_S
            _result(loop, _clean_up(timeout_s), on_pause)
        finally:
            asyncio.set_event_loop(None)
            loop.close()


def _result(
    loop: Loop, work: Coroutine[Any, Any, bool], on_pause: Callable[[Loop], None] | None
) -> bool:
    task = loop.create_task(work)
    task.add_done_callback(lambda _: loop.stop())
    while not task.done():
        run_until_stopped(loop, task)
        if on_pause is not None:
            on_pause(loop)
    return task.result()


def run_until_stopped(loop: Loop, main: asyncio.Task[bool] | None = None) -> None:
    """Only logs a SystemExit or KeyboardInterrupt of a callback, or of another task than `main`."""
    try:
        loop.run_forever()
    except (SystemExit, KeyboardInterrupt) as error:
        if (main is not None and main.done()) or not _is_of_a_callback(error):
            raise
        logger.exception("a task or callback outside of any job has raised")


def _is_of_a_callback(error: BaseException) -> bool:
    """A signal handler that interrupts the idle loop is none."""
    return not any(
        frame.f_code.co_name == "select" and frame.f_globals.get("__name__") in _SELECTORS
        for frame, _ in traceback.walk_tb(error.__traceback__)
    )


async def _clean_up(timeout_s: float | None) -> bool:
    loop = asyncio.get_running_loop()
    if tasks := asyncio.all_tasks() - {asyncio.current_task()}:
        for task in tasks:
            task.cancel()
        await asyncio.wait(tasks, timeout=timeout_s)
    await asyncio.wait([loop.create_task(loop.shutdown_asyncgens())], timeout=timeout_s)
    if timeout_s is None:
        await loop.shutdown_default_executor()
    return True

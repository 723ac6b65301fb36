"""Counts the sends made through `loop.run_in_executor` as those of the handler that has called it.

Unlike `asyncio.to_thread`, that method gives the thread no context.
"""

from __future__ import annotations

import asyncio
import contextlib
import inspect
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent import futures
from functools import partial
from typing import Any, Final

from logd_client._core.sends import SENDS, UNOWNED, Sends
from logd_client.incidental import _exempt_logging

_users: Final[Counter[asyncio.AbstractEventLoop]] = Counter()
_originals: Final[dict[asyncio.AbstractEventLoop, object]] = {}


def track_sends(loop: asyncio.AbstractEventLoop) -> None:
    """Wrap the method for good, as suits a loop that is the client's own."""
    own = getattr(loop, "__dict__", {})
    own["run_in_executor"] = partial(_run_in_executor, loop.run_in_executor)


@contextlib.contextmanager
def tracking_sends(loop: asyncio.AbstractEventLoop | None) -> Iterator[None]:
    """Wrap it inside the block. Several runs may share a loop, and end in any order.

    Every run and worker enters this block, so it also keeps logging out of their handlers' sends.
    """
    _exempt_logging()
    if loop is None:
        yield
        return
    own = getattr(loop, "__dict__", {})
    if not _users[loop]:
        _originals[loop] = own.get("run_in_executor")
        track_sends(loop)
    _users[loop] += 1
    try:
        yield
    finally:
        _users[loop] -= 1
        if not _users[loop]:
            del _users[loop]
            own.pop("run_in_executor", None)
            if (original := _originals.pop(loop)) is not None:
                own["run_in_executor"] = original


def with_sends(executor: object, function: Callable[..., Any]) -> Callable[..., Any]:
    """What to give `executor`, so that `function` sends for the current handler."""
    sends = SENDS.get()
    # A loop in debug mode refuses a coroutine function, which it must therefore get to see.
    if sends is UNOWNED or not _shares_memory(executor) or inspect.iscoroutinefunction(function):
        return function
    return partial(_call, sends, function)


def _shares_memory(executor: object) -> bool:
    """Other pools pickle the function."""
    return executor is None or (
        isinstance(executor, futures.ThreadPoolExecutor)
        and not isinstance(executor, getattr(futures, "InterpreterPoolExecutor", None) or ())
    )


def _run_in_executor(method: Callable[..., Any], executor: Any, func: Any, *arguments: Any) -> Any:
    return method(executor, with_sends(executor, func), *arguments)


def _call(sends: Sends | None, function: Callable[..., Any], *arguments: Any) -> Any:
    token = SENDS.set(sends)
    try:
        return function(*arguments)
    finally:
        SENDS.reset(token)
